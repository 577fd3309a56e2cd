//! Results in a response or a log, and attempts in a gateway's tests.

use serde_json::json;

use super::{Bank, Fault, ORDER, PRICE, Sale, approved};
use crate::{CheckoutAttempt, Gateway as _};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_result_serializes_without_the_card_and_the_cause() {
    let sale = Sale::open().await;
    sale.books().faults.push_back(Fault::LostReply);
    let mut result = sale.checkout.pay(ORDER, "tok_secret").await.unwrap();
    assert!(result.cause.is_some() && !format!("{result:?}").contains("tok_secret"));
    let text = serde_json::to_value(&result).unwrap();
    let attempt = result.attempt.take().unwrap();
    let expected = json!({
        "group": "wait", "outcome": "unknown", "reason": null, "action": null, "blocked": false, "recorded": false,
        "attempt": {
            "attempt_id": attempt.id, "order_id": ORDER, "kind": null, "currency": "usd", "amount": PRICE,
            "gateway": "bank", "reference": null, "state": "unknown", "note": "", "age_ms": attempt.age.as_millis(),
        },
    });
    assert_eq!(text, expected);
    let read: CheckoutAttempt = serde_json::from_value(text["attempt"].clone()).unwrap();
    assert_eq!((read.amount, read.age, read.data), (PRICE, attempt.age, None));
}

#[tokio::test]
async fn a_gateway_is_tested_without_a_database() {
    let (name, books) = ("bank", std::sync::Arc::default());
    let mut attempt = CheckoutAttempt::new("attempt-1", ORDER, "usd", PRICE);
    attempt.data = Some("visa".to_owned());
    let reply = Bank { name, books }.charge(&attempt).await;
    assert_eq!(reply.unwrap(), approved("ch_0", PRICE));
}
