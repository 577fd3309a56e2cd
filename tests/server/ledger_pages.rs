//! Runs the Rust code of the pages in `docs/ledger`.

use reward_ledger::{RewardError, Rewards};

/// A block begins with the name of its language. The tests have assertions where a block has empty lines.
#[test]
fn every_call_of_a_ledger_page_is_tested() {
    let without_space = |code: &str| code.split_whitespace().collect::<String>();
    let tested = without_space(concat!(
        include_str!("ledger_pages.rs"),
        include_str!("../../reward-ledger/src/rewards/on_sqlx/tests/guide.rs"),
        include_str!("../../reward-ledger/src/rewards/on_sqlx/checkout/tests/guide.rs")
    ));
    for page in [
        include_str!("../../docs/ledger/rewards.md"),
        include_str!("../../docs/ledger/own-tables.md"),
        include_str!("../../docs/ledger/payments.md"),
    ] {
        assert!(page.contains("```rust\n"));
        for block in page.split("```rust\n").skip(1) {
            let (code, _) = block.split_once("```").unwrap();
            for part in code.trim_start_matches("// Rust\n").split("\n\n") {
                assert!(tested.contains(&without_space(part)), "{part}");
            }
        }
    }
}

#[tokio::test]
async fn the_rewards_sales_and_refunds_apply_once() -> Result<(), RewardError> {
    let (rewards, _store) = Rewards::for_test().await;
    rewards.grant(42, "gift", [("free", 30), ("paid", 500)]).await?;
    for _ in 0..2 {
        rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;

        let sale = rewards.spend(42, "shop:order-7", [("gold", 100)]);
        sale.items([("sword", 1)]).await?;

        let sale = rewards.spend_in_order(42, "shop:order-8", 100, ["free", "paid"]);
        let split = sale.await?.split;
        assert_eq!((split["free"], split["paid"]), (30, 70));

        let purchase = rewards.grant(42, "purchase:pi_1", [("gems", 1000)]);
        purchase.source_key("stripe:pi_1").await?;
        rewards.refund_part("stripe:pi_1", 300, 1000, "refunded").await?;

        let balances = rewards.balances(42).await?;
        let items = ["gold", "sword", "free", "paid", "gems"];
        assert_eq!(items.map(|item| balances[item]), [400, 1, 0, 430, 700]);
    }
    rewards.void_source("stripe:pi_1", "refunded").await?;
    assert_eq!(rewards.balance(42, "gems").await?, 0);
    Ok(())
}
