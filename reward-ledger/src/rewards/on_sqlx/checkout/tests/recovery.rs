//! How a checkout continues after a connection, a lease or the application's write has failed.

use std::time::Duration;

use sqlx::{Connection as _, Executor as _, PgConnection};
use tokio::time;

use super::{Fault, ORDER, PRICE, Sale, approved, failed};
use crate::CheckoutOutcome::{
    Approved, Closed, Contradicted, Error, Failed, Foreign, Held, Missing, Unrecorded,
};
use crate::clock::timer_now;
use crate::rewards::on_sqlx::tests::wait_for_a_row;
use crate::{CheckoutResult, RewardError, Rewards};

const LEASE: &str = "lock:order-order 7";

/// Pays, and runs `meanwhile` while the gateway has the charge.
async fn pay_around(sale: &Sale, meanwhile: impl Future) -> Result<CheckoutResult, RewardError> {
    let gateway = sale.pause_next_charge();
    let interfere = async {
        gateway.wait().await;
        meanwhile.await;
        gateway.wait().await;
    };
    tokio::join!(sale.checkout.pay(ORDER, "visa"), interfere).0
}

/// Pays, and runs `meanwhile` while `price` waits for a table lock. Tokio's clock is paused for that time.
async fn pay_behind_a_lock(sale: &Sale, meanwhile: impl Future) -> Result<CheckoutResult, RewardError> {
    let mut blocker = PgConnection::connect_with(&sale.pool.connect_options())
        .await
        .unwrap();
    blocker.execute("BEGIN; LOCK orders").await.unwrap();
    let interfere = async {
        wait_until_blocked(sale, "relation").await;
        time::pause();
        meanwhile.await;
        time::resume();
        blocker.close().await.unwrap();
    };
    tokio::join!(sale.checkout.pay(ORDER, "visa"), interfere).0
}

async fn wait_until_blocked(sale: &Sale, event: &str) {
    let waiting = format!(
        "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event = '{event}'"
    );
    wait_for_a_row(&sale.url, &waiting).await;
}

async fn wait_until_no_lease_is_renewed(sale: &Sale) {
    while sale.shop.rewards.client().unwrap().held() > 0 {
        time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_lease_that_is_lost_before_the_charge_stops_it() {
    let sale = Sale::open().await;
    let lose = async {
        let revoked = sale.store.client().force(LEASE, "expired").await;
        assert!(revoked.unwrap().is_some());
        wait_until_no_lease_is_renewed(&sale).await;
    };
    let error = pay_behind_a_lock(&sale, Box::pin(lose)).await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
    assert_eq!(sale.attempts().await.len(), 1);
    sale.expect(&[], 0).await;
    assert_eq!(sale.pay("visa").await, Approved);
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_transaction_that_hangs_gives_up_the_orders_lease_after_a_minute() {
    let sale = Sale::open().await;
    let started = timer_now();
    let succeed = async {
        let next = sale.store.client().lease(LEASE).wait(Duration::from_secs(65));
        drop(next.acquire().await.unwrap().release().await);
        assert!(started.elapsed() >= Duration::from_secs(60));
    };
    let error = pay_behind_a_lock(&sale, Box::pin(succeed)).await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
    sale.expect(&[], 0).await;
    assert_eq!(sale.pay("visa").await, Approved);
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_gateway_is_called_after_a_commit_under_the_lease_and_without_a_connection() {
    let sale = Sale::open().await;
    let check = async {
        drop(sale.pool.acquire().await.unwrap());
        assert_eq!(
            sale.sql("SELECT count(*) FROM ledger.payment_attempt").await,
            ["1"]
        );
        let lease = sale.store.client().lease(LEASE);
        assert!(lease.try_acquire().await.is_err());
    };
    assert!(pay_around(&sale, Box::pin(check)).await.unwrap().recorded);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_charge_whose_record_fails_is_kept_until_it_is_recorded_or_closed() {
    for (end, gold) in [(Approved, 500), (Closed, 0)] {
        let sale = Sale::open().await;
        sale.sql("UPDATE orders SET player = ''").await;
        let error = sale.checkout.pay(ORDER, "visa").await.unwrap_err();
        assert!(error.may_have_applied() && error.is_retryable(), "{error:?}");
        let attempt = sale.attempts().await.remove(0);
        assert_eq!((attempt.state, sale.sweep().await), (Unrecorded, vec![Error]));

        sale.sql("UPDATE orders SET player = '42'").await;
        if end == Closed {
            assert!(
                sale.checkout
                    .close_unrecorded(&attempt.id, "refunded")
                    .await
                    .unwrap()
            );
        }
        sale.sweep().await;
        assert_eq!(sale.pay("visa").await, end);
        assert!(
            !sale
                .checkout
                .close_unrecorded(&attempt.id, "refunded")
                .await
                .unwrap()
        );
        sale.expect(&["visa"], gold).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_reply_is_repeated_if_its_session_ends_in_a_statement_or_in_its_commit() {
    for timing in ["IMMEDIATE", "DEFERRED"] {
        let sale = Sale::open().await;
        let end_once = format!(
            "CREATE SEQUENCE tries;
             CREATE FUNCTION quit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN
                 IF nextval(''tries'') = 1 THEN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(9); END IF;
                 RETURN NULL; END';
             CREATE CONSTRAINT TRIGGER quit AFTER UPDATE ON orders INITIALLY {timing} FOR EACH ROW EXECUTE FUNCTION quit()"
        );
        sale.sql(&end_once).await;
        assert_eq!(sale.pay("visa").await, Approved);
        assert_eq!(sale.sql("SELECT last_value FROM tries").await, ["2"]);
        sale.expect(&["visa"], 500).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_next_holder_confirms_a_stale_approval_without_the_gateway() {
    let sale = Sale::open().await;
    let take_over =
        "SELECT ledger.ledger_fence('lock:order-order 7', fencing_token + 1) FROM ledger.payment_attempt";
    let error = pay_around(&sale, sale.sql(take_over)).await.unwrap_err();
    assert!(
        lease_core::error_chain(&error).contains("newer holder"),
        "{error:?}"
    );
    sale.expect(&["visa"], 0).await;
    sale.books().status = Some(Ok(None));
    sale.books().faults.push_back(Fault::LostRequest);
    assert_eq!(sale.pay("visa").await, Approved);
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_charge_whose_attempt_is_erased_meanwhile_is_missing() {
    let sale = Sale::open().await;
    let result = pay_around(&sale, sale.sql("DELETE FROM ledger.payment_attempt")).await;
    assert_eq!(result.unwrap().outcome, Missing);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_contradiction_stops_every_attempt_of_the_order() {
    let sale = Sale::open().await;
    sale.pay("declined").await;
    sale.lag_and_fail([Fault::LostRequest]);
    sale.pay("visa").await;
    let (first, late) = (sale.attempts().await.remove(0), approved("ch_0", PRICE));
    let result = sale.checkout.notify_result(ORDER, &first.id, &late).await;
    assert_eq!(result.unwrap().outcome, Contradicted);
    assert_eq!(
        (sale.sweep().await, sale.pay("visa").await),
        (vec![Contradicted], Contradicted)
    );
    sale.expect(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_sweep_continues_past_the_orders_that_it_cannot_finish() {
    let sale = Sale::open().await;
    sale.sql("INSERT INTO orders (id, player) VALUES ('broken', ''), ('held', '1'), ('renamed', '2')")
        .await;
    let renamed = sale.other_checkout(|_, shop| shop.lease_prefix = Some("other:"));
    let orders = ["broken", "held", "renamed", ORDER];
    for order in orders {
        sale.books().faults.push_back(Fault::LostReply);
        let checkout = if order == "renamed" {
            &renamed
        } else {
            &sale.checkout
        };
        drop(checkout.pay(order, "visa").await.unwrap());
    }
    let name = sale.checkout.order_lease("held").await.unwrap();
    let _held = sale.store.client().lease(name).acquire().await.unwrap();
    let results = sale.checkout.finish_abandoned(Duration::ZERO).await.unwrap();
    let outcomes = orders.map(|order| {
        let is_of_order = |result: &&CheckoutResult| result.attempt.as_ref().unwrap().order == order;
        results.iter().find(is_of_order).unwrap().outcome
    });
    assert_eq!(outcomes, [Error, Held, Foreign, Approved]);
    let results = renamed.finish_abandoned(Duration::ZERO).await.unwrap();
    assert_eq!(results.iter().filter(|result| result.recorded).count(), 1);
    sale.expect(&["visa"; 4], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_stale_approval_of_a_failed_attempt_prevents_another_charge() {
    let sale = Sale::open().await;
    let successor = Rewards::new(sale.shop.rewards.ledger().clone(), sale.store.client());
    let successor = successor.checkout(sale.bank.clone(), sale.shop.clone()).unwrap();
    sale.books().status = Some(Ok(Some(failed("ch_0", "declined"))));
    let fail = async {
        sale.store.client().force(LEASE, "expired").await.unwrap();
        assert_eq!(successor.pay(ORDER, "visa").await.unwrap().outcome, Failed);
    };
    pay_around(&sale, Box::pin(fail)).await.unwrap_err();
    assert_eq!(sale.pay("amex").await, Contradicted);
    sale.expect(&["visa"], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_approval_survives_the_takeover_of_its_transaction() {
    let sale = Sale::open().await;
    let mut blocker = PgConnection::connect_with(&sale.pool.connect_options())
        .await
        .unwrap();
    blocker
        .execute("BEGIN; SELECT FROM orders FOR UPDATE")
        .await
        .unwrap();
    let take_over = async {
        wait_until_blocked(&sale, "transactionid").await;
        sale.sql(&format!(
            "SELECT ledger.ledger_take_over('{LEASE}', fencing_token + 1) FROM ledger.payment_attempt"
        ))
        .await;
        blocker.close().await.unwrap();
    };
    tokio::join!(sale.checkout.pay(ORDER, "visa"), take_over)
        .0
        .unwrap_err();
    sale.expect(&["visa"], 0).await;
    sale.lag_and_fail([Fault::LostRequest]);
    assert_eq!(sale.pay("visa").await, Approved);
    sale.expect(&["visa"], 500).await;
}
