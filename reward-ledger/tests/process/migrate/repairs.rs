//! Ledgers that `migrate` repairs: those with several owners, and schema-only copies.

use reward_ledger::testing::server::{PostgresServer, execute};
use test_servers::sweep::sample;

use super::options::{DUMP_0_2_0, DUMP_0_3_0, DUMP_0_5_0, assert_problem, sql_claim};
use crate::done;
use crate::postgres::restores::shell;
use crate::postgres::{claim, empty_database, fails, run, sql};
use crate::sql_files::{installer, read_dump};

/// An application's objects, with names like the ledger's.
const APPLICATION: &str = "CREATE TABLE reward_catalog (); \
     CREATE FUNCTION ledger_claim(coupon text) RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1'";
const GRANT: &str = r#"SELECT delivery FROM ledger_grant(1, 'gift', '{"gold": 5}', unfenced => true)"#;
const OF_SUPERUSER: &str = "SELECT name FROM ( \
       SELECT oid::regprocedure::text, pronamespace, proowner FROM pg_proc \
       UNION SELECT relname::text, relnamespace, relowner FROM pg_class \
       UNION SELECT typname::text, typnamespace, typowner FROM pg_type WHERE typelem = 0 \
     ) o (name, namespace, owner) WHERE namespace = 'public'::regnamespace AND owner = 'postgres'::regrole ORDER BY 1";

/// Loads a dump as an ordinary role, beside the superuser's [`APPLICATION`]. Returns the URIs of both roles.
async fn owned_ledger(server: &PostgresServer, dump: &str) -> (String, String) {
    let name = empty_database(server).await;
    let (owner, admin) = (server.uri(&name, &name), server.uri("postgres", &name));
    let role = format!("CREATE ROLE {name} LOGIN; GRANT CREATE ON SCHEMA public TO {name}");
    sql(&admin, &role).await;
    sql(&owner, &read_dump(dump)).await;
    sql(&admin, APPLICATION).await;
    (owner, admin)
}

async fn assert_one_owner(owner: &str) {
    assert_eq!(
        sql(owner, OF_SUPERUSER).await,
        ["ledger_claim(text)", "reward_catalog"]
    );
    done(&run(owner, "migrate --check"), "up to date");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_by_a_superuser_gives_new_objects_to_the_owner() {
    let server = PostgresServer::shared().await;
    for dump in sample(1, ["0.1.0/postgres", DUMP_0_2_0]) {
        let (owner, admin) = owned_ledger(server, dump).await;
        done(&run(&admin, "migrate"), "up to date");
        assert_one_owner(&owner).await;
        assert_eq!(sql(&owner, &sql_claim(102)).await, ["applied"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn objects_of_another_role_are_reported_until_a_superuser_migrates() {
    let server = PostgresServer::shared().await;
    let (owner, admin) = owned_ledger(server, DUMP_0_3_0).await;
    let damage =
        "ALTER FUNCTION ledger_mark_credited OWNER TO postgres; ALTER DOMAIN ledger_number OWNER TO postgres";
    for is_up_to_date in [false, true] {
        sql(&admin, damage).await;
        assert_problem(&owner, "postgres owns 2 of the ledger's objects");
        fails(run(&owner, "migrate"), &["as a superuser"]);
        let at_startup = execute(&owner, &installer()).await;
        assert_eq!(at_startup.is_ok(), is_up_to_date, "{at_startup:?}");
        done(&run(&admin, "migrate"), "up to date");
        assert_one_owner(&owner).await;
    }
}

/// Runs `script`, copies its ledger with these options of `pg_dump`, and returns the copy's URI.
async fn copy(server: &PostgresServer, script: &str, options: &str) -> String {
    let (original, copy) = (empty_database(server).await, empty_database(server).await);
    sql(&server.url(&original), script).await;
    let uri = server.uri("postgres", &copy);
    let script =
        format!(r#"pg_dump {options} "$REWARD_LEDGER_STORE" | psql -X1 -v ON_ERROR_STOP=1 -f - '{uri}'"#);
    shell(server, &original, &std::env::temp_dir(), &script).await;
    uri
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_schema_only_copy_of_any_release_becomes_an_empty_ledger() {
    let server = PostgresServer::shared().await;
    let dumps = [
        DUMP_0_5_0,
        DUMP_0_3_0,
        DUMP_0_2_0,
        "migration-5/postgres",
        "0.1.0/postgres",
    ];
    let releases = dumps.map(|dump| (dump, read_dump(dump)));
    let install = format!(
        "SET reward.schema = public; {} SELECT ledger_use_outbox()",
        installer()
    );
    let current = ("current", install);
    for (source, script) in sample(1, [current].into_iter().chain(releases)) {
        let store = copy(server, &script, "--schema-only").await;
        assert_problem(&store, "--schema-only");
        fails(run(&store, &claim(1)), &["reward-ledger migrate"]);
        done(&run(&store, "migrate"), "up to date");
        done(&run(&store, "migrate --check"), "up to date");
        // That release's wallet function is still registered.
        let (call, expected) = match source {
            DUMP_0_5_0 => (GRANT.to_owned(), "wallet"),
            _ => (sql_claim(1), "applied"),
        };
        assert_eq!(sql(&store, &call).await, [expected]);
        let audit = run(&store, "audit");
        done(&audit, "no violation");
        assert!(!audit.stderr.contains("restored"), "{source}: {audit:#?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_names_the_call_that_extends_a_guard() {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &empty_database(server).await);
    sql(&store, &read_dump(DUMP_0_5_0)).await;
    let generated_id = "SELECT ledger_guard_balance('wallet', 'balance', false);
        ALTER TABLE wallet DROP CONSTRAINT wallet_pkey, ADD id serial PRIMARY KEY, ADD UNIQUE (player, item);
        SELECT ledger_guard_balance('wallet', 'balance')";
    sql(&store, generated_id).await;
    let upgrade = run(&store, "migrate");
    done(&upgrade, "up to date");
    assert!(upgrade.stderr.contains("'balance', owner =>"), "{upgrade:#?}");
    sql(
        &store,
        "SELECT ledger_guard_balance('wallet', 'balance', owner => '{player, item}')",
    )
    .await;
    let moved = execute(&store, "UPDATE wallet SET player = '48' WHERE player = '47'").await;
    assert!(
        format!("{moved:?}").contains("only the ledger may write"),
        "{moved:?}"
    );
    assert_eq!(
        sql(&store, "SELECT balance FROM wallet WHERE player = '47'").await,
        ["70"]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_partly_restored_ledger_is_not_taken_for_an_empty_one() {
    let server = PostgresServer::shared().await;
    for options in ["--exclude-table-data=reward_migration", "--section=pre-data"] {
        let store = copy(server, &read_dump(DUMP_0_3_0), options).await;
        fails(run(&store, "migrate"), &["partly restored"]);
        assert_eq!(sql(&store, "SELECT count(*) FROM reward_migration").await, ["0"]);
    }
}
