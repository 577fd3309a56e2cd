//! The checks that run when a ledger opens.

use super::{PostgresServer, apply_remedy, claim, configure, fails, own_server, run, sql};
use crate::{created, done};

#[test]
#[ignore = "needs PostgreSQL"]
fn a_jdbc_url_is_named_as_the_cause_before_the_options_that_need_postgres() {
    let exit = run("jdbc:postgresql://127.0.0.1/postgres", "migrate --schema ledger");
    crate::export::import::fails(&exit, 2, "--store: expected");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn fsync_off_needs_the_named_override() {
    let server = own_server().await;
    let store = created(server.uri("postgres", "postgres"));
    configure(&server, "fsync", "off").await;
    fails(run(&store, &claim(1)), &["fsync", "--allow-fsync-off"]);
    done(
        &run(&store, &format!("{} --allow-fsync-off", claim(1))),
        "applied",
    );
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn synchronous_commit_off_is_refused_and_local_is_a_warning() {
    let store = crate::postgres_ledger().await;
    let name = crate::database_name(&store);
    let set = |value| format!("ALTER DATABASE {name} SET synchronous_commit = {value}");
    sql(&store, &set("local")).await;
    let exit = run(&store, &claim(1));
    done(&exit, "applied");
    assert!(exit.stderr.contains("synchronous_commit=local"), "{exit:#?}");

    sql(&store, &set("off")).await;
    let overridden = format!("{} --allow-fsync-off", claim(2));
    fails(run(&store, &overridden), &["set synchronous_commit=on"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unusable_sequence_is_refused_with_its_repair() {
    let store = crate::postgres_ledger().await;
    done(&run(&store, &claim(1)), "applied");
    for (player, change) in (2..).zip(["RESTART", "CACHE 20", "INCREMENT 2"]) {
        sql(&store, &format!("ALTER SEQUENCE reward_claim_number {change}")).await;
        let audit = run(&store, "audit");
        assert!(
            audit.code == Some(4) && audit.stderr.contains("sequence reward_claim_number"),
            "{audit:#?}"
        );
        let refusal = fails(run(&store, &claim(player)), &["sequence reward_claim_number"]);
        apply_remedy(&store, &refusal).await;
        done(&run(&store, &claim(player)), "applied");
    }
    done(&run(&store, "audit"), "4 claims");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_ledger_needs_an_encoding_that_stores_all_identifiers() {
    let server = PostgresServer::shared().await;
    let create = async |name: &str| {
        let statement = format!("CREATE DATABASE {name} TEMPLATE template0 ENCODING '{name}'");
        sql(&server.url("postgres"), &statement).await;
        server.uri("postgres", name)
    };
    let korean = claim(1).replace("gold", "금화");
    fails(
        run(&create("latin1").await, "migrate"),
        &["LATIN1", "ENCODING 'UTF8'"],
    );

    let store = created(create("sql_ascii").await);
    done(&run(&store, &korean), "applied");
    done(&run(&store, "export"), "금화");

    // The ledger's rows and tables are ASCII, so relabeling the database gives an existing LATIN1 ledger.
    let name = server.restricted_database().await;
    let relabel =
        format!("UPDATE pg_database SET encoding = pg_char_to_encoding('LATIN1') WHERE datname = '{name}'");
    sql(&server.url("postgres"), &relabel).await;
    let exit = run(&server.uri("postgres", &name), &claim(1));
    done(&exit, "applied");
    assert!(exit.stderr.contains("LATIN1"), "{exit:#?}");
}
