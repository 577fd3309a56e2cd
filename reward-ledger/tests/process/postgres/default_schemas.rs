//! The choice of a ledger when no schema is named. `tests/schema/entry-points` covers the clients and Flyway.

use reward_ledger::testing::server::execute;
use reward_ledger::{Ledger, PostgresStore};

use super::{
    ADVISORY_LOCKS, PostgresServer, claim, command, empty_database, fails, run, sql, wait_for_value,
};
use crate::done;
use crate::migrate::locks::Transaction;
use crate::sql_files::{installer, read};

const LEDGERS: &str = "SELECT schemaname FROM pg_tables WHERE tablename = 'reward_claim' ORDER BY 1";

fn client_installer() -> String {
    format!("SET reward.default_schema = ledger; {}", installer())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_program_creates_its_ledger_in_the_same_schema() {
    let server = PostgresServer::shared().await;
    let database = async || server.uri("postgres", &empty_database(server).await);
    for line in ["migrate", "PGOPTIONS=-csearch_path=public migrate"] {
        let store = database().await;
        done(&run(&store, line), "up to date");
        assert_eq!(sql(&store, LEDGERS).await, ["ledger"], "{line}");
    }
    for script in [installer(), client_installer()] {
        let store = database().await;
        sql(&store, &script).await;
        assert_eq!(sql(&store, LEDGERS).await, ["ledger"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_in_public_is_found_until_the_clients_have_another() {
    let store = crate::postgres_ledger().await;
    done(&run(&store, &claim(1)), "applied");
    done(&run(&store, "migrate"), "up to date");
    sql(&store, &installer()).await;
    assert_eq!(sql(&store, LEDGERS).await, ["public"]);

    done(&run(&store, "migrate --schema ledger"), "up to date");
    for line in [
        claim(1).as_str(),
        "audit",
        "migrate",
        "PGOPTIONS=-csearch_path=public audit",
    ] {
        fails(run(&store, line), &["public and ledger", "--schema"]);
    }
    let refusal = format!("{:?}", execute(&store, &installer()).await);
    assert!(refusal.contains("name the schema"), "{refusal}");
    done(&run(&store, &format!("{} --schema public", claim(1))), "replayed");
    let query = read("sql/find_ledger.sql");
    let as_client = format!("PREPARE find AS SELECT warning FROM ({query}) f; EXECUTE find (NULL, 'ledger')");
    assert!(sql(&store, &as_client).await[0].starts_with("using schema ledger, "));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_search_path_of_a_role_selects_its_own_ledger() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (admin, tenant) = (server.uri("postgres", &name), server.uri(&name, &name));
    let setup = format!(
        "CREATE ROLE {name} LOGIN; CREATE SCHEMA tenant AUTHORIZATION {name}; ALTER ROLE {name} SET search_path = tenant"
    );
    sql(&admin, &setup).await;
    done(&run(&tenant, "migrate --outbox"), "up to date");
    done(&run(&tenant, &claim(1)), "applied");
    done(&run(&admin, "migrate --schema ledger"), "up to date");
    done(&run(&tenant, &claim(1)), "replayed");
    done(&run(&admin, "PGOPTIONS=-csearch_path=tenant audit"), "1 claim");
    done(&run(&admin, "audit"), "0 claims");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_schema_of_a_role_selects_its_own_ledger() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (admin, tenant) = (server.uri("postgres", &name), server.uri(&name, &name));
    sql(
        &admin,
        &format!("CREATE ROLE {name} LOGIN; CREATE SCHEMA AUTHORIZATION {name}"),
    )
    .await;
    done(&run(&tenant, "migrate --outbox"), "up to date");
    done(&run(&tenant, &claim(1)), "applied");
    done(&run(&admin, "migrate --schema ledger"), "up to date");
    done(&run(&tenant, &claim(1)), "replayed");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_cannot_create_the_default_schema_must_name_one() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let setup = format!("CREATE ROLE {name} LOGIN; GRANT ALL ON SCHEMA public TO {name}");
    sql(&server.uri("postgres", &name), &setup).await;
    let store = server.uri(&name, &name);
    fails(run(&store, "migrate"), &["CREATE on the database", "--schema"]);
    done(&run(&store, "migrate --schema public"), "up to date");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_search_path_names_a_new_ledger_unless_it_is_public() {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &empty_database(server).await);
    sql(&store, &(client_installer() + "CREATE SCHEMA staging")).await;
    for path in ["public", "staging"] {
        done(
            &run(&store, &format!("PGOPTIONS=-csearch_path={path} migrate")),
            "up to date",
        );
    }
    assert_eq!(sql(&store, LEDGERS).await, ["ledger", "staging"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_client_adds_its_ledger_only_beside_those_that_were_named() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let store = server.uri("postgres", &name);
    sql(
        &store,
        &format!("CREATE ROLE {name} LOGIN; CREATE SCHEMA AUTHORIZATION {name}"),
    )
    .await;
    done(&run(&server.uri(&name, &name), "migrate"), "up to date");
    let refusal = format!("{:?}", execute(&store, &client_installer()).await);
    assert!(refusal.contains("a second ledger"), "{refusal}");

    sql(
        &store,
        &format!("ALTER SCHEMA {name} RENAME TO staging; {}", client_installer()),
    )
    .await;
    assert_eq!(sql(&store, LEDGERS).await, ["ledger", "staging"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn simultaneous_installations_create_one_ledger() {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &empty_database(server).await);
    let client = Transaction::begin(&store, &(client_installer() + "SELECT 1"));
    let mut command_line = command(&store, "migrate --outbox").spawn().unwrap();
    let with_snapshot = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {} COMMIT", installer());
    let (refusal, ()) = tokio::join!(execute(&store, &with_snapshot), async {
        wait_for_value(&store, &format!("{ADVISORY_LOCKS} AND NOT granted"), "2").await;
        client.send("COMMIT");
    });
    assert!(command_line.wait().unwrap().success());
    assert_eq!(sql(&store, LEDGERS).await, ["ledger"]);
    assert!(format!("{refusal:?}").contains("try again"), "{refusal:?}");
    done(&run(&store, &claim(1)), "applied");
    let library = Ledger::open(PostgresStore::open(&store).await.unwrap());
    assert_eq!(library.audit().await.unwrap().claims, 1);
}
