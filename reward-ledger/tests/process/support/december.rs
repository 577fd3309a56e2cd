//! A shop's December 2025, with bundles, spends, partial refunds and a void before its grant. Each store imports it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use reward_ledger::storage::Clock;
use reward_ledger::values::UnixMillis;
use reward_ledger::{Ledger, Rewards, SledStore};

use crate::done;
use crate::program::{Serving, run};
use crate::stores::on_each_store;

const NOVEMBER_30_MS: u64 = 1_764_460_800_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Calendar(Arc<AtomicU64>);

impl Calendar {
    /// Sets the time to an hour of December. Day 0 is November 30, and day 32 is January 1.
    pub(super) fn set(&self, day: u64, hour: u64) {
        let at = NOVEMBER_30_MS + (24 * day + hour) * 3_600_000;
        self.0.store(at, Ordering::Relaxed);
    }
}

impl Clock for Calendar {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::Relaxed))
    }
}

async fn play(rewards: &Rewards<Ledger>, calendar: &Calendar) {
    let noon = |day| calendar.set(day, 12);
    let buy = async |player: u64, key: &str, items: &[(&str, i64)]| {
        let event = format!("buy:{}", key.replace("GPA.3300-0000-0000-0000", "order-"));
        let grant = rewards.grant(player, event.as_str(), items.iter().copied());
        grant.source_key(key).await.unwrap();
    };
    let void = async |day, key: &str| {
        noon(day);
        rewards.void_source(key, "refund").await.unwrap();
    };
    noon(0);
    rewards.grant(1, "welcome", [("gold", 100)]).await.unwrap();
    buy(1, "stripe:pi_nov", &[("gold", 1000)]).await;
    noon(2);
    buy(1, "stripe:pi_ok", &[("gems", 5), ("gold", 1000)]).await;
    noon(3);
    let sword = rewards.spend(1, "shop:1", [("gold", 300)]);
    sword.items([("sword", 1)]).await.unwrap();
    noon(4);
    rewards
        .refund_part("stripe:pi_ok", 3, 10, "goodwill")
        .await
        .unwrap();
    void(5, "stripe:pi_nov").await;
    void(6, "stripe:pi_early").await;
    noon(7);
    for (key, gold) in [("unsold", 10), ("kept", 20), ("taken", 30), ("again", 40)] {
        buy(2, &format!("stripe:pi_{key}"), &[("gold", gold)]).await;
    }
    void(10, "stripe:pi_taken").await;
    void(12, "stripe:pi_again").await;
    noon(13);
    buy(2, "stripe:pi_again:v2", &[("gold", 40)]).await;
    rewards.grant(2, "quest", [("gold", 7)]).await.unwrap();
    rewards.void_event(2, "quest", "a bug").await.unwrap();
    noon(16);
    buy(3, "google:GPA.3300-0000-0000-00001", &[("gold", 50)]).await;
    buy(3, "google:GPA.3300-0000-0000-00002", &[("gold", 60)]).await;
    void(18, "google:GPA.3300-0000-0000-00002").await;
    calendar.set(31, 23);
    buy(2, "stripe:pi_edge", &[("gold", 1)]).await;
    calendar.set(32, 0);
    buy(2, "stripe:pi_late", &[("gold", 2)]).await;
    void(36, "stripe:pi_ok").await;
}

/// Runs `test` on each store, through a service and directly. `served` gets that service in between.
pub(super) async fn on_each_december(served: impl Fn(&Serving), test: impl Fn(&str)) {
    on_each_import(play, served, test).await;
}

/// The same for another month.
pub(super) async fn on_each_import(
    play: impl AsyncFnOnce(&Rewards<Ledger>, &Calendar),
    served: impl Fn(&Serving),
    test: impl Fn(&str),
) {
    let dir = tempfile::tempdir().unwrap();
    let (source, export) = (dir.path().join("ledger"), dir.path().join("export"));
    SledStore::create(&source).unwrap();
    let (store, calendar) = (SledStore::open_existing(&source).unwrap(), Calendar::default());
    let ledger = Ledger::builder(store).clock(calendar.clone()).open();
    ledger.keep_balances().await.unwrap();
    Box::pin(play(&Rewards::unfenced(ledger.clone()), &calendar)).await;
    ledger.close().await.unwrap();
    let (source, export) = (format!("sled:{}", source.display()), export.to_str().unwrap());
    done(&run(&source, &["export", "--to", export]), "");

    on_each_store(|store| {
        done(&run(store, &["import", "--from", export]), "rows imported");
        let service = Serving::start_with(store, &["--keep-balances", "--allow-unfenced"]);
        test(&format!("http://{}", service.address));
        served(&service);
        assert_eq!(service.stop(), Some(0));
        test(store);
    })
    .await;
}
