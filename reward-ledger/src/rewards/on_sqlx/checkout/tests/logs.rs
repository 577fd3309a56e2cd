//! What a checkout tells its operators.

use tracing::Instrument as _;

use super::{Fault, Keyless, ORDER, Sale, Tips};
use crate::CheckoutOutcome::{Error, Failed, Missing, Unknown};
use crate::rewards::tests::trace::{DEBUG, expect_line, log_of};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_missing_attempt_a_refusal_and_each_error_are_logged_and_counted() {
    let sale = Sale::open().await;
    sale.books().faults.extend([Fault::Refusal, Fault::LostReply]);
    sale.sql("UPDATE orders SET player = ''").await;
    let log = log_of(
        DEBUG,
        Box::pin(async {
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
        }),
    )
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
    let distinct = log_of(DEBUG, async {
        sale.other_checkout(|_, _| {});
        sale.other_checkout(|_, shop| shop.kind = Some("topup"));
        rewards.checkout(Keyless(sale.bank.clone()), Tips).unwrap();
    });
    assert_eq!(distinct.await, "");
    let shared = log_of(DEBUG, async {
        for _ in 0..2 {
            rewards.checkout(sale.bank.clone(), Tips).unwrap();
        }
    });
    expect_line(&shared.await, &["WARN", "its own Orders::kind"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_detached_payment_keeps_its_callers_span_and_names_its_order() {
    let sale = Sale::open().await;
    sale.sql("UPDATE orders SET player = ''").await;
    let hang_up = async {
        let gateway = sale.pause_next_charge();
        let request = tracing::info_span!("request", id = 9);
        tokio::select! {
            result = sale.checkout.pay(ORDER, "visa").instrument(request) => panic!("{result:?}"),
            _ = gateway.wait() => {}
        }
        gateway.wait().await;
        sale.shop.rewards.close().await.unwrap();
    };
    let log = log_of("reward_ledger=info", Box::pin(hang_up)).await;
    expect_line(&log, &["WARN", "request{id=9}", "its caller had left", ORDER]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sqlx_does_not_log_the_installers_text() {
    let sale = Sale::open().await;
    let ledger = sale.shop.rewards.ledger();
    let install = async {
        ledger.install_schema().await.unwrap();
        ledger.keep_balances().await.unwrap();
    };
    // A slow statement gets the same fields in a warning.
    let log = log_of("sqlx::query=debug", Box::pin(install)).await;
    assert!((1..20_000).contains(&log.len()), "{} bytes", log.len());
}
