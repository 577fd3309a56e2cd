//! PgBouncer in transaction mode.

use reward_ledger::testing::server::{PgBouncer, PostgresServer};

use super::{ADVISORY_LOCKS, Service, run, sql};
use crate::done;

const ADVICE: &str = "use PgBouncer 1.21 or later";
/// Occupies a server connection until all three are occupied, then lists the settings that clients left in it.
/// PgBouncer itself sets the excluded ones for each client.
const SESSION_STATE: &str = "DO $$ BEGIN PERFORM nextval('barrier'); \
       WHILE (SELECT last_value FROM barrier) < 3 LOOP PERFORM pg_sleep(0.01); END LOOP; END $$; \
     SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding')";

/// Runs a service through the pooler, checks that it leaves no session state, and returns its log.
async fn serve_through(server: &PostgresServer, pooler: &PgBouncer) -> String {
    let name = server.restricted_database().await;
    let (owner, app) = (server.url(&name), pooler.uri(&name, &name));
    let service = Service::start(&app, "");
    service.grants_all(1..25);
    service.accepts_other_writes(1);
    service.wait_for_health(200).await;
    done(&run(&app, "audit"), "24 claims");
    done(&run(&app, "export"), "s34:player-24:rank-3");
    assert_eq!(sql(&owner, ADVISORY_LOCKS).await, ["0"]);
    let log = service.http.stop_and_read_log();

    sql(&owner, "CREATE SEQUENCE barrier; GRANT ALL ON barrier TO PUBLIC").await;
    let state = || sql(&app, SESSION_STATE);
    let leaked: [_; 3] = tokio::join!(state(), state(), state()).into();
    assert!(leaked.iter().all(Vec::is_empty), "{leaked:?}");
    log
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_current_pgbouncer_works_and_keeps_no_session_state() {
    let server = PostgresServer::shared().await;
    let Some(pooler) = PgBouncer::start(server).await else {
        return;
    };
    let log = serve_through(server, &pooler).await;
    assert!(!log.contains(ADVICE), "{log}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_pgbouncer_without_prepared_statements_works_with_a_warning() {
    let server = PostgresServer::shared().await;
    let Some(pooler) = PgBouncer::start_without_prepared_statements(server).await else {
        return;
    };
    let log = serve_through(server, &pooler).await;
    assert!(log.contains(ADVICE), "{log}");
}
