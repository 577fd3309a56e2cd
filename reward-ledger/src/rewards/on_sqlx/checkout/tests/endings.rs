//! How attempts end: by replies, webhooks and sweeps.

use std::time::Duration;

use super::{DAY, Fault, Keyless, LAG, ORDER, PRICE, Sale, approved, failed, refused};
use crate::CheckoutOutcome::{
    Approved, Closed, Contradicted, Expired, Failed, Foreign, Mismatched, Missing, Pending, Skipped, Unknown,
    Unrecorded,
};
use crate::{ConflictSubject, GatewayReply, PaymentGroup, RewardError, Rewards};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_purchase_is_granted_once_and_refunded_even_if_its_order_is_reopened() {
    let sale = Sale::open().await;
    sale.books().faults.push_back(Fault::Refusal);
    for (card, reason) in [("visa", "rate_limit"), ("declined", "no funds")] {
        let result = sale.checkout.pay(ORDER, card).await.unwrap();
        assert_eq!(
            (result.group(), result.reason()),
            (PaymentGroup::NotPaid, Some(reason))
        );
    }
    assert_eq!(
        sale.checkout.pay("no such order", "visa").await.unwrap().outcome,
        Skipped
    );
    let pay = |spelling| sale.checkout.pay(spelling, "visa");
    let results = tokio::try_join!(pay(ORDER), pay("ORDER 7"), pay(" Order 7 ")).unwrap();
    let results = <[_; 3]>::from(results);
    assert!(
        results.iter().all(|result| result.outcome == Approved),
        "{results:?}"
    );
    assert_eq!(results.iter().filter(|result| result.recorded).count(), 1);
    assert_eq!(sale.notify().await, Approved);
    sale.expect(&["visa"], 500).await;

    sale.shop.rewards.void_source("ch_1", "refunded").await.unwrap();
    sale.sql("UPDATE orders SET paid = false").await;
    assert_eq!(sale.pay("visa").await, Foreign);
    sale.expect(&["visa"], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_challenge_stays_pending_while_look_ups_fail_and_is_then_approved() {
    let sale = Sale::open().await;
    assert_eq!(sale.pay("challenge").await, Pending);
    for status in [Err("timed out"), Ok(Some(refused()))] {
        sale.books().status = Some(status);
        let result = sale.checkout.pay(ORDER, "challenge").await.unwrap();
        assert_eq!((result.outcome, result.cause.is_some()), (Pending, true));
        assert_eq!(result.attempt.unwrap().reference.as_deref(), Some("ch_0"));
        assert!(
            sale.checkout
                .notify(ORDER, None, None)
                .await
                .unwrap_err()
                .is_retryable()
        );
    }
    sale.books().status = None;
    sale.books().charges[0].2 = approved("ch_0", PRICE);
    assert_eq!(sale.notify().await, Approved);
    sale.expect(&["challenge"], 500).await;

    sale.books().charges[0].2 = failed("ch_0", "withdrawn");
    assert_eq!(sale.notify().await, Contradicted);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn after_a_lost_reply_neither_an_expired_key_nor_another_gateway_charges() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostReply]);
    assert_eq!(sale.pay("visa").await, Unknown);
    let other = sale.other_checkout(|bank, _| bank.name = "other");
    assert_eq!(other.pay(ORDER, "visa").await.unwrap().outcome, Foreign);
    sale.pass(DAY).await;
    sale.books().status = Some(Err("timed out"));
    assert_eq!(sale.pay("visa").await, Expired);
    assert!(sale.attempts().await[0].age >= DAY);
    sale.expect(&["visa"], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_sweep_resends_only_a_recent_request_and_cancels_an_old_challenge() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostRequest]);
    sale.pay("visa").await;
    assert!(sale.checkout.finish_abandoned(LAG).await.unwrap().is_empty());
    sale.pass(Duration::from_secs(15 * 60)).await;
    assert_eq!(sale.sweep().await, [Unknown]);
    sale.pass(LAG).await;
    assert_eq!(sale.sweep().await, [Failed]);

    sale.pay("challenge").await;
    assert_eq!(sale.sweep().await, [Pending]);
    sale.pass(DAY).await;
    assert_eq!(sale.sweep().await, [Failed]);

    sale.lag_and_fail([Fault::LostRequest]);
    sale.pay("amex").await;
    sale.pass(Duration::from_secs(10 * 60)).await;
    assert_eq!(sale.sweep().await, [Approved]);
    sale.expect(&["amex"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_charge_of_a_changed_or_cancelled_order_is_not_recorded() {
    let sale = Sale::open().await;
    sale.pay("debit").await;
    sale.sql("UPDATE orders SET amount = 999").await;
    let conflict = sale.checkout.pay(ORDER, "debit").await;
    assert!(
        matches!(
            conflict,
            Err(RewardError::Conflict {
                subject: ConflictSubject::Attempt,
                ..
            })
        ),
        "{conflict:?}"
    );
    sale.sql("DELETE FROM orders").await;
    sale.books().charges[0].2 = approved("ch_0", PRICE);
    assert_eq!(
        (sale.notify().await, sale.sweep().await),
        (Unrecorded, vec![Unrecorded])
    );
    sale.expect(&["debit"], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_webhook_can_show_a_second_charge_or_a_missing_attempt() {
    let sale = Sale::open().await;
    sale.pay("visa").await;
    let notify = async |id: &str| sale.checkout.notify(ORDER, Some(id), Some("ch_9")).await.unwrap();
    assert_eq!(notify("erased").await.outcome, Missing);
    let id = sale.attempts().await.remove(0).id;
    for (found, outcome) in [
        (failed("ch_9", ""), Approved),
        (approved("ch_9", PRICE), Contradicted),
    ] {
        sale.books().status = Some(Ok(Some(found)));
        assert_eq!(notify(&id).await.outcome, outcome);
    }
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_kind_has_its_own_orders_and_a_webhooks_amount_is_checked() {
    let sale = Sale::open().await;
    let top_ups = sale.other_checkout(|_, shop| shop.kind = Some("topup"));
    assert_eq!(
        top_ups.order_lease("ORDER 7").await.unwrap(),
        "lock:order-topup:order 7"
    );
    let attempt = top_ups.pay(ORDER, "debit").await.unwrap().attempt.unwrap();
    assert_eq!((attempt.order.as_str(), attempt.state), (ORDER, Pending));
    assert_eq!(
        (sale.pay("visa").await, sale.sweep().await),
        (Approved, vec![Foreign])
    );
    let result = top_ups
        .notify_result(ORDER, &attempt.id, &approved("ch_0", 199))
        .await
        .unwrap();
    assert_eq!((result.outcome, result.recorded), (Mismatched, false));
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn invalid_calls_never_reach_the_gateway() {
    let sale = Sale::open().await;
    let unfenced = Rewards::unfenced(sale.shop.rewards.ledger().clone());
    let mut misnamed = sale.bank.clone();
    misnamed.name = "Bank!";
    let unknown = GatewayReply::Unknown { reference: None };
    for result in [
        unfenced.checkout(sale.bank.clone(), sale.shop.clone()).map(drop),
        sale.shop.rewards.checkout(misnamed, sale.shop.clone()).map(drop),
        sale.checkout.pay("order-None", "visa").await.map(drop),
        sale.checkout.pay(ORDER, "vi\0sa").await.map(drop),
        sale.checkout.pay(ORDER, &"x".repeat(1_025)).await.map(drop),
        sale.checkout.notify_result("", "a", &unknown).await.map(drop),
        sale.checkout
            .notify_result(ORDER, "a", &refused())
            .await
            .map(drop),
    ] {
        assert!(matches!(result, Err(RewardError::Invalid { .. })), "{result:?}");
    }
    assert!(sale.books().charges.is_empty());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_webhooks_other_reference_is_looked_up_for_a_declined_or_challenged_attempt() {
    for (card, before, after, gold) in [
        ("declined", Failed, Contradicted, 0),
        ("challenge", Pending, Approved, 500),
    ] {
        let sale = Sale::open().await;
        let id = sale.checkout.pay(ORDER, card).await.unwrap().attempt.unwrap().id;
        sale.books()
            .charges
            .push(("late".to_owned(), "amex".to_owned(), failed("ch_1", "")));
        for (late, state) in [(failed("ch_1", ""), before), (approved("ch_1", PRICE), after)] {
            sale.books().charges[1].2 = late;
            drop(
                sale.checkout
                    .notify(ORDER, Some(&id), Some("ch_1"))
                    .await
                    .unwrap(),
            );
            assert_eq!(sale.attempts().await[0].state, state);
        }
        sale.expect(&["amex"], gold).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_judged_attempt_is_recorded_only_once_its_reference_is_known() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostReply]);
    sale.pay("visa").await;
    let judge = "UPDATE ledger.payment_attempt SET status = 'approved', found_by_token = NULL, found_by_reason = 'paid'";
    sale.sql(judge).await;
    for (status, outcome) in [
        (Some(Err("timed out")), Unrecorded),
        (Some(Ok(None)), Unrecorded),
        (None, Approved),
    ] {
        sale.books().status = status;
        assert_eq!(sale.sweep().await, [outcome]);
    }
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_charge_that_is_refunded_after_a_lost_reply_is_closed() {
    let sale = Sale::open().await;
    sale.books().faults.push_back(Fault::LostReply);
    sale.pay("visa").await;
    sale.shop.rewards.void_source("ch_0", "refunded").await.unwrap();
    assert_eq!((sale.notify().await, sale.pay("visa").await), (Closed, Closed));
    sale.expect(&["visa"], 0).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_replayed_decline_and_a_failed_challenge_end_with_their_reasons() {
    let sale = Sale::open().await;
    sale.lag_and_fail([Fault::LostReply]);
    assert_eq!(sale.pay("declined").await, Unknown);
    let replayed = sale.checkout.pay(ORDER, "declined").await.unwrap();
    assert_eq!(replayed.reason(), Some("no funds"));

    sale.books().status = None;
    assert_eq!(sale.pay("challenge").await, Pending);
    sale.books().charges[1].2 = failed("ch_1", "not authenticated");
    let ended = sale.checkout.pay(ORDER, "challenge").await.unwrap();
    assert_eq!(ended.reason(), Some("not authenticated"));
    assert_eq!(sale.pay("challenge").await, Pending);
    sale.books().charges[2].2 = approved("ch_2", PRICE);
    assert_eq!(sale.notify().await, Approved);
    sale.expect(&["challenge"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_debit_that_never_ends_follows_newer_attempts_and_is_looked_up_once_a_day() {
    let sale = Sale::open().await;
    sale.pay("debit").await;
    sale.pass(DAY * 90).await;
    sale.sql("INSERT INTO orders VALUES ('newer')").await;
    sale.books().faults.push_back(Fault::LostRequest);
    drop(sale.checkout.pay("newer", "visa").await.unwrap());
    assert_eq!(sale.sweep().await, [Approved, Pending]);
    sale.pass(DAY - LAG).await;
    assert!(sale.sweep().await.is_empty());
    sale.pass(LAG).await;
    assert_eq!(sale.sweep().await, [Pending]);
    sale.expect(&["visa"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_gateway_that_cannot_cancel_keeps_its_challenge_from_another_card() {
    let sale = Sale::open().await;
    let keyless = sale
        .shop
        .rewards
        .checkout(Keyless(sale.bank.clone()), sale.shop.clone())
        .unwrap();
    drop(keyless.pay(ORDER, "challenge").await.unwrap());
    let other = keyless.pay(ORDER, "visa").await.unwrap();
    assert_eq!(
        (other.outcome, other.blocked(), other.action),
        (Pending, true, None)
    );
    assert!(
        other
            .cause
            .unwrap()
            .to_string()
            .contains("implement Gateway::cancel")
    );
    sale.expect(&[], 0).await;
}
