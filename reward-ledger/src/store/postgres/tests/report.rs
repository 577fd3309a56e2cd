//! A report's turn, and the index that it needs.

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::hazard::until_somebody_waits;
use super::{database, ledger};
use crate::store::Sums;
use crate::testing::server::{connect, execute};
use crate::types::Period;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_abandoned_report_keeps_its_turn_until_its_query_ends() {
    let url = database().await;
    let (ledger, session) = (ledger(&url).await, connect(&url).await.unwrap());
    session
        .batch_execute("BEGIN; LOCK reward_reversal")
        .await
        .unwrap();
    let turns = Arc::new(Semaphore::new(1));
    let turn = Arc::clone(&turns).try_acquire_owned().ok();
    tokio::select! {
        ended = ledger.store().sum(Sums::new(vec![Period::ALL.from], Period::ALL, None, turn)) => panic!("{ended:?}"),
        () = until_somebody_waits(&session) => {}
    }
    // Meanwhile, an aborted task would be dropped.
    until_somebody_waits(&session).await;
    assert_eq!(turns.available_permits(), 0);
    session.batch_execute("COMMIT").await.unwrap();
    drop(turns.acquire().await.unwrap());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_migration_keeps_an_index_that_was_created_before_it_unless_that_is_invalid() {
    let url = database().await;
    let _installed = ledger(&url).await;
    let migration = include_str!("../../../../migrations/0026_reversal_time.sql");
    let index = "indexrelid = 'reward_reversal_time'::regclass";
    let valid = format!("SELECT indexrelid FROM pg_index WHERE {index} AND indisvalid");
    let before = execute(&url, &valid).await.unwrap();
    execute(&url, migration).await.unwrap();
    assert_eq!(execute(&url, &valid).await.unwrap(), before);

    let fail = format!("UPDATE pg_index SET indisvalid = false WHERE {index}");
    execute(&url, &fail).await.unwrap();
    execute(&url, migration).await.unwrap();
    assert_eq!(execute(&url, &valid).await.unwrap().len(), 1);
}
