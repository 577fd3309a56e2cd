//! Servers that are read-only or frozen, such as a former primary.

use std::time::Duration;

use test_servers::clock::eventually;

use super::{database, failing, gold, is_sound, ledger};
use crate::core::ReversalOutcome;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::postgres::connection::Role::{Any, ReadWrite};
use crate::store::postgres::transaction_error::TransactionError;
use crate::store::postgres::{PostgresConfig, PostgresStage, PostgresStore};
use crate::testing::server::{PostgresPair, PostgresServer, connect};
use crate::types::Reason;
use crate::{Health, Rewards};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn of_several_hosts_the_one_that_takes_writes_is_used() {
    let url = PostgresServer::shared().await.database().await;
    let (_, name) = url.rsplit_once("dbname=").unwrap();
    let standby = PostgresServer::start(&[]).await.unwrap();
    let admin = connect(&standby.url("postgres")).await.unwrap();
    let make = format!("CREATE DATABASE {name}");
    admin.batch_execute(&make).await.unwrap();
    let freeze = format!("ALTER DATABASE {name} SET default_transaction_read_only = on");
    admin.batch_execute(&freeze).await.unwrap();

    let first = format!("host={},", standby.socket_dir().display());
    let both = url.replacen("host=", &first, 1);
    let ledger = Ledger::open(PostgresStore::for_test(both).await.unwrap());
    let claim = gold(1, 42, "week-34").build().unwrap();
    assert!(ledger.claim(claim).await.unwrap().is_accepted());
    is_sound(&ledger).await;
    let there = connect(&url).await.unwrap();
    let claims = there.query("SELECT FROM reward_claim", &[]).await;
    assert_eq!(claims.unwrap().len(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_write_that_a_standby_refuses_is_tried_over_a_new_connection() {
    let url = PostgresServer::shared().await.database().await;
    let session = connect(&url).await.unwrap();
    let freeze = "SET default_transaction_read_only = on";
    session.batch_execute(freeze).await.unwrap();
    let refused = session.batch_execute("CREATE TABLE later ()").await;
    let error = TransactionError::of("write", refused.unwrap_err());
    assert!(matches!(error, TransactionError::Lost(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_reversal_whose_connection_is_lost_around_its_commit_is_reported_as_made_once() {
    for stage in [PostgresStage::BeforeCommit, PostgresStage::AfterCommit] {
        let url = database().await;
        let granted = ledger(&url).await.claim(gold(1, 42, "a").build().unwrap()).await;
        assert!(granted.unwrap().is_accepted());
        let config = PostgresConfig::builder(&url).on_stage(failing(stage, 1));
        let ledger = Ledger::open(PostgresStore::open_with(config.build().unwrap()).await.unwrap());
        let (event, reason) = (RewardEventId::parse("a").unwrap(), Reason::new("refund").unwrap());
        let told = ledger.reverse(42, &event, reason).await.unwrap();
        assert!(matches!(told, ReversalOutcome::Reversed(_)), "{stage}: {told:?}");
        is_sound(&ledger).await;
    }
}

async fn wait_until_stalled(ledger: &Ledger) {
    while !matches!(ledger.health(), Health::Stalled) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_first_calls_of_an_idle_ledger_leave_a_frozen_primary() {
    let mut pair = PostgresPair::start().await.unwrap();
    let [primary, standby] = pair.ports();
    let url =
        format!("postgres://postgres@127.0.0.1:{primary},127.0.0.1:{standby}/postgres?connect_timeout=2");
    let open = || async {
        match PostgresStore::for_test(&url).await {
            // A stall of the host can exceed the connection timeout.
            Err(error) if error.is_retryable() => None,
            store => Some(store.unwrap()),
        }
    };
    let ledger = Ledger::open(Box::pin(eventually("the store opens", open)).await);
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    rewards.grant(42, "pack", [("gold", 500)]).await.unwrap();
    rewards.balance(42, "gold").await.unwrap();

    pair.freeze().await.unwrap();
    let (promoted, ()) = tokio::join!(pair.promote(), wait_until_stalled(&ledger));
    promoted.unwrap();
    let (granted, read, voided) = tokio::join!(
        rewards.grant(42, "quest", [("gold", 7)]).into_future(),
        rewards.balance(7, "gold"),
        rewards.void_event(42, "pack", "refunded"),
    );
    granted.and(read).and(voided).unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 7);
}

#[test]
fn a_url_may_ask_for_any_host() {
    for (url, wanted) in [
        ("postgres://a,b/rewards", ReadWrite),
        ("postgres://a,b/rewards?target_session_attrs=any", Any),
        ("host=a,b target_session_attrs = any", Any),
    ] {
        let config = PostgresConfig::builder(url).build().unwrap();
        assert_eq!(config.servers.roles, [wanted], "{url}");
    }
}
