//! Privileges and schemas.

use test_servers::sweep::sample;

use super::{
    ADVISORY_LOCKS, PostgresServer, Service, apply_remedy, can_be_read, claim, empty_database, fails, run,
    sql,
};
use crate::done;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_with_only_dml_serves_concurrent_claims() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.url(&name), server.uri(&name, &name));
    let append_only =
        format!("REVOKE UPDATE, DELETE ON reward_claim, reward_ledger, reward_reversal FROM {name}");
    sql(&owner, &append_only).await;

    let service = Service::start(&app, "");
    service.grants_all(1..25);
    service.accepts_other_writes(1);
    done(&run(&app, &claim(25)), "applied");
    assert_eq!(sql(&owner, ADVISORY_LOCKS).await, ["0"]);
    done(&run(&app, "audit"), "25 claims");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_grants_that_a_refusal_lists_are_sufficient() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (owner, app) = (server.uri("postgres", &name), server.uri(&name, &name));
    sql(&owner, &format!("CREATE ROLE {name} LOGIN")).await;
    // The name must be quoted in SQL.
    let schema = r#"--schema My"Ledger;"#;
    let first = format!("{} {schema}", claim(1));
    fails(run(&app, &first), &["reward-ledger migrate"]);
    done(&run(&owner, &format!("migrate --outbox {schema}")), "up to date");

    let refusal = fails(run(&app, &first), &["GRANT USAGE ON SCHEMA", "ON SEQUENCE"]);
    apply_remedy(&owner, &refusal).await;
    let service = Service::start(&app, schema);
    service.grants_all(1..25);
    service.accepts_other_writes(1);
    done(&run(&app, &format!("audit {schema}")), "24 claims");
    let public = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'";
    assert_eq!(sql(&owner, public).await, ["0"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_with_only_select_runs_the_commands_that_read() {
    let server = PostgresServer::shared().await;
    let owner = crate::postgres_ledger().await;
    let name = crate::database_name(&owner);
    let reader = server.uri(name, name);
    done(&run(&owner, &claim(1)), "applied");
    let grants = format!(
        "CREATE ROLE {name} LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}; \
         GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO {name}"
    );
    sql(&owner, &grants).await;
    can_be_read(&reader);
    fails(run(&reader, &claim(2)), &["GRANT INSERT"]);
}

/// Without a policy, the role would see an empty ledger.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn row_level_security_is_refused_with_the_policies_to_create() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.uri("postgres", &name), server.uri(&name, &name));
    done(&run(&owner, &claim(1)), "applied");
    let enable = "SELECT format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY;', tablename) \
         FROM pg_tables WHERE schemaname = 'public'";
    sql(&owner, &sql(&owner, enable).await.concat()).await;
    can_be_read(&owner);

    fails(run(&app, "audit"), &["CREATE POLICY"]);
    apply_remedy(&owner, &fails(run(&app, &claim(1)), &["CREATE POLICY"])).await;
    can_be_read(&app);
    done(&run(&app, &claim(1)), "replayed");
    done(&run(&app, &claim(2)), "applied");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_policy_that_could_hide_a_claim_is_refused() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.uri("postgres", &name), server.uri(&name, &name));
    done(&run(&owner, &claim(1)), "applied");
    sql(&owner, "ALTER TABLE reward_claim ENABLE ROW LEVEL SECURITY").await;
    for (policy, remedy) in [
        ("some_rows ON reward_claim", "CREATE POLICY"),
        (
            "fewer_rows ON reward_claim AS RESTRICTIVE",
            "DROP POLICY fewer_rows",
        ),
    ] {
        let hide = format!("CREATE POLICY {policy} USING (current_user = 'other')");
        sql(&owner, &hide).await;
        apply_remedy(&owner, &fails(run(&app, "audit"), &[remedy])).await;
        can_be_read(&app);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_second_ledger_in_a_database_must_be_named() {
    let server = PostgresServer::shared().await;
    let name = empty_database(server).await;
    let (admin, user) = (server.uri("postgres", &name), server.uri(&name, &name));
    let role = format!("CREATE ROLE {name} LOGIN; CREATE SCHEMA AUTHORIZATION {name}");
    sql(&admin, &role).await;
    done(&run(&user, "migrate --outbox"), "up to date");
    done(&run(&user, &claim(1)), "applied");

    fails(run(&admin, &claim(1)), &[&name, "--schema"]);
    done(&run(&admin, &format!("{} --schema {name}", claim(1))), "replayed");
    // The name may be a typing error, so creating the ledger warns. Using it later does not.
    let warning = "can grant the same claim";
    let exit = run(&admin, "migrate --outbox --schema second");
    assert!(exit.stderr.contains(warning), "{exit:#?}");
    let exit = run(&admin, &format!("{} --schema second --separate-ledger", claim(1)));
    done(&exit, "applied");
    assert!(!exit.stderr.contains(warning), "{exit:#?}");
}

/// The role's own schema comes first in its search path.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_with_its_own_schema_uses_the_ledger_in_public() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (admin, user) = (server.uri("postgres", &name), server.uri(&name, &name));
    sql(&admin, &format!("CREATE SCHEMA AUTHORIZATION {name}")).await;
    done(&run(&admin, &claim(1)), "applied");
    done(&run(&user, &claim(1)), "replayed");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn pruning_deletes_rows_and_needs_a_privilege_that_serving_does_not() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.url(&name), server.uri(&name, &name));
    sql(&owner, &format!("REVOKE DELETE ON reward_outbox FROM {name}")).await;
    let service = Service::start(&app, "");
    service.grants_all(1..6);
    let deliver =
        "UPDATE reward_outbox SET state = 'delivered', due_ms = NULL, ended_ms = 1 WHERE claim_id <> 3";
    sql(&owner, deliver).await;
    let prune = "outbox prune --older-than 1d";
    fails(run(&app, prune), &["permission denied for table reward_outbox"]);
    sql(&owner, &format!("GRANT DELETE ON reward_outbox TO {name}")).await;
    done(&run(&app, prune), "4 rows pruned");
    assert_eq!(sql(&owner, "SELECT claim_id FROM reward_outbox").await, ["3"]);
    let runs = "SELECT first_id || '-' || last_id FROM reward_outbox_pruned ORDER BY 1";
    assert_eq!(sql(&owner, runs).await, ["1-2", "4-5"]);
    done(&run(&app, "audit"), "5 claims");
    // A row that is lost between pruned ones is still found.
    sql(&owner, "DELETE FROM reward_outbox").await;
    assert!(run(&app, "audit").stderr.contains("claim 3 has no outbox row"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_renamed_schema_keeps_its_outbox_to_itself() {
    let server = PostgresServer::shared().await;
    for old in sample(1, ["public", "first"]) {
        let owner = server.uri("postgres", &empty_database(server).await);
        done(
            &run(&owner, &format!("migrate --outbox --schema {old}")),
            "up to date",
        );
        done(&run(&owner, &format!("{} --schema {old}", claim(1))), "applied");
        sql(&owner, &format!(r#"ALTER SCHEMA {old} RENAME TO "Moved;""#)).await;
        done(&run(&owner, &format!("{} --schema Moved;", claim(2))), "applied");

        done(&run(&owner, &format!("migrate --schema {old}")), "up to date");
        done(&run(&owner, &format!("{} --schema Moved;", claim(3))), "applied");
        done(&run(&owner, "audit --schema Moved;"), "no violation");
        let heads = format!("SELECT count(*) FROM {old}.reward_outbox_head");
        assert_eq!(sql(&owner, &heads).await, ["0"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_with_a_ledger_of_its_own_writes_only_to_the_one_that_it_names() {
    let server = PostgresServer::shared().await;
    let owner = crate::postgres_ledger().await;
    let name = crate::database_name(&owner);
    let second = server.uri(name, name);
    sql(&owner, &format!("CREATE ROLE {name} LOGIN SUPERUSER")).await;
    done(&run(&second, &format!("migrate --schema {name}")), "up to date");
    done(&run(&second, &format!("{} --schema public", claim(1))), "applied");
    done(&run(&owner, "audit --schema public"), "no violation");
    let heads = format!("SELECT count(*) FROM {name}.reward_outbox_head");
    assert_eq!(sql(&owner, &heads).await, ["0"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_with_only_dml_changes_and_reads_kept_balances() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.url(&name), server.uri(&name, &name));
    let serve = "serve --keep-balances --listen 127.0.0.1:0";
    fails(run(&app, serve), &["only the owner"]);
    sql(&owner, "SELECT ledger_keep_balances()").await;

    let service = Service::start(&app, "--keep-balances");
    service.grants_all(1..3);
    service.accepts_other_writes(1);
    for (player, gold) in [(1, r#""0""#), (2, r#""500""#)] {
        let (status, body) = service.http.get(&format!("/v1/players/{player}/balances/gold"));
        assert!(status == 200 && body.contains(gold), "{body}");
    }
    done(&run(&app, "audit"), "the wallet was checked");
}
