//! Seeded calls of [`Rewards`] go to sled and to PostgreSQL, which both keep balances. Results and reads must be the same.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use test_servers::sweep::is_whole;

use super::{Dice, seeds, steps};
use crate::rewards::tests::{Cost, Step};
use crate::store::ItemTotal;
use crate::testing::server::{PostgresServer, execute};
use crate::types::EntryKind;
use crate::{Amounts, ClaimFilter, HistoryEntry, Ledger, PlayerId, PlayerIdType, Rewards, SledStore};

const UUID: &str = "0f8fad5b-d9cb-469f-a165-70867728950e";
const HEX: &str = "d5a3f0c19b7e2468";

/// Several spellings of one player, and two players with one key.
fn players() -> Vec<String> {
    let same_key = PlayerId::parse(HEX).unwrap().key().to_string();
    let others = ["7", "Alice", HEX, UUID].map(str::to_owned);
    Vec::from_iter(
        others
            .into_iter()
            .chain([HEX.to_uppercase(), UUID.to_uppercase(), same_key]),
    )
}

fn amounts(dice: &mut Dice, items: &[&str]) -> Amounts {
    let mut amounts = Amounts::new();
    for _ in 0..=dice.below(2) {
        let amount = dice.pick(&[1, 5, 5, 20, 20, 60]);
        amounts.insert(dice.pick(items).to_owned(), amount);
    }
    amounts
}

/// An event belongs to one spelling of a player, and usually has the same entries.
fn step(dice: &mut Dice, seed: u64, turn: u64) -> Step {
    let number = turn / 3 + dice.below(8);
    let (mut usual, mut step) = (Dice(seed.rotate_left(32) ^ number), Step::default());
    let players = players();
    step.player = usual.pick(&Vec::from_iter(&players)).clone();
    step.event = format!("event-{number}");
    let call = usual.pick(&["grant", "grant", "spend"]);
    if call == "spend" {
        step.cost = match usual.below(2) {
            0 => Cost::Plain(amounts(&mut usual, &["gold"])),
            _ => Cost::Ordered {
                amount: usual.pick(&[3, 25, 70]) + i64::from(dice.below(8) == 0),
                from: Vec::from(
                    usual
                        .pick(&[["free", "gold"], ["gold", "free"]])
                        .map(str::to_owned),
                ),
            },
        };
        step.items = amounts(&mut usual, &["Axe", "금화"]);
    } else {
        step.items = amounts(&mut usual, &["gold", "gold", "free", "Axe"]);
        step.source_key = Some(format!("pi_{number}"));
        step.source_once = Some(usual.below(8) > 0);
        step.price = dice.pick(&[10, 10, 7]);
        step.refunded = dice.pick(&[0, 1, 3, 3, 5, 6, 7]);
    }
    step.call = match dice.below(16) {
        0 => "void_event",
        1 if call == "grant" => "void_source",
        2..=7 if call == "grant" => "refund_part",
        8 => "get",
        9 if call == "grant" && turn.is_multiple_of(2) => "get_purchase",
        9 if turn.is_multiple_of(3) => "retry_owed",
        _ => call,
    }
    .to_owned();
    step
}

/// PostgreSQL skips the ids of refused calls, and has its own clock, so only the presence of ids and times is compared.
async fn reply(step: &Step, rewards: &Rewards) -> Value {
    let mut reply = step.reply(rewards).await;
    for name in ["claim_id", "granted_at"] {
        if let Some(value) = reply.get_mut(name) {
            *value = value.is_null().into();
        }
    }
    reply
}

type Entry = (EntryKind, String, String, i64, Option<String>);

async fn account(rewards: &Rewards, player: &str) -> (i64, Amounts, Vec<Entry>, Vec<ItemTotal>) {
    let history = rewards.history(player).limit(500).await.unwrap().entries;
    let entry = |it: HistoryEntry| (it.kind, it.event, it.item, it.amount, it.reason);
    (
        rewards.balance(player, "gold").await.unwrap(),
        rewards.balances(player).await.unwrap(),
        history.into_iter().map(entry).collect(),
        rewards
            .ledger()
            .totals(PlayerId::parse(player).unwrap())
            .await
            .unwrap(),
    )
}

/// SQL has its own rules for the history that the clients read, and for the view.
async fn check_sql_history(url: &str, player: &str, expected: &[Entry], context: &str) {
    let select = async |columns: &str, rows: &str| {
        let query = format!("SELECT json_build_array({columns}) FROM {rows} ORDER BY id DESC");
        let found = execute(url, &query).await.unwrap();
        Value::from_iter(found.iter().map(|row| row.parse::<Value>().unwrap()))
    };
    let function = format!("ledger.ledger_internal_entries('{player}', {}, 500)", i64::MAX);
    let entries = select("kind, event, item, amount, reason", &function).await;
    assert_eq!(entries, json!(expected), "{context}");

    let view = format!("ledger.ledger_history WHERE id IN (SELECT id FROM {function})");
    let kinds = Value::from_iter(expected.iter().map(|(kind, ..)| json!([kind])));
    assert_eq!(select("kind", &view).await, kinds, "{context}");
}

/// For each claim with a source key, whether it is reversed, and its amount.
async fn of_source(rewards: &Rewards, source_key: &str) -> Vec<(bool, i64)> {
    let filter = ClaimFilter {
        source_key: Some(source_key.to_owned()),
        ..ClaimFilter::default()
    };
    let (mut claims, mut after) = (Vec::new(), None);
    loop {
        let page = rewards.ledger().search(&filter, after, 2).await.unwrap();
        claims.extend(
            page.records
                .iter()
                .map(|it| (it.reversal.is_some(), it.receipt.signed_amount())),
        );
        after = page.next;
        if after.is_none() {
            return claims;
        }
    }
}

async fn keeping(ledger: Ledger, id_type: PlayerIdType) -> Rewards {
    ledger.set_player_id_type(id_type).await.unwrap();
    ledger.keep_balances().await.unwrap();
    Rewards::unfenced(ledger)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sled_and_postgres_keep_balances_alike() {
    for seed in seeds() {
        let (dir, url) = (
            tempfile::tempdir().unwrap(),
            PostgresServer::shared().await.database_with_ledger().await,
        );
        let id_type = if seed % 2 == 0 {
            PlayerIdType::Text
        } else {
            PlayerIdType::Auto
        };
        let sled = keeping(Ledger::open(SledStore::open(dir.path()).unwrap()), id_type).await;
        let postgres = keeping(Ledger::on_postgres(&url).await.unwrap(), id_type).await;
        let (mut dice, mut seen) = (Dice(seed), BTreeSet::new());
        let turns = steps(400);
        for turn in 0..turns {
            let step = step(&mut dice, seed, turn.into());
            let expected = reply(&step, &sled).await;
            assert_eq!(reply(&step, &postgres).await, expected, "seed {seed}: {step:?}");
            seen.extend(
                ["outcome", "error"]
                    .iter()
                    .filter_map(|name| Some(format!("{} {}", step.call, expected[name].as_str()?))),
            );
        }
        for player in players() {
            let expected = account(&sled, &player).await;
            let context = format!("seed {seed}: {player}");
            assert_eq!(account(&postgres, &player).await, expected, "{context}");
            check_sql_history(&url, &player, &expected.2, &context).await;
            seen.extend(expected.2.iter().map(|(kind, ..)| format!("history {kind:?}")));
        }
        for key in (0..turns / 3 + 8).map(|number| format!("pi_{number}")) {
            let expected = of_source(&sled, &key).await;
            assert_eq!(of_source(&postgres, &key).await, expected, "seed {seed}: {key}");
        }
        let report = postgres.ledger().audit().await.unwrap();
        assert!(
            report.is_clean() && report.wallet_checked,
            "seed {seed}: {report:?}"
        );
        if seed == 1 && is_whole() {
            for (call, replies) in [
                ("grant", "applied replayed voided"),
                ("spend", "applied replayed voided conflict insufficient_balance"),
                ("refund_part", "applied replayed voided conflict not_granted"),
                ("history", "Grant Spend PartialRefund Reversal SpendReversal"),
            ] {
                let is_seen = |reply| seen.contains(&format!("{call} {reply}"));
                assert!(replies.split(' ').all(is_seen), "{call}: {seen:?}");
            }
        }
    }
}
