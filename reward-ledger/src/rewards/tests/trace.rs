//! What each call tells a subscriber.

use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use super::fence;
use crate::{Ledger, Rewards};

pub(crate) const DEBUG: &str = "reward_ledger=debug";
const GOLD: [(&str, i64); 1] = [("gold", 500)];

/// Asserts that exactly one line has all the words.
pub(crate) fn expect_line(log: &str, words: &[&str]) {
    let lines = log
        .lines()
        .filter(|line| words.iter().all(|word| line.contains(word)));
    assert_eq!(lines.count(), 1, "{words:?} in {log}");
}

pub(crate) async fn log_of(filter: &str, work: impl Future) -> String {
    // With a single subscriber, another test's thread can disable an event for this one.
    let _second = Dispatch::new(NoSubscriber::default());
    let file = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_env_filter(filter);
    let subscriber = subscriber.with_writer(file.reopen().unwrap()).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    work.await;
    std::fs::read_to_string(file.path()).unwrap()
}

async fn make_each_call() {
    let rewards = Rewards::unfenced(Ledger::in_memory());
    let purchase = rewards.grant(42, "pack", GOLD).source_key("pi_1");
    purchase.fence(fence(2)).await.unwrap();
    rewards.grant(42, "late", GOLD).fence(fence(1)).await.unwrap_err();
    rewards.raise_fence(fence(3)).await.unwrap();
    rewards.spend(43, "shop:1", GOLD).await.unwrap_err();
    rewards.refund_part("pi_1", 5, 5, "refunded").await.unwrap();
    rewards.void_source("pi_1", "refunded").await.unwrap();
    rewards.void_event(42, "pack", "refunded").await.unwrap();
    rewards.get(42, "pack").await.unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
    rewards.balances(42).await.unwrap();
    rewards.history(42).await.unwrap();
}

#[tokio::test]
async fn each_call_has_a_span_and_one_event_with_its_outcome() {
    let log = log_of(DEBUG, Box::pin(make_each_call())).await;
    for span in [
        r#"{call=Grant player="42" event="pack" outcome=Applied}"#,
        r#"{call=Grant player="42" event="late" outcome=Error error="StaleToken"}"#,
        "{call=RaiseFence lease=lock:player-42 outcome=Done}",
        r#"{call=Spend player="43" event="shop:1" outcome=Error error="InsufficientBalance"}"#,
        r#"{call=RefundPart source_key="pi_1" outcome=Applied}"#,
        r#"{call=VoidSource source_key="pi_1" outcome=Done}"#,
        r#"{call=VoidEvent player="42" event="pack" outcome=Done}"#,
        r#"{call=Get player="42" event="pack" outcome=Done}"#,
        r#"{call=Balance player="42" outcome=Done}"#,
        r#"{call=Balances player="42" outcome=Done}"#,
        r#"{call=History player="42" outcome=Done}"#,
    ] {
        expect_line(&log, &[span]);
    }
    expect_line(&log, &["ended call=Grant outcome=Applied"]);
    assert_eq!(log.matches("a call has ended").count(), 11, "{log}");
    assert_eq!(log_of("reward_ledger=info", Box::pin(make_each_call())).await, "");
}
