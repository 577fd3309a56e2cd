//! An audit or export waits for a server that works, and gives up on one that has gone silent.

use std::process::Command;
use std::time::Duration;

use tokio::sync::watch;

use super::hazard_tests::until_somebody_waits;
use super::tests::ledger;
use super::{PostgresConfig, PostgresStore};
use crate::ledger::Ledger;
use crate::store::{ArchiveTable, Store as _};
use crate::testing::server::{PostgresServer, connect, execute};

const PATIENCE: Duration = Duration::from_secs(2);
/// Turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(40);

#[tokio::test]
async fn an_export_fails_when_its_session_goes_silent() {
    let url = PostgresServer::shared().await.database().await;
    ledger(&url).await.close().await.unwrap();
    let config = PostgresConfig::builder(&url).patience(PATIENCE);
    let store = PostgresStore::open_with(config.build().unwrap()).await.unwrap();
    let mut snapshot = store.snapshot().await.unwrap();
    let sessions = "SELECT pid::text FROM pg_stat_activity \
        WHERE datname = current_database() AND state = 'idle in transaction' AND query LIKE '%pg_backend_pid%'";
    let [pid]: [String; 1] = execute(&url, sessions).await.unwrap().try_into().unwrap();
    let signal = |name| {
        assert!(
            Command::new("kill")
                .args([name, pid.as_str()])
                .status()
                .unwrap()
                .success()
        )
    };

    signal("-STOP");
    let page = tokio::time::timeout(DEADLINE, snapshot.archive(ArchiveTable::Fences, None)).await;
    signal("-CONT");
    let error = lease_core::error_chain(&page.unwrap().unwrap_err());
    assert!(error.contains("did not respond"), "{error}");
}

#[tokio::test]
async fn an_audit_outlasts_its_patience_while_the_server_works_on_it() {
    let url = PostgresServer::shared().await.database().await;
    ledger(&url).await.close().await.unwrap();
    // Each check of the audit's session is a transaction.
    let (count, mut transactions) = watch::channel(0);
    let config = PostgresConfig::builder(&url)
        .patience(PATIENCE)
        .on_stage(move |_| {
            count.send_modify(|count| *count += 1);
            Ok(())
        });
    let ledger = Ledger::open(PostgresStore::open_with(config.build().unwrap()).await.unwrap());
    let (holder, observer) = (connect(&url).await.unwrap(), connect(&url).await.unwrap());
    holder.batch_execute("BEGIN; LOCK claim_answer").await.unwrap();

    let (report, ()) = tokio::join!(ledger.audit(), async {
        until_somebody_waits(&observer).await;
        // Five tables are read, so one was checked at least three times.
        let enough = *transactions.borrow() + 11;
        let checked = transactions.wait_for(|count| *count >= enough);
        tokio::time::timeout(DEADLINE, checked).await.unwrap().unwrap();
        holder.batch_execute("COMMIT").await.unwrap();
    });
    assert!(report.unwrap().is_clean());
}
