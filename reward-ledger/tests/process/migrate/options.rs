//! `migrate` and its options, and the privileges that an upgrade or a restore leaves.

use reward_ledger::testing::server::{PostgresServer, execute};
use test_servers::sweep::sample;

use crate::done;
use crate::postgres::{Service, claim, empty_database, fails, run, sql};
use crate::sql_files::{installer, read_dump};

/// A dump without privileges, as `pg_restore --no-acl` loads it.
pub(super) const DUMP_0_2_0: &str = "0.2.0/postgres";
pub(super) const DUMP_0_3_0: &str = "0.3.0/postgres";
pub(super) const DUMP_0_4_0: &str = "0.4.0/postgres";
pub(super) const DUMP_0_5_0: &str = "0.5.0/postgres";

pub(super) fn sql_claim(player: u32) -> String {
    format!(r#"SELECT outcome FROM ledger_grant({player}, 'gift', '{{"gold": 5}}', 'lock:{player}', 7)"#)
}

/// The same claim, before the upgrade.
pub(super) fn claim_of_0_2_0(player: u32) -> String {
    format!(
        "SELECT outcome FROM ledger_claim('lock:{player}', 7, {player}, 'gift', 'gold', 5, 'gift-{player}')"
    )
}

#[track_caller]
pub(crate) fn assert_problem(store: &str, problem: &str) {
    let exit = run(store, "migrate --check");
    assert!(
        exit.code == Some(4) && exit.stdout.contains(problem),
        "{problem}: {exit:#?}"
    );
}

async fn assert_denied(uri: &str, statement: &str) {
    let result = format!("{:?}", execute(uri, statement).await);
    assert!(result.contains("permission denied for function"), "{result}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn check_names_each_problem_and_changes_nothing() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    assert_problem(&owner, "there is no ledger");
    sql(&owner, &read_dump(DUMP_0_2_0)).await;
    assert_problem(&owner, "migration 8");
    assert_eq!(
        sql(&owner, "SELECT max(version) FROM reward_migration").await,
        ["7"]
    );
    done(&run(&owner, "migrate"), "up to date");
    done(&run(&owner, "migrate --check --json"), r#""up_to_date":true"#);

    for (damage, problem) in [
        ("ALTER SEQUENCE reward_claim_number RESTART", "setval"),
        ("DROP FUNCTION ledger_fence", "lacks ledger_fence"),
        ("DROP TABLE reward_lane", "reward_lane"),
        (
            "INSERT INTO reward_migration VALUES (9001, 'later')",
            "upgrade reward-ledger",
        ),
    ] {
        sql(&owner, damage).await;
        assert_problem(&owner, problem);
    }
    fails(
        run(&server.uri("postgres", "absent"), "migrate --check"),
        &["could not connect"],
    );
    assert_eq!(run("memory:", "migrate --check").code, Some(2));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn printed_sql_creates_the_named_schema_and_leaves_the_session_unchanged() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    let settings = "SHOW search_path; SHOW lock_timeout";
    for schema in sample(1, ["game", r#"My"Ledger's\;"#, "$installer$", "원장"]) {
        let printed = run(&owner, &format!("migrate --print --schema {schema}")).stdout;
        assert_eq!(
            sql(&owner, &(printed + settings)).await,
            sql(&owner, settings).await
        );
        done(
            &run(&owner, &format!("migrate --check --schema {schema}")),
            "up to date",
        );
    }
    let unnamed = format!("{:?}", execute(&owner, &installer()).await);
    assert!(unnamed.contains("a second ledger"), "{unnamed}");
    fails(
        run(&owner, "migrate --print --schema pg_ledger"),
        &["invalid schema name"],
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_failed_migration_is_named_without_its_text() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, "CREATE TABLE reward_void ()").await;
    let fails_in = |migration| {
        let error = fails(
            run(&owner, "migrate --schema public"),
            &[migration, "already exists"],
        );
        assert!(!error.contains("CREATE TABLE"), "{error}");
    };
    // A new ledger is created in one step.
    fails_in("reward-ledger: migration 1 ");
    assert_problem(&owner, "there is no ledger");
    sql(&owner, &read_dump("0.1.0/postgres")).await;
    fails_in("reward-ledger: migration 4 ");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn functions_that_every_role_can_call_are_reported_until_migrate_revokes_them() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let game = format!("{name}_game");
    let [owner, other, granted] = ["postgres", &name, &game].map(|role| server.uri(role, &name));
    let setup = format!(
        "CREATE ROLE {game} LOGIN; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO PUBLIC, {game}; \
         CREATE FUNCTION ledger_balance() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1'"
    );
    sql(&owner, &setup).await;

    let problem = "PUBLIC has EXECUTE on ledger_due_payments, ";
    Service::start(&owner, "").wait_for_log(problem).await;
    fails(run(&other, "migrate"), &["only their owner"]);
    assert_problem(&other, problem);
    assert_eq!(sql(&other, &sql_claim(1)).await, ["applied"]);

    let exit = run(&owner, "migrate");
    done(&exit, "up to date");
    assert!(
        exit.stderr.contains(&name) && !exit.stderr.contains(&game),
        "{exit:#?}"
    );
    done(&run(&other, "migrate --check"), "up to date");
    assert_denied(&other, &sql_claim(2)).await;
    assert_denied(&other, "SELECT ledger_take_over('lock', 1)").await;
    assert_eq!(sql(&granted, &sql_claim(2)).await, ["applied"]);
    assert_eq!(sql(&other, "SELECT ledger_balance()").await, ["1"]);
    done(&run(&other, &claim(3)), "applied");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn migrate_also_revokes_what_default_privileges_granted_during_a_restore() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (owner, reader) = (server.uri("postgres", &name), server.uri(&name, &name));
    let defaults =
        format!("CREATE ROLE {name} LOGIN; ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO {name}");
    sql(&owner, &defaults).await;
    sql(&owner, &read_dump(DUMP_0_2_0)).await;
    assert_eq!(sql(&reader, &claim_of_0_2_0(101)).await, ["applied"]);
    assert_problem(&owner, "PUBLIC has EXECUTE");
    done(&run(&owner, "migrate"), "up to date");
    assert_denied(&reader, &sql_claim(102)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_least_privileged_roles_of_0_2_0_need_no_new_grant() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (game, reader) = (format!("{name}_game"), format!("{name}_reader"));
    let uri = |role: &str| server.uri(role, &name);
    sql(&uri("postgres"), &read_dump(DUMP_0_2_0)).await;
    let grants = format!(
        "CREATE ROLE {name} LOGIN; CREATE ROLE {game} LOGIN; CREATE ROLE {reader} LOGIN; \
         GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}, {reader}; \
         GRANT SELECT ON reward_claim_number TO {name}, {reader}; GRANT USAGE ON reward_claim_number TO {name}; \
         GRANT INSERT ON reward_claim, reward_ledger, reward_reversal, reward_void, reward_outbox_pruned TO {name}; \
         GRANT INSERT, UPDATE ON resource_fence, reward_outbox, payment_attempt TO {name}; \
         GRANT INSERT, DELETE ON claim_answer TO {name}; \
         GRANT INSERT, UPDATE, DELETE ON claim_attempt, reward_lane, reward_outbox_head TO {name}; \
         GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO {game}; \
         ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC"
    );
    sql(&uri("postgres"), &grants).await;
    done(&run(&uri("postgres"), "migrate"), "up to date");

    let service = Service::start(&uri(&name), "");
    service.grants_all(101..105);
    assert_eq!(
        crate::claim::spellings::pay(&service.http, "order-101", "pay-101").0,
        201
    );
    assert_eq!(
        sql(&uri(&game), "SELECT ledger_take_over('lock:105', 7)").await,
        ["7"]
    );
    assert_eq!(sql(&uri("postgres"), &sql_claim(105)).await, ["applied"]);
    // Voids are a new capability, which the upgrade must not hand out.
    assert_denied(&uri(&game), "SELECT ledger_void_event(105, 'gift', 'refund')").await;
    let void = service
        .http
        .post("/v1/claims/105/gift/void", r#"{"reason": "refund"}"#);
    assert_eq!(void.0, 200, "{void:?}");
    done(&run(&uri(&reader), "get 105 gift"), "refund");
}
