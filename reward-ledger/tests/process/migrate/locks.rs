//! Migrations while an application has an open claim.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use reward_ledger::testing::server::{PostgresServer, execute};
use test_servers::sweep::sample;

use super::options::{DUMP_0_2_0, DUMP_0_5_0, claim_of_0_2_0, sql_claim};
use crate::done;
use crate::postgres::{command, configure, empty_database, own_server, run, sql, wait_for_value, wait_until};
use crate::sql_files::{installer, read_dump};

const SLEEPING: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";

/// An open transaction in `psql`. Dropping it rolls it back.
pub(crate) struct Transaction {
    psql: Child,
    server_pid: String,
}

impl Transaction {
    /// Returns after `statement`, which must return one row.
    pub(crate) fn begin(uri: &str, statement: &str) -> Self {
        let mut command = Command::new("psql");
        command.args(["-XqAt", "--set=ON_ERROR_STOP=1", uri]);
        let mut psql = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        writeln!(
            psql.stdin.as_ref().unwrap(),
            "BEGIN; {statement}; SELECT pg_backend_pid();"
        )
        .unwrap();
        let server_pid = BufReader::new(psql.stdout.as_mut().unwrap())
            .lines()
            .nth(1)
            .unwrap()
            .unwrap();
        Self { psql, server_pid }
    }

    pub(crate) fn send(&self, statements: &str) {
        writeln!(self.psql.stdin.as_ref().unwrap(), "{statements};").unwrap();
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        // Waiting closes its input.
        self.psql.wait().unwrap();
    }
}

/// Fails instead of hanging if the migration is blocked.
async fn migrate(owner: &str, schema: &str) {
    let installer = installer();
    sql(
        owner,
        &format!("SET statement_timeout = '30s'; SET reward.schema = {schema}; {installer}"),
    )
    .await;
    done(
        &run(owner, &format!("migrate --check --schema {schema}")),
        "up to date",
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_open_claim_does_not_delay_the_migration_of_another_schema() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, &read_dump(DUMP_0_2_0)).await;
    let at_migration_7 = Transaction::begin(&owner, &claim_of_0_2_0(101));
    migrate(&owner, "second").await;
    drop(at_migration_7);
    sql(&owner, "SELECT second.ledger_use_outbox()").await;

    let _up_to_date = Transaction::begin(
        &format!("{owner}?options=-csearch_path%3Dsecond"),
        &sql_claim(101),
    );
    migrate(&owner, "third").await;
    migrate(&owner, "public").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn claims_and_other_migrations_continue_while_an_upgrade_waits() {
    let server = PostgresServer::shared().await;
    // Ledgers at migration 7 share a lock, so the open claim delays the upgrade of either.
    let (claim, reader) = (claim_of_0_2_0(101), "SELECT count(*) FROM reward_claim");
    let obstacles = [
        ("public", claim.as_str()),
        ("neighbor", &claim),
        ("public", reader),
        // As a manual VACUUM, which the server does not cancel.
        (
            "public",
            "LOCK reward_claim IN SHARE UPDATE EXCLUSIVE MODE; SELECT 1",
        ),
    ];
    for (upgraded, statement) in sample(1, obstacles) {
        let owner = server.uri("postgres", &empty_database(server).await);
        sql(&owner, &read_dump(DUMP_0_2_0)).await;
        sql(
            &owner,
            "ALTER SCHEMA public RENAME TO neighbor; CREATE SCHEMA public",
        )
        .await;
        sql(&owner, &read_dump(DUMP_0_2_0)).await;
        let open = Transaction::begin(&owner, statement);
        let mut upgrade = command(&owner, &format!("migrate --schema {upgraded}"));
        let mut upgrade = upgrade
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        wait_for_value(&owner, SLEEPING, "1").await;

        let without_waiting = format!("SET lock_timeout = '10s'; {}", claim_of_0_2_0(102));
        assert_eq!(sql(&owner, &without_waiting).await, ["applied"]);
        migrate(&owner, "third").await;

        open.send("COMMIT");
        wait_until("the upgrade", async || upgrade.try_wait().unwrap().is_some()).await;
        let output = upgrade.wait_with_output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() && log.contains(&format!(" {}", open.server_pid)),
            "{log}"
        );
        let replay = if upgraded == "public" {
            sql_claim(102)
        } else {
            claim_of_0_2_0(102)
        };
        assert_eq!(sql(&owner, &replay).await, ["replayed"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_fails_if_the_open_claim_waits_for_its_transaction() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(
        &owner,
        &format!("CREATE TABLE wallet (); {}", read_dump(DUMP_0_2_0)),
    )
    .await;
    let open = Transaction::begin(&owner, &claim_of_0_2_0(101));
    let upgrade = format!("SET statement_timeout = '30s'; LOCK wallet; {}", installer());
    let (result, ()) = tokio::join!(execute(&owner, &upgrade), async {
        wait_for_value(&owner, SLEEPING, "1").await;
        open.send("TABLE wallet; COMMIT");
    });
    assert!(
        format!("{result:?}").contains("a transaction of its own"),
        "{result:?}"
    );
}

/// Each worker has read the table, and then pays, for which it waits for the upgrade.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_locks_no_guarded_table() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, &read_dump(DUMP_0_5_0)).await;
    sql(&owner, "ALTER TABLE wallet ADD email text UNIQUE").await;
    let workers = [(); 4].map(|()| Transaction::begin(&owner, "SELECT count(*) FROM wallet"));
    let upgrade = format!("SET statement_timeout = '60s'; {} SELECT 1", installer());
    let upgrade = Transaction::begin(&owner, &upgrade);
    let locks = format!(
        "SELECT count(*) FROM pg_locks WHERE relation = 'wallet'::regclass AND pid = {}",
        upgrade.server_pid
    );
    assert_eq!(sql(&owner, &locks).await, ["0"]);

    for (player, worker) in (101..).zip(&workers) {
        worker.send(&format!(
            r#"SELECT ledger_grant({player}, 'pack', '{{"tea": 5}}', unfenced => true); COMMIT"#
        ));
    }
    wait_for_value(&owner, &SLEEPING.replace("PgSleep", "advisory"), "4").await;
    upgrade.send("COMMIT");
    wait_for_value(
        &owner,
        "SELECT count(*) FROM wallet WHERE item = 'tea' AND balance = 5",
        "4",
    )
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_drops_the_old_trigger_only_if_it_need_not_wait() {
    let server = PostgresServer::shared().await;
    let triggers = "SELECT count(*) FROM pg_trigger WHERE tgname = 'reward_claim_of_older_process'";
    for (statement, left) in [("SELECT count(*) FROM reward_claim", "1"), ("SELECT 1", "0")] {
        let owner = server.uri("postgres", &empty_database(server).await);
        sql(&owner, &read_dump("0.8.0/postgres")).await;
        let open = Transaction::begin(&owner, statement);
        migrate(&owner, "public").await;
        assert_eq!(sql(&owner, triggers).await, [left]);
        open.send(&format!("{}; COMMIT", sql_claim(101)));
        wait_for_value(&owner, "SELECT balance FROM wallet WHERE player = '101'", "5").await;
    }
}

/// Each call starts in the definitions of the last release, and continues after they were replaced.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_call_that_waited_for_the_upgrade_succeeds() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, &read_dump("0.10.0/postgres")).await;
    let purchase =
        r#"SELECT ledger_grant(102, 'pack', '{"gold": 500}', unfenced => true, source_key => 'pi_102')"#;
    sql(&owner, &format!("SELECT ledger_mark_restored(); {purchase}")).await;
    let upgrade = Transaction::begin(&owner, &(installer() + "SELECT 1"));
    // The upgrade does not lock the claims against their readers.
    let read = "SET lock_timeout = '10s'; SELECT status FROM ledger_get(102, 'pack')";
    assert_eq!(sql(&owner, read).await, ["granted"]);
    let mut calls = tokio::task::JoinSet::new();
    for (call, expected) in [
        (
            r#"ledger_grant(101, 'gift', '{"gold": 5}', unfenced => true)"#,
            "applied",
        ),
        (
            r#"ledger_spend(47, 'shop:3', '{"gold": 5}', unfenced => true)"#,
            "applied",
        ),
        (
            "ledger_void_event(46, 'shop:1', 'refund', wait => '1 minute')",
            "reversed",
        ),
        (
            "ledger_refund_part('pi_102', 400, 1000, 'refund', wait => '1 minute')",
            "applied",
        ),
        (
            "ledger_void_source_key('in-part', 'chargeback', wait => '1 minute')",
            "reversed",
        ),
        (
            r#"ledger_payment_step('lock:order-7', 7, '{"intent": "pay", "order_id": "order-7", "gateway": "stripe",
                "key_lifetime_ms": 86400000, "currency": "EUR-cent", "amount": 1999}')"#,
            "(charge,",
        ),
    ] {
        let owner = owner.clone();
        calls.spawn(async move {
            let result = format!("{:?}", execute(&owner, &format!("SELECT {call}")).await);
            assert!(result.contains(expected), "{call}: {result}");
        });
    }
    let waiting = SLEEPING.replace("wait_event = 'PgSleep'", "wait_event_type = 'Lock'");
    wait_for_value(&owner, &waiting, "6").await;
    upgrade.send("COMMIT");
    calls.join_all().await;
    let balances = "SELECT balance FROM wallet WHERE item = 'gold' AND player IN ('101', '102', '46', '47', '48') ORDER BY player";
    assert_eq!(sql(&owner, balances).await, ["5", "300", "500", "65", "0"]);
}

/// The server cancels the autovacuum within one particular second of the upgrade's wait. If a stall skips that second, the
/// upgrade waits for the autovacuum to finish.
mod timed {
    use super::*;

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn an_upgrade_displaces_a_slow_autovacuum_without_blocking_claims() {
        let server = own_server().await;
        let owner = server.uri("postgres", "postgres");
        sql(&owner, &read_dump(DUMP_0_2_0)).await;
        // Migration 8 alters this table. Its vacuum would take minutes.
        let bloat = "ALTER TABLE reward_outbox_pruned SET (fillfactor = 10, \
               autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1); \
             INSERT INTO reward_outbox_pruned SELECT n, n, 0 FROM generate_series(1, 30000) n; DELETE FROM reward_outbox_pruned";
        sql(&owner, bloat).await;
        configure(&server, "autovacuum_naptime", "1s").await;
        let locks = "FROM pg_locks WHERE relation = 'reward_outbox_pruned'::regclass";
        wait_for_value(&owner, &format!("SELECT count(*) {locks}"), "1").await;

        let prolonged = format!("SET deadlock_timeout = '5min'; {}", installer());
        let (canceled, ()) = tokio::join!(execute(&owner, &prolonged), async {
            wait_for_value(&owner, &format!("SELECT count(*) {locks} AND NOT granted"), "1").await;
            let without_waiting = format!("SET lock_timeout = '10s'; {}", claim_of_0_2_0(101));
            assert_eq!(sql(&owner, &without_waiting).await, ["applied"]);
            let cancel = format!("SELECT pg_cancel_backend(pid) {locks} AND NOT granted");
            assert_eq!(sql(&owner, &cancel).await, ["t"]);
        });
        assert!(canceled.is_err());
        migrate(&owner, "public").await;
    }
}
