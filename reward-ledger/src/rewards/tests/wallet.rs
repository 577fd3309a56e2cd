//! The schema that Rust selects on PostgreSQL, and the manual's wallet for the cases.

use super::Case;
use crate::testing::server::{PostgresServer, execute};
use crate::{Ledger, PostgresStore, Rewards};

pub(crate) async fn register_wallet(url: &str) {
    let page = include_str!("../../../../docs/ledger/own-tables.md");
    let (_, rest) = page.split_once("-- wallet.sql\n").unwrap();
    execute(url, rest.split_once("```").unwrap().0).await.unwrap();
}

/// A balance of player 42.
pub(crate) async fn balance(url: &str, item: &str) -> i64 {
    let query = format!("SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = 42 AND item = '{item}'");
    execute(url, &query).await.unwrap()[0].parse().unwrap()
}

/// Checks the final balances, and empties the database for the next case.
pub(crate) async fn check_and_clear(url: &str, case: &Case) {
    for (item, expected) in &case.balances {
        assert_eq!(balance(url, item).await, *expected, "{}", case.name);
    }
    let audit = "SELECT count(*) FROM ledger.ledger_audit_wallet('SELECT player, item, balance FROM wallet')";
    assert_eq!(execute(url, audit).await.unwrap(), ["0"]);
    let clear = "SELECT ledger.ledger_clear_for_test(current_database()); TRUNCATE wallet";
    execute(url, clear).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_existing_ledger_in_public_gets_no_second_one() {
    let url = PostgresServer::shared().await.database_with_public_ledger().await;
    let earlier = Rewards::unfenced(Ledger::open(PostgresStore::open(&url).await.unwrap()));
    earlier.grant(42, "pack", [("gold", 500)]).await.unwrap();
    let rewards = Rewards::unfenced(Ledger::on_postgres(&url).await.unwrap());
    assert!(rewards.get(42, "pack").await.unwrap().is_some());
}
