//! What an upgrade from 0.8.0 drops, and what it leaves working.

use reward_ledger::testing::server::{PostgresServer, execute};

use crate::done;
use crate::postgres::restores::shell;
use crate::postgres::transactions_page::blocks;
use crate::postgres::{empty_database, run, sql};
use crate::sql_files::read_dump;

const PAGE: &str = include_str!("../../../../docs/operate/upgrading.md");
const GUARD: &str = "SELECT ledger_guard_balance('wallet', 'balance')";
const MOVE: &str = "UPDATE wallet SET player = '49' WHERE player = '47'";

async fn release_0_8() -> String {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &empty_database(server).await);
    sql(&store, &read_dump("0.8.0/postgres")).await;
    store
}

async fn assert_fails(store: &str, statement: &str, text: &str) {
    let result = format!("{:?}", execute(store, statement).await);
    assert!(result.contains(text), "{statement}: {result}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_function_that_uses_a_deleted_name_is_found_and_then_writes_nothing() {
    let store = release_0_8().await;
    let application = r#"CREATE TABLE quest (player bigint);
        CREATE FUNCTION reward_quest() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO quest VALUES (7);
            PERFORM public."ledger_claim_items" ('lock:7', 7, 7, 'quest', '{"gold": 1}', credited => true);
        END $$;
        CREATE FUNCTION refund() RETURNS void LANGUAGE sql AS $$ SELECT LEDGER_VOID(44, 'credited', 'refund', true) $$;
        CREATE FUNCTION current() RETURNS void LANGUAGE sql AS $$ SELECT ledger_void_event(7, 'quest', 'refund') $$"#;
    sql(&store, application).await;
    let [find_callers] = blocks(PAGE, "Calls of deleted functions");
    assert_eq!(sql(&store, find_callers).await, ["refund()", "reward_quest()"]);
    done(&run(&store, "migrate"), "up to date");
    assert_eq!(sql(&store, find_callers).await, ["refund()", "reward_quest()"]);

    assert_fails(&store, "SELECT reward_quest()", "does not exist").await;
    assert_fails(&store, "SELECT refund()", "does not exist").await;
    assert_eq!(sql(&store, "SELECT count(*) FROM quest").await, ["0"]);
    assert_eq!(
        sql(&store, "SELECT status FROM ledger_get(44, 'credited')").await,
        ["granted"]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_guard_that_guesses_the_owner_works_until_its_columns_are_named() {
    let store = release_0_8().await;
    let generated_id = "SELECT ledger_guard_balance('wallet', 'balance', false);
        ALTER TABLE wallet DROP CONSTRAINT wallet_pkey, ADD id serial PRIMARY KEY, ADD UNIQUE (player, item), ADD code text UNIQUE";
    sql(&store, &format!("{generated_id}; {GUARD}")).await;
    let upgrade = run(&store, "migrate");
    assert!(upgrade.stderr.contains("guesses"), "{upgrade:#?}");
    let named = GUARD.replace(')', ", owner => '{player, item}')");
    for (call, changed) in [("SELECT 0", "0"), (GUARD, "1"), (GUARD, "0"), (&named, "1")] {
        assert_eq!(sql(&store, call).await, [changed], "{call}");
        assert_fails(&store, MOVE, "would move it").await;
        sql(&store, "UPDATE wallet SET code = random()").await;
    }
    assert!(!run(&store, "migrate --check").stderr.contains("guard"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_data_only_dump_is_restored_into_a_copy_of_the_schema() {
    let server = PostgresServer::shared().await;
    let store = crate::postgres_ledger().await;
    let entries = r#"SELECT ledger_keep_balances();
        SELECT ledger_grant(7, 'pack-' || n, '{"gold": 500}', 'lock:7', 7, source_key => 'pi_' || n) FROM generate_series(1, 2) n;
        SELECT ledger_void_source_key('pi_1', 'refund')"#;
    sql(&store, entries).await;
    let name = empty_database(server).await;
    let copy = server.uri("postgres", &name);
    for part in ["--schema-only", "--data-only"] {
        let script = format!("pg_dump {part} '{store}' | psql -X1 -v ON_ERROR_STOP=1 -f - '{copy}'");
        shell(server, &name, &std::env::temp_dir(), &script).await;
    }
    let history = "SELECT h::text FROM ledger_history h ORDER BY id";
    assert_eq!(sql(&copy, history).await, sql(&store, history).await);
    assert_eq!(
        sql(&copy, "SELECT balance FROM ledger_kept_balances(7)").await,
        ["500"]
    );
    done(&run(&copy, "audit"), "no violation");
}
