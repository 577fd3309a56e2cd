//! Runs the SQL blocks of the ledger's guides and of the SQL reference, under a role that has only their grants.

use std::io::Write;
use std::process::{Child, Command, Stdio};

use reward_ledger::testing::server::PostgresServer;

use super::{own_server, run, sql, wait_for_value};
use crate::done;

const REWARDS: &str = include_str!("../../../../docs/ledger/rewards.md");
const POSTGRES: &str = include_str!("../../../../docs/operate/postgres.md");
const OWN_TABLES: &str = include_str!("../../../../docs/ledger/own-tables.md");
const REFERENCE: &str = include_str!("../../../../docs/reference/sql.md");
const OUTBOX: &str = include_str!("../../../../docs/ledger/outbox.md");
const IDLE_TRANSACTIONS: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND backend_xid IS NOT NULL";

/// All SQL blocks between a heading and the next one.
pub(crate) fn blocks<const N: usize>(page: &'static str, heading: &str) -> [&'static str; N] {
    let (_, rest) = page.split_once(&format!("# {heading}\n")).unwrap();
    let section = rest.split("\n#").next().unwrap();
    let starts = section.split("```sql\n").skip(1);
    let blocks: Vec<_> = starts.map(|start| start.split_once("```").unwrap().0).collect();
    blocks.try_into().unwrap()
}

/// One database's URIs for the ledger's owner and for the application.
struct Database {
    owner: String,
    game: String,
}

impl Database {
    #[track_caller]
    fn operator(&self, line: &str, expected: &str) {
        done(&run(&self.owner, &format!("{line} --schema ledger")), expected);
    }

    /// Runs a block twice, and checks the wallet after each run.
    async fn applies_once(&self, block: &str, expected: &[&str]) {
        let wallet = "SELECT concat_ws(' ', player, item, balance) FROM wallet WHERE balance <> 0 ORDER BY 1";
        for _ in 0..2 {
            sql(&self.game, block).await;
            assert_eq!(sql(&self.game, wallet).await, expected, "{block}");
        }
    }

    /// Runs one statement in a transaction that stays open until the returned process's input is closed.
    async fn pause_after(&self, statement: &str) -> Child {
        let mut psql = Command::new("psql");
        psql.args(["-X", &self.game])
            .stdin(Stdio::piped())
            .stdout(Stdio::null());
        let worker = psql.spawn().unwrap();
        writeln!(worker.stdin.as_ref().unwrap(), "BEGIN; {statement};").unwrap();
        wait_for_value(&self.owner, IDLE_TRANSACTIONS, "1").await;
        worker
    }
}

async fn set_up(server: &PostgresServer) -> Database {
    let db = Database {
        owner: server.uri("postgres", "postgres"),
        game: server.uri("game", "postgres"),
    };
    let [wallet] = blocks(OWN_TABLES, "Registering the wallet");
    let [grants] = blocks(POSTGRES, "Roles");
    let [orders] = blocks(REFERENCE, "Setup");
    db.operator("migrate", "");
    for block in [
        "CREATE ROLE game LOGIN; GRANT CREATE ON SCHEMA public TO game",
        wallet,
        grants,
    ] {
        sql(&db.owner, block).await;
    }
    sql(&db.game, orders).await;
    db
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_examples_with_a_wallet_function_apply_once() {
    let server = own_server().await;
    let db = set_up(&server).await;
    let [grant] = blocks(REFERENCE, "Granting");
    let [purchase, refund] = blocks(REFERENCE, "Purchases and refunds");
    let [never_negative] = blocks(REWARDS, "Owed refunds");
    let [fenced] = blocks(REFERENCE, "A fenced write");
    db.applies_once(grant, &["42 gold 500"]).await;
    sql(&db.owner, never_negative).await;
    db.applies_once(purchase, &["42 gems 5", "42 gold 700"]).await;
    db.applies_once(refund, &["42 gold 500"]).await;
    db.applies_once(fenced, &["42 gold 530"]).await;
    let [sale] = blocks(REFERENCE, "Selling an item");
    let [void] = blocks(REFERENCE, "Taking a sale back");
    db.applies_once(sale, &["42 gold 430", "42 sword 1"]).await;
    db.applies_once(void, &["42 gold 530"]).await;
    db.operator("audit", "0 deliveries open, 0 dead: no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_card_payment_is_recorded_once() {
    let server = own_server().await;
    let db = set_up(&server).await;
    let [start, report] = blocks(REFERENCE, "A card payment");
    let last_value = async |block: &str| sql(&db.game, block).await.pop().unwrap();
    assert_eq!(last_value(start).await, "charge");
    let attempt = last_value(&start.replace("SELECT step, ", "SELECT ")).await;
    let report = report.replace("ATTEMPT", &attempt);
    assert_eq!(last_value(&report).await, "record");
    assert_eq!(last_value(&report).await, "done");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_account_is_erased_again_after_its_player_has_returned() {
    let [from_kept, from_wallet] = blocks(OWN_TABLES, "Erasing an account");
    let held = |table: &str| format!("SELECT coalesce(sum(abs(balance)), 0) FROM {table}");
    let server = own_server().await;
    let db = set_up(&server).await;
    let debt = r#"GRANT DELETE ON wallet TO game;
        SELECT ledger.ledger_grant(42, 'pack', '{"gems": 5}', unfenced => true);
        SELECT ledger.ledger_spend(42, 'shop', '{"gems": 5}', unfenced => true);
        SELECT ledger.ledger_void_event(42, 'pack', 'refund')"#;
    sql(&db.owner, debt).await;
    let kept = crate::ledger_in_own_schema().await;
    sql(&kept, "SELECT ledger.ledger_keep_balances()").await;

    for (uri, erase, held) in [
        (&db.game, from_wallet, held("wallet")),
        (&kept, from_kept, held("ledger.ledger_kept_balances(42)")),
    ] {
        let play = |visit: u32| {
            format!(
                "SELECT ledger.ledger_grant(42, 'visit-{visit}:' || n, jsonb_build_object('iron sword ' || n, 2), unfenced => true)
                FROM generate_series(1, 40) n"
            )
        };
        for (statements, expected) in [
            (play(1) + ";" + erase, "0"),
            (play(2) + ";" + erase, "80"),
            (erase.replace("request-7", "request-8"), "0"),
        ] {
            sql(uri, &statements).await;
            assert_eq!(sql(uri, &held).await, [expected], "{statements}");
        }
    }
    db.operator("audit --wallet wallet", "no violation");
    done(&run(&kept, "audit --schema ledger"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_closed_backlog_is_not_paid_again() {
    let server = own_server().await;
    let db = set_up(&server).await;
    let [close] = blocks(OUTBOX, "Closing the backlog");
    let old_worker = r#"SELECT ledger.ledger_set_wallet(NULL);
        SELECT ledger.ledger_guard_balance('wallet', 'balance', enabled => false);
        INSERT INTO wallet SELECT 43, 'gold', 70 FROM ledger.ledger_grant(43, 'quest-1', '{"gold": 70}', 'lock:player-43', 1)"#;
    sql(&db.owner, old_worker).await;
    db.operator(
        "claim --resource lock:support --fence-token 1 --player 42 --event apology --item gold --amount 30 --attempt t-1",
        "applied",
    );
    assert_eq!(sql(&db.owner, close).await, ["1"]);
    assert_eq!(sql(&db.owner, close).await, ["0"]);
    let register = "SELECT ledger.ledger_guard_balance('wallet', 'balance');
        SELECT ledger.ledger_set_wallet('credit', pending => 'credit')";
    sql(&db.owner, register).await;
    let replay = r#"SELECT ledger.ledger_grant(43, 'quest-1', '{"gold": 70}', 'lock:player-43', 1)"#;
    db.applies_once(replay, &["42 gold 30", "43 gold 70"]).await;
    db.operator("audit", "0 deliveries open, 0 dead: no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_timeouts_end_a_paused_worker() {
    let server = own_server().await;
    let db = set_up(&server).await;
    let [since_17, before_17, terminate] = blocks(REFERENCE, "Timeouts");
    let mut worker = db
        .pause_after("SELECT ledger.ledger_take_over('lock:paused', 1)")
        .await;
    assert!(sql(&db.game, &terminate.replace("30s", "1h")).await.is_empty());
    wait_for_value(&db.game, &terminate.replace("30s", "0s"), "t").await;
    wait_for_value(&db.owner, IDLE_TRANSACTIONS, "0").await;
    worker.wait().unwrap();

    sql(&db.owner, before_17).await;
    assert_eq!(
        sql(&db.game, "SHOW idle_in_transaction_session_timeout").await,
        ["30s"]
    );
    if sql(
        &db.owner,
        "SELECT current_setting('server_version_num')::int >= 170000",
    )
    .await
        == ["t"]
    {
        sql(&db.owner, since_17).await;
        assert_eq!(sql(&db.game, "SHOW transaction_timeout").await, ["30s"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_examples_with_kept_balances_apply_once() {
    let uri = crate::ledger_in_own_schema().await;
    let purchase = r#"SELECT ledger.ledger_keep_balances();
        SELECT ledger.ledger_grant(42, 'gift', '{"free": 30, "paid": 500, "points-2026-11": 9}', unfenced => true);
        SELECT ledger.ledger_grant(42, 'purchase:pi_2', '{"gems": 1000, "sword": 1}', unfenced => true, source_key => 'stripe:pi_2')"#;
    sql(&uri, purchase).await;
    let [sale, expiry] = blocks(REFERENCE, "Paying from several balances");
    let [refund] = blocks(REFERENCE, "Partial refunds");
    let balances = "SELECT concat_ws(' ', item, balance) FROM ledger.ledger_kept_balances(42) ORDER BY 1";
    for _repeat in 0..2 {
        for block in [sale, expiry, refund] {
            sql(&uri, block).await;
        }
        assert_eq!(
            sql(&uri, balances).await,
            ["free 0", "gems 700", "paid 430", "points-2026-11 0", "sword 1"]
        );
    }
    let points = r#"SELECT ledger.ledger_grant(42, 'late', '{"points-2026-11": 7}', unfenced => true)"#;
    sql(&uri, points).await;
    sql(&uri, &expiry.replace("run-1", "run-2")).await;
    assert!(sql(&uri, balances).await.contains(&"points-2026-11 0".to_owned()));
}
