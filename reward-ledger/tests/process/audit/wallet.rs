//! `audit --wallet`, and the reports on a ledger with spends.

use reward_ledger::testing::server::{PostgresServer, execute};
use reward_ledger::{Ledger, PostgresStore};

use crate::postgres::shop::{ALLOW_SPENDS, GOLD, shop};
use crate::postgres::{Service, apply_remedy, fails, run, sql, wait_for_value};
use crate::program::Exit;
use crate::{done, refused};

const CLEAN: &str = "the wallet was checked";
const DECLARE: &str = "SELECT ledger_set_stops_at_zero(true)";

fn audit(store: &str, balances: &str) -> Exit {
    crate::program::run(store, &["audit", "--wallet", balances])
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_difference_is_named() {
    let store = shop(5).await;
    done(&audit(&store, "wallet"), CLEAN);
    done(
        &audit(&store, "SELECT player, 'gold', balance FROM wallet;"),
        CLEAN,
    );
    let changes = "ALTER TABLE wallet DROP CONSTRAINT wallet_pkey; UPDATE wallet SET balance = 499 WHERE player = 1; \
         DELETE FROM wallet WHERE player IN (2, 3); \
         INSERT INTO wallet VALUES (3, 'gold', 200), (3, 'gold', 300), (8, 'gems', 7), (9, 'gold', 0)";
    sql(&store, changes).await;
    let exit = audit(&store, "wallet");
    let mut named = Vec::from_iter(exit.stderr.lines());
    named.sort_unstable();
    assert_eq!(
        named,
        [
            r#"wallet: player 1 has 499 "gold" in the wallet; the ledger has 500"#,
            r#"wallet: player 2 has 0 "gold" in the wallet; the ledger has 500"#,
            r#"wallet: player 3 has 500 "gold" in 2 wallet rows instead of one; the ledger has 500"#,
            r#"wallet: player 8 has 7 "gems" in the wallet; the ledger has 0"#,
        ]
    );
    assert_eq!(exit.code, Some(4));

    let ledger = Ledger::open(PostgresStore::open(&store).await.unwrap());
    let (mut report, mut found) = (ledger.audit().await.unwrap(), 0);
    assert!(report.is_clean() && !report.wallet_checked);
    let many = "SELECT p, 'gold', 1 FROM generate_series(1, 5000) p";
    ledger
        .audit_wallet(many, &mut report, |_| found += 1)
        .await
        .unwrap();
    assert_eq!(
        (found, report.violations.len(), report.wallet_checked),
        (5000, 1000, true)
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_that_was_not_read_never_passes() {
    let store = shop(1).await;
    let service = Service::start(&store, "");
    let url = format!("http://{}", service.http.address);
    for store in [&store, &url] {
        done(&run(store, "audit"), "the wallet was not checked");
        done(&run(store, "audit --json"), r#""wallet_checked":false"#);
    }
    assert_eq!(audit(&url, "wallet").code, Some(2));
    assert_eq!(
        service
            .http
            .post("/v1/audit", r#"{"books": [], "wallet": "wallet"}"#)
            .0,
        400
    );
    fails(audit("memory:", "wallet"), &["postgres://"]);
    fails(audit(&store, "walet"), &["walet"]);
    fails(audit(&store, "SELECT player, balance FROM wallet"), &["columns"]);
    fails(
        audit(&store, "SELECT 1, 'gold', credit((1, '1', 'e', 'gold', 5))"),
        &["read-only"],
    );
    assert_eq!(sql(&store, GOLD).await, ["500"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_only_reads_can_audit_the_wallet() {
    let (server, store) = (PostgresServer::shared().await, shop(1).await);
    let name = sql(&store, "SELECT current_database()").await.remove(0);
    sql(&store, &format!("CREATE ROLE {name} LOGIN")).await;
    let reader = server.uri(&name, &name);
    apply_remedy(&store, &fails(run(&reader, "audit"), &["GRANT SELECT"])).await;
    fails(audit(&reader, "wallet"), &["permission denied for table wallet"]);
    sql(&store, &format!("GRANT SELECT ON wallet TO {name}")).await;
    done(&audit(&reader, "wallet"), CLEAN);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn writes_during_an_audit_are_no_difference() {
    let store = shop(3).await;
    // A sequence is not transactional, so it can pause and resume a snapshot's query.
    let gate = "CREATE SEQUENCE gate; CREATE FUNCTION wait_for_gate() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN \
         WHILE NOT (SELECT is_called FROM gate) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN true; END $$";
    sql(&store, gate).await;
    let audited = store.clone();
    let paused =
        tokio::task::spawn_blocking(move || audit(&audited, "SELECT * FROM wallet WHERE wait_for_gate()"));
    let sleeping =
        "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
    wait_for_value(&store, sleeping, "1").await;
    done(&run(&store, &crate::postgres::claim(2)), "applied");
    done(&run(&store, "void 3 pack --reason refund"), "reversed");
    sql(&store, "SELECT nextval('gate')").await;
    done(&paused.await.unwrap(), CLEAN);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn costs_are_shown_apart_from_grants() {
    let store = shop(1).await;
    sql(&store, ALLOW_SPENDS).await;
    let spends = r#"SELECT ledger_spend(1, 'kept', '{"gold": 100}', '{"sword": 1}', unfenced => true),
        ledger_spend(1, 'returned', '{"gold": 30}', '{"sword": 1}', unfenced => true),
        ledger_spend(1, 'fee', '{"gold": 5}', unfenced => true)"#;
    sql(&store, spends).await;
    let service = Service::start(&store, "");
    let url = format!("http://{}", service.http.address);
    for store in [&url, &store] {
        for (line, expected) in [
            ("void 1 returned --reason support", "reversed"),
            (
                "totals 1",
                "395 gold (500 granted, 0 reversed, 105 spent)\n1 sword (2 granted, 1 reversed)",
            ),
            ("get 1 kept", "100 gold spent by player 1"),
            ("find --item gold", "5 gold spent by player 1"),
            ("audit", "no violation\nacross items: 501 granted, 105 spent"),
        ] {
            done(&run(store, line), expected);
        }
    }
    done(&audit(&store, "wallet"), CLEAN);

    // The filter refunds no cost, and a dead letter is not expected in the wallet.
    refused(
        &run(&store, "reverse --item gold --expect 1 --reason mistake"),
        "still owed",
    );
    assert_eq!(sql(&store, GOLD).await, ["395"]);
    done(&audit(&store, "wallet"), CLEAN);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_debt_that_the_wallet_forgave_is_a_warning() {
    let store = shop(2).await;
    let stop_at_zero = "ALTER TABLE wallet DROP CONSTRAINT wallet_balance_check;
        CREATE OR REPLACE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
            UPDATE wallet SET balance = CASE ledger_entry_kind()
                WHEN 'reversal' THEN greatest(0, balance + entry.amount) ELSE balance + entry.amount END
            WHERE player = entry.player_id::bigint RETURNING balance $$";
    sql(&store, &format!("{stop_at_zero}; {ALLOW_SPENDS}; {DECLARE}")).await;
    for (call, gold) in [
        (
            r#"ledger_spend(1, 'a', '{"gold": 400}', unfenced => true)"#,
            "600",
        ),
        ("ledger_void_event(1, 'pack', 'refund')", "500"),
        (r#"ledger_grant(1, 'b', '{"gold": 70}', unfenced => true)"#, "570"),
        (r#"ledger_spend(1, 'c', '{"gold": 30}', unfenced => true)"#, "540"),
        ("ledger_void_event(1, 'b', 'refund')", "500"),
        ("ledger_void_event(1, 'a', 'mistake')", "900"),
    ] {
        sql(&store, &format!("SELECT {call}")).await;
        assert_eq!(sql(&store, GOLD).await, [gold]);
        done(&audit(&store, "wallet"), CLEAN);
    }
    let warning = r#"stopped at zero: 1 (player 1 has 400 "gold" in the wallet; the ledger has -30)"#;
    let exit = audit(&store, "wallet");
    assert!(exit.stderr.contains(warning), "{exit:#?}");

    let differing = "SELECT player FROM ledger_audit_wallet('wallet') ORDER BY 1";
    assert!(sql(&store, differing).await.is_empty());
    for change in ["balance + 1", "balance - 2", "0"] {
        sql(&store, &format!("UPDATE wallet SET balance = {change}")).await;
        assert_eq!(sql(&store, differing).await, ["1", "2"], "{change}");
        assert_eq!(audit(&store, "wallet").code, Some(4));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_declared_wallet_forgives_a_debt() {
    let store = shop(1).await;
    let deleted_debt = r#"ALTER TABLE wallet DROP CONSTRAINT wallet_balance_check;
        SELECT ledger_spend(1, 'a', '{"gold": 400}', unfenced => true);
        SELECT ledger_void_event(1, 'pack', 'refund');
        DELETE FROM wallet;
        SELECT ledger_grant(1, 'b', '{"gold": 500}', unfenced => true)"#;
    sql(&store, &format!("{ALLOW_SPENDS}; {deleted_debt}")).await;
    let exit = audit(&store, "wallet");
    assert_eq!(exit.code, Some(4), "{exit:#?}");
    assert_eq!(
        exit.stderr.trim_end(),
        "wallet: player 1 has 500 \"gold\" in the wallet; the ledger has 100; \
         if the wallet stops refunds at zero, declare that with ledger_set_stops_at_zero(true)"
    );

    let differences = "SELECT count(*) FROM ledger_audit_wallet('wallet')";
    let another = "CREATE FUNCTION other(ledger_entry) RETURNS bigint LANGUAGE sql AS 'SELECT credit($1)';
        SELECT ledger_set_wallet('other', guarded => false)";
    for (change, count, code) in [
        (DECLARE, "0", 0),
        (ALLOW_SPENDS, "0", 0),
        (another, "1", 4),
        ("SELECT ledger_set_wallet(NULL)", "1", 4),
        (DECLARE, "0", 0),
        ("SELECT ledger_set_stops_at_zero(false)", "1", 4),
    ] {
        sql(&store, change).await;
        assert_eq!(sql(&store, differences).await, [count], "{change}");
        assert_eq!(audit(&store, "wallet").code, Some(code), "{change}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rows_that_a_policy_hides_are_an_error_and_no_difference() {
    let (server, store) = (PostgresServer::shared().await, shop(3).await);
    let name = sql(&store, "SELECT current_database()").await.remove(0);
    let role = format!(
        "CREATE ROLE {name} LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}; \
         GRANT SELECT ON reward_claim_number TO {name}; ALTER TABLE wallet ENABLE ROW LEVEL SECURITY"
    );
    sql(&store, &role).await;
    let reader = server.uri(&name, &name);
    for balances in [
        "wallet",
        "SELECT player, item, sum(balance) FROM wallet GROUP BY 1, 2",
    ] {
        fails(audit(&reader, balances), &["row-level security", "\"wallet\""]);
    }

    sql(&store, "CREATE POLICY all_rows ON wallet USING (true)").await;
    done(&audit(&reader, "wallet"), CLEAN);
    sql(&store, "UPDATE wallet SET balance = 0 WHERE player = 1").await;
    assert_eq!(audit(&reader, "wallet").code, Some(4));

    sql(&store, "ALTER TABLE reward_claim ENABLE ROW LEVEL SECURITY").await;
    let in_sql = execute(&reader, "SELECT ledger_audit_wallet('wallet')").await;
    assert!(format!("{in_sql:?}").contains("row-level security"), "{in_sql:?}");
}
