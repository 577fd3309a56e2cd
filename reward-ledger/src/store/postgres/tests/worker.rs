//! The workers' role, which has only the privileges that the manual gives it. The tests make their calls as this role.

use tokio_postgres::Client;

use super::application::opened;
use super::job::expect;

/// The application's tables are those that a test creates afterwards.
const CREATE: &str = "DO $$ DECLARE worker text := quote_ident(current_database() || '_worker'); BEGIN \
       EXECUTE 'CREATE ROLE ' || worker; \
       EXECUTE 'GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO ' || worker; \
       EXECUTE 'ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE ON TABLES TO ' || worker; \
       EXECUTE 'ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO ' || worker; \
       EXECUTE 'ALTER DEFAULT PRIVILEGES GRANT USAGE ON SCHEMAS TO ' || worker; END $$";
const ENTER: &str = "SELECT set_config('role', rolname, false) FROM pg_roles \
     WHERE rolname = current_database() || '_worker' AND current_setting('role') = 'none'";
/// Opts a session out, so that it can end the other sessions, which are a superuser's.
pub(super) const AS_SUPERUSER: &str = "SET ROLE postgres";
/// The beginnings of the names of the workers' functions that run with their caller's privileges.
const CALLS: [&str; 7] = [
    "ledger_call",
    "ledger_grant",
    "ledger_spend",
    "ledger_record_paid",
    "ledger_void",
    "ledger_refund",
    "ledger_try_",
];

/// Creates the role of a database that has a ledger.
pub(super) async fn create(owner: &Client) {
    owner.batch_execute(CREATE).await.unwrap();
}

/// Whether this is one statement, which calls a function of the workers.
pub(super) fn is_call(statements: &str) -> bool {
    !statements.contains(';') && CALLS.iter().any(|name| statements.contains(name))
}

/// Runs a statement as the workers' role, unless the session has chosen a role, or its database has none.
pub(super) async fn as_worker<T>(session: &Client, statement: impl Future<Output = T>) -> T {
    let has_entered = session
        .query_typed(ENTER, &[])
        .await
        .is_ok_and(|rows| !rows.is_empty());
    let result = statement.await;
    if has_entered {
        // This fails in an aborted transaction, whose rollback restores the role.
        let _reset = session.batch_execute("RESET ROLE").await;
    }
    result
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_tests_call_the_ledger_without_a_privilege_on_its_tables() {
    let (_, _ledger, session) = opened().await;
    let may_read = "SELECT has_table_privilege('reward_setting', 'SELECT')";
    let call = format!("{may_read} FROM ledger_void_event(7, 'pack', 'refund')");
    expect(&session, &[(&call, "f"), (may_read, "t")]).await;
}
