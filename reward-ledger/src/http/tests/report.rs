//! Compares reports with a plain sum of the players' histories, after random calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lease_core::{Fence, FenceToken, LeaseName};
use serde_json::{Value, json};
use test_servers::sweep::sample;

use super::{Running, serve};
use crate::archive::{Exporter, import};
use crate::http::Access;
use crate::testing::server::PostgresServer;
use crate::{
    Clock, EntryKind, HistoryEntry, Ledger, MemoryStore, RewardError, Rewards, SledConfig, SledStore, Store,
    UnixMillis,
};

const PLAYERS: [&str; 3] = ["42", "-7", "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11"];
const ITEMS: [&str; 3] = ["gold", "gems", "검"];
const COLUMNS: [&str; 7] = [
    "grants",
    "purchases",
    "spends",
    "exchanges",
    "refunds",
    "reversals",
    "adopted",
];
const HOUR: u64 = 3_600_000;
/// 2020-12-01T00:00Z.
const START: u64 = 1_606_780_800_000;
const CALLS: u64 = 150;

#[derive(Debug, Clone, Default)]
struct SetClock(Arc<AtomicU64>);

impl Clock for SetClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::SeqCst))
    }
}

struct Game {
    clock: SetClock,
    state: u64,
    calls: u64,
}

impl Game {
    fn new(seed: u64) -> Self {
        Self {
            clock: SetClock::default(),
            state: seed,
            calls: 0,
        }
    }

    fn open(&self, store: impl Store) -> Ledger {
        Ledger::builder(store).clock(self.clock.clone()).open()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.state >> 33) % bound
    }

    /// The clock jumps in both directions, to the first or last millisecond of an hour.
    async fn play(&mut self, ledger: &Ledger) {
        ledger.keep_balances().await.unwrap();
        let rewards = Rewards::unfenced(ledger.clone());
        for _ in 0..CALLS {
            self.calls += 1;
            let now = START + 3 * HOUR * (self.calls / 4 + self.below(10)) - self.below(2);
            self.clock.0.store(now, Ordering::SeqCst);
            // A refusal, such as that of a spend without gold, records no entry.
            let result = self.call(&rewards).await;
            assert!(!matches!(result, Err(RewardError::Store(_))), "{result:?}");
        }
    }

    /// Only the events of purchases start with `buy`. A void may come before its grant.
    async fn call(&mut self, rewards: &Rewards) -> Result<(), RewardError> {
        let number = self.calls / 16 + self.below(6);
        let place = usize::try_from(number % 3).unwrap();
        let (player, item, other) = (PLAYERS[place], ITEMS[place / 2], ITEMS[place / 2 + 1]);
        let amount = 1 + self.below(1_000).cast_signed();
        let bundle = [(item, amount), (other, 7)];
        let [gift, buy, shop] = ["gift", "buy", "shop"].map(|kind| format!("{kind}:{number}"));
        let fence = Fence::new(LeaseName::new("lock:검").unwrap(), FenceToken::new(1).unwrap());
        let mark = if is_adopted(&gift) { "true" } else { "" };
        match self.below(12) {
            0 => rewards
                .grant(player, format!("일일:{}", self.calls), [(other, amount)])
                .await
                .map(drop),
            1 | 2 => rewards
                .grant(player, gift, bundle)
                .metadata("for", "")
                .metadata("ledger.adopted", mark)
                .await
                .map(drop),
            3 | 4 => rewards
                .grant(player, &buy, bundle)
                .source_key(&buy)
                .metadata("ledger.adopted", mark)
                .fence(fence)
                .await
                .map(drop),
            5 => {
                let grant = rewards.grant(
                    player,
                    format!("buy-월:{number}:{}", self.calls),
                    [(other, amount)],
                );
                grant.shared_source_key(format!("pass-{number}")).await.map(drop)
            }
            6 => rewards
                .spend(player, shop, [(item, 9)])
                .items([(other, 2)])
                .metadata("ledger.adopted", mark)
                .await
                .map(drop),
            7 | 8 => rewards.refund_part(buy, amount, 1_000, "refund").await.map(drop),
            9 => rewards.void_source(buy, "refund").await.map(drop),
            _ => rewards
                .void_event(player, if amount % 2 == 0 { gift } else { shop }, "mistake")
                .await
                .map(drop),
        }
    }
}

async fn entries(ledger: &Ledger) -> Vec<HistoryEntry> {
    let (rewards, mut entries) = (Rewards::unfenced(ledger.clone()), Vec::new());
    for player in PLAYERS {
        let page = rewards.history(player).limit(500).await.unwrap();
        assert_eq!(page.next, None);
        entries.extend(page.entries);
    }
    entries
}

fn is_adopted(event: &str) -> bool {
    matches!(
        event.split_once(':'),
        Some(("gift" | "buy" | "shop", "2" | "6" | "10"))
    )
}

fn source_key(entry: &HistoryEntry) -> Option<String> {
    match *Vec::from_iter(entry.event.split(':')) {
        ["buy", _] => Some(entry.event.clone()),
        ["buy-월", number, _] => Some(format!("pass-{number}")),
        _ => None,
    }
}

fn column(entry: &HistoryEntry) -> &'static str {
    match (entry.kind, entry.event.starts_with("buy")) {
        (EntryKind::Grant | EntryKind::Spend, _) if is_adopted(&entry.event) => "adopted",
        (EntryKind::Grant, false) => "grants",
        (EntryKind::Grant, true) => "purchases",
        (EntryKind::Spend, _) if entry.amount < 0 => "spends",
        (EntryKind::Spend, _) => "exchanges",
        (EntryKind::PartialRefund, _) | (EntryKind::Reversal, true) => "refunds",
        (EntryKind::Reversal, false) | (EntryKind::SpendReversal, _) => "reversals",
    }
}

fn sum<'a>(entries: impl Iterator<Item = &'a &'a HistoryEntry>) -> Value {
    json!(entries.map(|entry| entry.amount).sum::<i64>().to_string())
}

/// The row of an item for the times from `start` to before `end`, with totals.
fn plain_row(entries: &[HistoryEntry], item: &str, start: u64, end: u64) -> Value {
    let of_item = entries
        .iter()
        .filter(|it| it.item == item && it.recorded_at.get() < end);
    let (earlier, inside): (Vec<_>, Vec<_>) = of_item.partition(|it| it.recorded_at.get() < start);
    let mut row = json!({ "item": item, "opening": sum(earlier.iter()), "closing": sum(earlier.iter().chain(&inside)) });
    for name in COLUMNS {
        row[name] = sum(inside.iter().filter(|entry| column(entry) == name));
    }
    row
}

async fn rows(service: &Running, query: &str) -> Vec<Value> {
    let (status, report) = service.get(&format!("/v1/report?{query}")).await;
    assert_eq!(status, 200, "{report}");
    report["rows"].as_array().unwrap().clone()
}

/// Rows without any change may be left out, so they are not compared.
fn changed(rows: impl IntoIterator<Item = Value>) -> Vec<Value> {
    Vec::from_iter(
        rows.into_iter()
            .filter(|row| COLUMNS.iter().any(|name| row[name] != "0")),
    )
}

async fn compare(ledger: &Ledger) {
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    let (entries, items) = (entries(ledger).await, ["gems", "gold", "검"]);
    let whole = items.map(|item| plain_row(&entries, item, 0, u64::MAX));
    assert_eq!(rows(&service, "from=1970-01&to=9000-01&totals=true").await, whole);
    let idle = items.map(|item| plain_row(&entries, item, u64::MAX, u64::MAX));
    let held = Vec::from_iter(idle.into_iter().filter(|row| row["opening"] != "0"));
    assert_eq!(rows(&service, "from=9000-01&to=9000-01&totals=true").await, held);

    for (zone, offset) in [("UTC", 0), ("Asia/Seoul", 9 * HOUR)] {
        let query = format!("from=2020-12-02&to=2020-12-04&zone={zone}");
        let midnight = |day: u64| START + 24 * HOUR * (day - 1) - offset;
        let mut period = changed(items.map(|item| plain_row(&entries, item, midnight(2), midnight(5))));
        for row in &mut period {
            row.as_object_mut()
                .unwrap()
                .retain(|name, _| name != "opening" && name != "closing");
        }
        assert_eq!(changed(rows(&service, &query).await), period, "{zone}");

        let mut days = Vec::new();
        for (day, item) in (2..=4).flat_map(|day| items.map(|item| (day, item))) {
            let mut row = plain_row(&entries, item, midnight(day), midnight(day + 1));
            row["day"] = json!(format!("2020-12-0{day}"));
            days.push(row);
        }
        let found = rows(&service, &format!("{query}&by_day=true&totals=true")).await;
        assert_eq!(changed(found), changed(days), "{zone}");
    }
    compare_purchases(&service, &entries).await;
    for start in ["b", "buy:1", "pass-", "none"] {
        compare_keys(&service, &entries, start).await;
    }
}

async fn compare_keys(service: &Running, entries: &[HistoryEntry], start: &str) {
    let (from, to) = (START + 24 * HOUR, START + 96 * HOUR);
    let mut entries = entries.to_vec();
    entries.retain(|entry| source_key(entry).is_some_and(|key| key.starts_with(start)));
    entries.sort_by_key(|entry| entry.id);
    let (mut keys, mut granted, mut refunded) = (BTreeSet::new(), 0, BTreeSet::new());
    for entry in &entries {
        let is_first = keys.insert(source_key(entry));
        if (from..to).contains(&entry.recorded_at.get()) {
            granted += u64::from(is_first && column(entry) == "purchases");
            refunded.extend(source_key(entry).filter(|_| column(entry) == "refunds"));
        }
    }
    let query = format!("from=2020-12-02&to=2020-12-04&totals=true&key_start={start}");
    let expected = ["gems", "gold", "검"].map(|item| plain_row(&entries, item, from, to));
    assert_eq!(changed(rows(service, &query).await), changed(expected), "{start}");
    let (_, report) = service.get(&format!("/v1/report?{query}")).await;
    assert_eq!(
        [&report["purchase_count"], &report["refunded_count"]],
        [&json!(granted.to_string()), &json!(refunded.len().to_string())],
        "{start}"
    );
}

async fn compare_purchases(service: &Running, entries: &[HistoryEntry]) {
    let (from, to) = (START + 24 * HOUR, START + 96 * HOUR - 1);
    let mut expected = BTreeMap::from([("recorded", Vec::new()), ("reversed", Vec::new())]);
    for entry in entries.iter().filter(|entry| entry.event.starts_with("buy")) {
        let (moment, id) = entry
            .reverses
            .map_or(("recorded", entry.id), |claim| ("reversed", claim));
        let is_inside = (from..=to).contains(&entry.recorded_at.get());
        expected
            .get_mut(moment)
            .unwrap()
            .extend(is_inside.then_some((entry.recorded_at, id)));
    }
    for (moment, mut claims) in expected {
        claims.sort_unstable();
        let path = format!("/v1/report/purchases?moment={moment}&from_ms={from}&to_ms={to}");
        let (_, page) = service.get(&path).await;
        let found = page["claims"].as_array().unwrap().iter();
        assert_eq!(
            Vec::from_iter(found.map(|claim| claim["receipt"]["claim_id"].clone())),
            Vec::from_iter(claims.iter().map(|(_, id)| json!(id.to_string())))
        );
    }
}

/// Plays in memory, imports that into `target`, and goes on playing there.
async fn import_and_play(game: &mut Game, target: &Ledger) {
    let source = game.open(MemoryStore::new());
    game.play(&source).await;
    compare(&source).await;
    let (mut exporter, mut export) = (Exporter::new(source), String::new());
    while let Some(page) = exporter.next().await.unwrap() {
        export.push_str(&page);
    }
    import(target, export.as_bytes(), |_| {}).await.unwrap();
    game.play(target).await;
    let entries = entries(target).await;
    for name in COLUMNS {
        assert!(entries.iter().any(|entry| column(entry) == name), "no {name}");
    }
    compare(target).await;
}

#[tokio::test]
async fn a_report_on_sled_is_the_sum_of_the_entries_also_after_a_repair_and_in_the_oldest_layout() {
    for seed in sample(1, 1..=8) {
        let (dir, mut game) = (tempfile::tempdir().unwrap(), Game::new(seed));
        let config = SledConfig::builder(dir.path()).checkpoint_bytes(20_000).build();
        let ledger = game.open(SledStore::open_files(config.unwrap()).unwrap());
        import_and_play(&mut game, &ledger).await;
        ledger.close().await.unwrap();

        let changes: [&dyn Fn(); 3] = [
            &|| (),
            &|| std::fs::remove_dir_all(dir.path().join("index")).unwrap(),
            &|| crate::store::tamper(dir.path(), |rows| rows.retain(|key, _| !key.starts_with(b"z"))),
        ];
        for change in changes {
            change();
            let ledger = game.open(SledStore::open(dir.path()).unwrap());
            compare(&ledger).await;
            ledger.close().await.unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_report_on_postgres_is_the_sum_of_the_entries() {
    for seed in sample(1, 1..=8) {
        let url = PostgresServer::shared().await.database_with_ledger().await;
        import_and_play(&mut Game::new(seed), &Ledger::on_postgres(&url).await.unwrap()).await;
    }
}

#[tokio::test]
async fn an_invalid_period_names_its_parameter() {
    let service = serve(Ledger::in_memory(), Access::LoopbackOnly).await;
    for (query, field) in [
        ("to=2026-12", "from"),
        ("from=December&to=2026-12", "from"),
        ("from=2026-12&to=2026-11", "to"),
        ("from=2026-12&to=2026-12&zone=KST", "zone"),
        ("from=2020-01&to=2026-12&by_day=true", "by_day"),
        ("from=2026-12&to=2026-12&key_start=a%02", "key_start"),
    ] {
        let (status, problem) = service.get(&format!("/v1/report?{query}")).await;
        assert_eq!((status, problem["field"].as_str()), (400, Some(field)), "{query}");
    }
}

#[tokio::test]
async fn an_entry_counts_before_it_is_delivered_and_after_it_is_discarded() {
    let ledger = Ledger::open(MemoryStore::new());
    let rewards = Rewards::unfenced(ledger.clone());
    rewards
        .grant(42, "buy-1", [("gold", 700)])
        .source_key("pi_1")
        .await
        .unwrap();
    let gift = rewards.grant(43, "gift-1", [("gold", 5)]).await.unwrap();
    let service = serve(ledger, Access::LoopbackOnly).await;
    let discard = format!("/v1/outbox/{}/discard", gift.claim_id.unwrap());
    assert_eq!(service.post(&discard, &json!({ "reason": "test" })).await.0, 200);
    let rows = rows(&service, "from=1970-01&to=9000-01").await;
    assert_eq!([&rows[0]["purchases"], &rows[0]["grants"]], ["700", "5"]);
}
