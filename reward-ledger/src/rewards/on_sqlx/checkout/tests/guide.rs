//! Runs the payment of `docs/start/rust.md`.

use std::error::Error;

use sqlx::PgTransaction;

use super::Sale;
use crate::{Checkout, CheckoutAttempt, Gateway, GatewayReply, Orders, PaymentGroup, Rewards, SqlxLedger};

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

struct Packs(Rewards<SqlxLedger>);

impl Orders for Packs {
    async fn price(&self, tx: &mut PgTransaction<'_>, order: &str) -> Fallible<Option<(String, i64)>> {
        let open = sqlx::query_as("SELECT 'usd', cents FROM pack WHERE id = $1 AND NOT paid");
        Ok(open.bind(order).fetch_optional(&mut **tx).await?)
    }

    async fn record(&self, tx: &mut PgTransaction<'_>, attempt: &CheckoutAttempt) -> Fallible<()> {
        let buyer = sqlx::query_scalar("SELECT player FROM pack WHERE id = $1");
        let player: i64 = buyer.bind(&attempt.order).fetch_one(&mut **tx).await?;
        let charge = attempt.reference.as_ref().ok_or("no reference")?;
        let event = format!("pack:{}", attempt.id);
        let grant = self.0.join(tx).grant(player, event, [("gold", 200)]);
        grant.source_key(charge).await?;
        let pay = sqlx::query("UPDATE pack SET paid = true WHERE id = $1");
        pay.bind(&attempt.order).execute(&mut **tx).await?;
        Ok(())
    }
}

/// Approves every card. Replace the two calls with requests to your gateway.
struct Demo;

impl Gateway for Demo {
    fn name(&self) -> &str {
        "demo"
    }

    fn key_lifetime(&self) -> std::time::Duration {
        std::time::Duration::from_hours(24)
    }

    async fn charge(&self, attempt: &CheckoutAttempt) -> Fallible<GatewayReply> {
        let (reference, amount) = (format!("ch_{}", attempt.id), attempt.amount);
        Ok(GatewayReply::Approved { reference, amount })
    }

    async fn status(&self, _: &CheckoutAttempt) -> Fallible<Option<GatewayReply>> {
        Ok(None)
    }
}

async fn buy(checkout: &Checkout, order: &str, card: &str) -> Fallible<String> {
    let result = checkout.pay(order, card).await?;
    Ok(match result.group() {
        PaymentGroup::Paid => "Thank you".into(),
        PaymentGroup::NotPaid => result.reason().unwrap_or("Not for sale").into(),
        PaymentGroup::Wait => result.action.unwrap_or("Try again later".into()),
        PaymentGroup::NeedsOperator => "We are checking your payment".into(),
    })
}

/// As axum requires of a handler.
fn sendable<F: Send>(future: F) -> F {
    future
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guides_shop_sells_a_pack_once() -> Fallible<()> {
    let sale = Sale::open().await;
    sale.sql("CREATE TABLE pack (id text, player bigint, cents bigint, paid boolean)")
        .await;
    sale.sql("INSERT INTO pack VALUES ('ORD 1001', 42, 499, false)")
        .await;
    let rewards = &sale.shop.rewards;
    let checkout = rewards.checkout(Demo, Packs(rewards.clone()))?;
    for (order, page) in [
        ("ORD 1001", "Thank you"),
        ("ORD 1001", "Thank you"),
        ("8", "Not for sale"),
    ] {
        assert_eq!(sendable(buy(&checkout, order, "visa")).await?, page);
    }
    assert!(
        sendable(checkout.finish_abandoned(std::time::Duration::ZERO))
            .await?
            .is_empty()
    );
    assert_eq!(rewards.balance(42, "gold").await?, 200);
    Ok(())
}
