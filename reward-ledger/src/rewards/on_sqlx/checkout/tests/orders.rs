//! Orders that change, and orders of different checkouts with one id.

use std::time::Duration;

use super::{Fault, Keyless, ORDER, PRICE, Sale, Tips, approved};
use crate::CheckoutOutcome::{Approved, Failed, Foreign, Skipped, TooMany, Unknown, Unrecorded};
use crate::rewards::checkout::is_held;
use crate::{PaymentGroup, Rewards, SqlxLedger};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_price_is_read_under_the_orders_lease_and_can_be_corrected_after_a_refusal() {
    let sale = Sale::open().await;
    sale.books().faults.push_back(Fault::Refusal);
    assert_eq!(sale.pay("visa").await, Failed);
    let name = sale.checkout.order_lease("ORDER 7").await.unwrap();
    let lease = sale.store.client().lease(name).acquire().await.unwrap();
    let impatient = sale.shop.rewards.clone().wait(Duration::ZERO);
    let impatient = impatient.checkout(sale.bank.clone(), sale.shop.clone()).unwrap();
    assert!(is_held(&impatient.pay(ORDER, "visa").await.unwrap_err()));
    let correct = async {
        sale.sql("UPDATE orders SET amount = 999").await;
        drop(lease.release().await);
    };
    assert_eq!(tokio::join!(sale.pay("visa"), correct).0, Approved);
    assert_eq!(sale.books().charges[0].2, approved("ch_0", 999));
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_declined_order_is_charged_again_only_if_it_awaits_payment_and_has_attempts_left() {
    let sale = Sale::open().await;
    assert_eq!(sale.pay("declined").await, Failed);
    sale.sql("UPDATE orders SET paid = true").await;
    assert_eq!(sale.pay("visa").await, Skipped);
    sale.sql("UPDATE orders SET paid = false").await;
    for _ in 1..100 {
        assert_eq!(sale.pay("declined").await, Failed);
    }
    assert_eq!(sale.pay("visa").await, TooMany);
    assert_eq!(sale.sql("SELECT declines FROM orders").await, ["100"]);
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_open_attempt_of_a_deleted_order_is_looked_up_but_not_resent() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostRequest]);
    sale.pay("visa").await;
    sale.sql("DELETE FROM orders").await;
    assert_eq!(
        (sale.pay("visa").await, sale.sweep().await),
        (Unknown, vec![Unknown])
    );
    sale.books().status = Some(Ok(Some(approved("ch_0", PRICE))));
    assert_eq!(sale.pay("visa").await, Unrecorded);
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_second_checkout_reports_another_orders_payment_as_foreign_unless_it_has_a_kind() {
    let sale = Sale::open().await;
    assert_eq!(sale.pay("visa").await, Approved);
    let rewards = &sale.shop.rewards;
    for tips in [
        rewards.checkout(sale.bank.clone(), Tips).unwrap(),
        rewards.checkout(Keyless(sale.bank.clone()), Tips).unwrap(),
    ] {
        let paid = tips.pay(ORDER, "amex").await.unwrap();
        assert_eq!(
            (paid.group(), paid.outcome, paid.recorded),
            (PaymentGroup::NeedsOperator, Foreign, false)
        );
        assert_eq!(tips.notify(ORDER, None, None).await.unwrap().outcome, Foreign);
    }
    sale.sql("UPDATE orders SET paid = false").await;
    let top_ups = sale.other_checkout(|_, shop| shop.kind = Some("topup"));
    assert!(top_ups.pay(ORDER, "amex").await.unwrap().recorded);
    sale.expect(&["visa", "amex"], 1_000).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_named_schema_has_its_own_leases() {
    let sale = Sale::open().await;
    let ledger = SqlxLedger::in_schema(sale.pool.clone(), "north").unwrap();
    ledger.install_schema().await.unwrap();
    let rewards = Rewards::new(ledger, sale.store.client()).wait(Duration::ZERO);
    let named = rewards.checkout(sale.bank.clone(), Tips).unwrap();
    let name = sale.checkout.order_lease(7).await.unwrap();
    let _held = sale.store.client().lease(name).acquire().await.unwrap();
    assert!(named.pay(7, "visa").await.unwrap().recorded);
    assert_eq!(named.order_lease(7).await.unwrap(), "lock:north:order-7");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_cancel_under_the_orders_lease_is_refused_at_once() {
    let sale = Sale::open().await;
    sale.pay("challenge").await;
    let name = sale.checkout.order_lease(ORDER).await.unwrap();
    let lease = sale
        .shop
        .rewards
        .client()
        .unwrap()
        .lease(name)
        .acquire()
        .await
        .unwrap();
    let refused = lease
        .run(Box::pin(sale.checkout.cancel(ORDER)))
        .await
        .unwrap()
        .unwrap_err();
    assert!(
        !refused.is_retryable() && refused.to_string().contains("before you acquire"),
        "{refused}"
    );
    drop(lease);
    assert_eq!(sale.checkout.cancel(ORDER).await.unwrap().outcome, Failed);
    sale.expect(&[], 0).await;
}
