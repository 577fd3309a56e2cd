//! What a checkout tells its operators.

use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use super::{Fault, Keyless, ORDER, Sale, Tips};
use crate::CheckoutOutcome::{Error, Failed, Missing, Unknown};

/// Asserts that exactly one line has all the words.
fn expect_line(log: &str, words: &[&str]) {
    let lines = log
        .lines()
        .filter(|line| words.iter().all(|word| line.contains(word)));
    assert_eq!(lines.count(), 1, "{words:?} in {log}");
}

async fn log_of(work: impl Future) -> String {
    // With a single subscriber, another test's thread can disable an event for this one.
    let _second = Dispatch::new(NoSubscriber::default());
    let file = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_env_filter("reward_ledger=debug");
    let subscriber = subscriber.with_writer(file.reopen().unwrap()).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    work.await;
    std::fs::read_to_string(file.path()).unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_missing_attempt_a_refusal_and_each_error_are_logged_and_counted() {
    let sale = Sale::open().await;
    sale.books().faults.extend([Fault::Refusal, Fault::LostReply]);
    sale.sql("UPDATE orders SET player = ''").await;
    let log = log_of(Box::pin(async {
        let missing = sale.checkout.notify(ORDER, Some("erased"), None).await;
        assert_eq!(missing.unwrap().outcome, Missing);
        assert_eq!(
            [sale.pay("visa").await, sale.pay("visa").await],
            [Failed, Unknown]
        );
        // The sweep's approval overwrites the note.
        let stored = sale.sql("SELECT p FROM ledger.payment_attempt p").await;
        assert!(!stored.concat().contains("timed out"), "{stored:?}");
        assert_eq!(sale.sweep().await, [Error]);
    }))
    .await;
    for (warning, count) in [
        ("erased", "call=Notify outcome=Missing"),
        ("rate_limit", "call=Pay outcome=Failed"),
        ("cause=\"timed out\" step=Charge", "call=Pay outcome=Unknown"),
        ("cannot finish", "call=Finish outcome=Error"),
    ] {
        expect_line(&log, &["WARN", ORDER, warning]);
        expect_line(&log, &["DEBUG", count]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_second_type_of_order_without_a_kind_gets_one_warning() {
    let sale = Sale::open().await;
    let rewards = &sale.shop.rewards;
    let distinct = log_of(async {
        sale.other_checkout(|_, _| {});
        sale.other_checkout(|_, shop| shop.kind = Some("topup"));
        rewards.checkout(Keyless(sale.bank.clone()), Tips).unwrap();
    });
    assert_eq!(distinct.await, "");
    let shared = log_of(async {
        for _ in 0..2 {
            rewards.checkout(sale.bank.clone(), Tips).unwrap();
        }
    });
    expect_line(&shared.await, &["WARN", "its own Orders::kind"]);
}
