//! An audit or export waits for a server that works, and gives up on one that has gone silent.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::hazard::until_somebody_waits;
use super::{SHORT_PATIENCE, database};
use crate::ledger::Ledger;
use crate::store::postgres::pool::Tries;
use crate::store::postgres::scan::{Check, Scan, silence};
use crate::store::postgres::transaction_error::describe;
use crate::store::postgres::{PostgresConfig, PostgresStore};
use crate::store::{ArchiveTable, Store as _};
use crate::testing::server::{PgBouncer, PostgresServer, connect, execute};

/// Turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(40);

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_export_fails_when_its_session_goes_silent() {
    let url = database().await;
    let config = PostgresConfig::builder(&url).patience(SHORT_PATIENCE);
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
#[ignore = "needs PostgreSQL"]
async fn an_audit_outlasts_its_patience_while_the_server_works_on_it() {
    let url = database().await;
    // Each check of the audit's session is a transaction.
    let (count, mut transactions) = watch::channel(0);
    let config = PostgresConfig::builder(&url)
        .patience(SHORT_PATIENCE)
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

/// A store without idle connections for reads, and a scan that waits for its client.
async fn idle_scan(url: String) -> (PostgresStore, Scan) {
    let config = PostgresConfig::builder(url).patience(SHORT_PATIENCE);
    let store = PostgresStore::open_with(config.build().unwrap()).await.unwrap();
    let scan = Scan::begin(Arc::clone(&store.reads)).await.unwrap();
    (store, scan)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_check_that_gets_no_connection_to_a_live_server_is_inconclusive() {
    let server = PostgresServer::shared().await;
    let role = server.restricted_database().await;
    let url = server.url(&role);
    let (store, scan) = idle_scan(server.uri(&role, &role)).await;
    let alter = async |change: &str| {
        execute(&url, &format!("ALTER ROLE {role} {change}"))
            .await
            .unwrap()
    };

    let mut checks = Vec::new();
    for change in ["CONNECTION LIMIT 1", "CONNECTION LIMIT -1 NOLOGIN"] {
        alter(change).await;
        checks.push(scan.session.check().await);
    }
    alter("LOGIN").await;
    let mut taken = Vec::new();
    for _ in 0..crate::store::postgres::POOL_SIZE {
        taken.push(
            store
                .reads
                .take(&mut Tries::start(&store.reads.config))
                .await
                .unwrap(),
        );
    }
    checks.push(scan.session.check().await);
    assert_eq!(checks, vec![Check::Inconclusive; 3]);

    drop(taken);
    let idle = Check::Failed("the session is idle or gone".to_owned());
    assert_eq!(scan.session.check().await, idle);
}

#[tokio::test(start_paused = true)]
async fn only_two_failed_checks_without_a_success_between_them_end_the_wait() {
    let failed = |cause: &str| Check::Failed(cause.to_owned());
    let mut checks = [
        Check::Inconclusive,
        Check::Inconclusive,
        failed("first"),
        Check::Working,
        failed("second"),
        Check::Inconclusive,
        failed("third"),
    ]
    .into_iter();
    let error = silence(SHORT_PATIENCE, || std::future::ready(checks.next().unwrap())).await;
    let error = describe(error.failure());
    assert!(
        error.ends_with("did not respond in time; last check: third"),
        "{error}"
    );
}

mod pgbouncer {
    use super::*;

    #[tokio::test]
    #[ignore = "needs PostgreSQL and PgBouncer"]
    async fn a_check_is_inconclusive_while_a_pooler_is_full_and_fails_when_it_is_gone() {
        let server = PostgresServer::shared().await;
        let Some(pooler) = PgBouncer::start_without_prepared_statements(server).await else {
            return;
        };
        let url = database().await;
        let pooled = pooler.uri("postgres", url.rsplit_once('=').unwrap().1);
        let (_store, scan) = idle_scan(pooled.clone()).await;
        // With the scan, they take all three server connections.
        let holders = [connect(&pooled).await.unwrap(), connect(&pooled).await.unwrap()];
        for holder in &holders {
            holder.batch_execute("BEGIN").await.unwrap();
        }
        assert_eq!(scan.session.check().await, Check::Inconclusive);

        drop(pooler);
        let check = scan.session.check().await;
        assert!(
            matches!(&check, Check::Failed(cause) if cause.contains("port 6432")),
            "{check:?}"
        );
    }
}
