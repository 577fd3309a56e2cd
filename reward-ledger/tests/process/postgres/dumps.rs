//! A loaded dump starts no payment until its owner says whether it is a restore or a copy.

use reward_ledger::testing::server::{PostgresServer, execute};

use super::restores::{shell, step};
use super::{claim, own_server, run, sql};
use crate::done;
use crate::migrate::locks::Transaction;

const RUNBOOK: &str = include_str!("../../../../docs/operate/backups.md");

/// The runbook's statement that calls this function.
fn statement(function: &str) -> &'static str {
    let mut calls = RUNBOOK.split('`').filter(|code| code.starts_with("SELECT"));
    calls.find(|code| code.contains(function)).unwrap()
}

/// Starts or resumes the payment of an order, and returns its idempotency key.
async fn pay(store: &str, schema: &str, order: u32) -> Result<String, String> {
    let request = format!(
        r#"{{"intent": "pay", "order_id": "{order}", "currency": "usd", "amount": 499, "gateway": "stripe",
            "key_lifetime_ms": 86400000}}"#
    );
    let start =
        format!("SELECT step FROM {schema}.ledger_payment_step('lock:order-{order}', 7, '{request}')");
    execute(store, &start)
        .await
        .map_err(|error| format!("{error:?}"))?;
    let key = format!("SELECT attempt_id FROM {schema}.payment_attempt WHERE order_id = '{order}'");
    Ok(sql(store, &key).await.remove(0))
}

async fn assert_refused(store: &str, schema: &str) {
    let error = pay(store, schema, 8).await.unwrap_err();
    for function in ["ledger_mark_restored", "ledger_set_name"] {
        assert!(error.contains(&format!("{schema}.{function}")), "{error}");
    }
}

/// Replaces the database `game` with the dump in `dir`.
async fn load(server: &PostgresServer, dir: &std::path::Path) {
    sql(&server.url("postgres"), "DROP DATABASE game WITH (FORCE)").await;
    sql(&server.url("postgres"), "CREATE DATABASE game").await;
    let script = format!("export REWARD_LEDGER_SCHEMA=ledger\n{}", step("pg_restore"));
    shell(server, "game", dir, &script).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_loaded_dump_gets_the_originals_payment_keys_only_as_a_restore() {
    let (server, dir) = (own_server().await, tempfile::tempdir().unwrap());
    sql(&server.url("postgres"), "CREATE DATABASE game").await;
    let store = server.uri("postgres", "game");
    for schema in ["ledger", "tenant"] {
        done(
            &run(&store, &format!("migrate --outbox --schema {schema}")),
            "up to date",
        );
    }
    sql(&store, "SELECT ledger.ledger_set_name('production')").await;
    let open = pay(&store, "ledger", 6).await.unwrap();
    shell(&server, "game", dir.path(), step("pg_dump")).await;
    let original = pay(&store, "ledger", 7).await.unwrap();

    load(&server, dir.path()).await;
    assert_refused(&store, "ledger").await;
    let check = run(&store, "migrate --check --schema ledger");
    assert!(check.stderr.contains("ledger_mark_restored"), "{}", check.stderr);
    sql(&store, "SELECT ledger.ledger_set_name('production')").await;
    assert_refused(&store, "ledger").await;
    assert_eq!(pay(&store, "ledger", 6).await.unwrap(), open);
    done(&run(&store, &format!("{} --schema ledger", claim(1))), "applied");
    assert_eq!(sql(&store, statement("ledger_mark_restored")).await, ["1"]);
    assert_eq!(pay(&store, "ledger", 7).await.unwrap(), original);
    assert_refused(&store, "tenant").await;

    load(&server, dir.path()).await;
    sql(&store, statement("ledger_set_name")).await;
    assert_ne!(pay(&store, "ledger", 7).await.unwrap(), original);
    assert!(
        !run(&store, "export --schema ledger")
            .stdout
            .contains("key_origin")
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dump_is_detected_after_a_rename() {
    let (server, dir) = (own_server().await, tempfile::tempdir().unwrap());
    let admin = server.url("postgres");
    sql(&admin, "CREATE DATABASE beta").await;
    done(
        &run(&server.uri("postgres", "beta"), "migrate --outbox"),
        "up to date",
    );
    sql(&admin, "ALTER DATABASE beta RENAME TO game").await;
    let store = server.uri("postgres", "game");
    // The first payment records the new name without waiting for other writers.
    let write = r#"SELECT ledger.ledger_grant(1, 'quest', '{"gold": 1}', unfenced => true)"#;
    let writer = Transaction::begin(&store, write);
    pay(&store, "ledger", 6).await.unwrap();
    drop(writer);
    shell(&server, "game", dir.path(), step("pg_dump")).await;

    load(&server, dir.path()).await;
    assert_refused(&store, "ledger").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn maintenance_a_failover_and_a_copy_under_another_name_stop_no_payment() {
    let (primary, dir) = (own_server().await, tempfile::tempdir().unwrap());
    for name in ["game", "staging"] {
        sql(&primary.url("postgres"), &format!("CREATE DATABASE {name}")).await;
    }
    let store = primary.uri("postgres", "game");
    done(&run(&store, "migrate --schema ledger"), "up to date");
    shell(&primary, "game", dir.path(), step("pg_dump")).await;
    let restore = r#"pg_restore --dbname "$REWARD_LEDGER_STORE" ledger.dump"#;
    shell(&primary, "staging", dir.path(), restore).await;
    let copied = pay(&primary.uri("postgres", "staging"), "ledger", 7)
        .await
        .unwrap();

    sql(
        &store,
        "VACUUM (FULL, FREEZE) ledger.payment_attempt, ledger.reward_setting",
    )
    .await;
    let standby = primary.standby().await.unwrap();
    sql(&standby.url("postgres"), "SELECT pg_promote()").await;
    let original = pay(&store, "ledger", 7).await.unwrap();
    assert_ne!(original, copied);
    assert_eq!(
        pay(&standby.uri("postgres", "game"), "ledger", 7).await.unwrap(),
        original
    );
}
