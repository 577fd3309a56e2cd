//! Buyers who lose a request, change their mind or leave.

use std::time::Duration;

use test_servers::clock::eventually;

use super::{Fault, LAG, ORDER, Sale, TABLES};
use crate::CheckoutOutcome::{Approved, Expired, Failed, Pending, Unknown, Unrecorded};
use crate::rewards::on_sqlx::tests::database;
use crate::rewards::on_sqlx::tests::tenant::{TENANT, TENANTS, database_of_tenants, with_hook};
use crate::testing::server::execute;
use crate::{PaymentGroup, SqlxLedger};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refused_resend_does_not_hide_the_first_charge() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostReply, Fault::Refusal]);
    assert_eq!([sale.pay("visa").await, sale.pay("visa").await], [Unknown; 2]);
    assert!(sale.books().faults.is_empty());
    assert_eq!(sale.pay("visa").await, Approved);
    sale.expect(&["visa"], 500).await;
}

/// Drops a call while the gateway has its charge, and waits until the call has released its lease.
async fn hang_up(sale: &Sale, tenant: &'static str) {
    let gateway = sale.pause_next_charge();
    tokio::select! {
        result = TENANT.scope(tenant, sale.checkout.pay(ORDER, "visa")) => panic!("{result:?}"),
        _ = gateway.wait() => {}
    }
    gateway.wait().await;
    let name = TENANT.scope(tenant, sale.checkout.order_lease(ORDER)).await;
    let lease = sale
        .store
        .client()
        .lease(name.unwrap())
        .wait(Duration::from_secs(60))
        .acquire()
        .await;
    drop(lease.unwrap().release().await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_buyer_who_hangs_up_during_the_charge_gets_the_items() {
    let sale = Sale::open().await;
    hang_up(&sale, "public").await;
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn close_waits_for_the_payment_of_a_buyer_who_has_hung_up() {
    let sale = Sale::open().await;
    let gateway = sale.pause_next_charge();
    tokio::select! {
        result = sale.checkout.pay(ORDER, "visa") => panic!("{result:?}"),
        _ = gateway.wait() => {}
    }
    let close = async {
        sale.shop.rewards.close().await.unwrap();
        assert_eq!(sale.sql("SELECT id FROM orders WHERE paid").await, [ORDER]);
    };
    tokio::select! {
        biased;
        () = close => {}
        () = async { gateway.wait().await; std::future::pending().await } => {}
    }
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_call_that_is_dropped_before_its_attempt_starts_none() {
    let sale = Sale::open().await;
    let checkout = sale.other_checkout(|_, shop| shop.lease_prefix = Some("order:"));
    let (client, name) = (sale.store.client(), checkout.order_lease(ORDER).await.unwrap());
    let only_connection = sale.pool.acquire().await.unwrap();
    let holder = || async { client.get(&name).await.unwrap() };
    tokio::select! {
        biased;
        result = checkout.pay(ORDER, "visa") => panic!("{result:?}"),
        _ = Box::pin(eventually("the payment has its lease", holder)) => {}
    }
    drop(only_connection);
    sale.shop.rewards.close().await.unwrap();
    assert!(sale.attempts().await.is_empty());
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn nothing_is_charged_inside_a_player_transaction_or_at_a_price_of_zero() {
    let sale = Sale::open().await;
    let inside = sale
        .shop
        .rewards
        .player_transaction(42, async |_| sale.checkout.pay(ORDER, "visa").await);
    assert!(
        inside
            .await
            .unwrap_err()
            .to_string()
            .contains("after the transaction")
    );
    sale.sql("UPDATE orders SET amount = 0").await;
    assert!(sale.checkout.pay(ORDER, "visa").await.is_err());
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dropped_call_records_nothing_for_another_tenant() {
    for has_one_ledger in [true, false] {
        let (url, pool) = if has_one_ledger {
            let (url, pool) = database(1).await;
            SqlxLedger::new(pool.clone()).keep_balances().await.unwrap();
            (url, pool)
        } else {
            database_of_tenants(1).await
        };
        for tenant in TENANTS {
            let tables =
                format!("CREATE SCHEMA IF NOT EXISTS {tenant}; SET search_path = {tenant}; {TABLES}");
            execute(&url, &tables).await.unwrap();
        }
        if has_one_ledger {
            execute(&url, "DELETE FROM north.orders").await.unwrap();
        }
        let hook = "SELECT set_config('search_path', replace('TENANT', 'public', 'north'), false)";
        let sale = Sale::on(url, with_hook(&pool, hook)).await;
        hang_up(&sale, "south").await;
        let in_the_south = async {
            let state = if has_one_ledger { Unrecorded } else { Unknown };
            assert_eq!(sale.attempts().await[0].state, state);
            assert_eq!(sale.sweep().await, [Approved]);
            sale.expect(&["visa"], 500).await;
        };
        TENANT.scope("south", Box::pin(in_the_south)).await;
        assert!(
            sale.sql("SELECT id FROM north.orders WHERE paid")
                .await
                .is_empty()
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn another_card_waits_until_the_first_is_known_to_be_uncharged() {
    for (fault, card) in [(Fault::LostRequest, "amex"), (Fault::LostReply, "visa")] {
        let sale = Sale::open().await;
        sale.lag_and_fail([fault]);
        assert_eq!(sale.pay("visa").await, Unknown);
        let waiting = sale.checkout.pay(ORDER, "amex").await.unwrap();
        assert_eq!((waiting.group(), waiting.blocked()), (PaymentGroup::Wait, true));
        assert_eq!(sale.sweep().await, [Unknown]);

        sale.pass(LAG).await;
        let paid = sale.checkout.pay(ORDER, "amex").await.unwrap();
        assert_eq!((paid.group(), paid.blocked()), (PaymentGroup::Paid, false));
        sale.expect(&[card], 500).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_sweep_does_not_charge_an_order_that_was_cancelled_after_a_lost_request() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostRequest]);
    assert_eq!(sale.pay("visa").await, Unknown);
    assert_eq!(sale.checkout.cancel(ORDER).await.unwrap().outcome, Expired);
    assert_eq!(sale.sweep().await, [Expired]);
    sale.pass(LAG).await;
    assert_eq!(sale.sweep().await, [Failed]);
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn another_card_cancels_a_challenge_but_waits_for_a_debit() {
    let sale = Sale::open().await;
    for _ in 0..2 {
        let challenged = sale.checkout.pay(ORDER, "challenge").await.unwrap();
        assert_eq!(
            (challenged.action.as_deref(), challenged.reason()),
            (Some("secret"), None)
        );
    }
    assert_eq!(
        sale.checkout.cancel(ORDER).await.unwrap().reason(),
        Some("canceled")
    );
    assert_eq!(
        [sale.pay("challenge").await, sale.pay("debit").await],
        [Pending; 2]
    );
    let waiting = sale.checkout.pay(ORDER, "visa").await.unwrap();
    assert_eq!(
        (waiting.outcome, waiting.blocked(), waiting.action),
        (Pending, true, None)
    );
    assert!(
        !sale
            .sql("SELECT p FROM ledger.payment_attempt p")
            .await
            .concat()
            .contains("secret")
    );
    assert_eq!(sale.sql("SELECT declines FROM orders").await, ["2"]);
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_buyer_who_abandons_a_challenge_can_pay_with_another_card() {
    let sale = Sale::open().await;
    assert_eq!(
        [sale.pay("challenge").await, sale.pay("visa").await],
        [Pending, Approved]
    );
    sale.expect(&["visa"], 500).await;
}
