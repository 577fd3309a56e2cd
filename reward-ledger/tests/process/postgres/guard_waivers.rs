//! A wallet needs a guard or a waiver, and the guard refuses to delete a balance.

use reward_ledger::testing::server::execute;

use super::restores::shell;
use super::shop::{GOLD, WALLET, shop};
use super::transactions_page::blocks;
use super::{PostgresServer, claim, empty_database, fails, run, sql};
use crate::done;
use crate::migrate::options::assert_problem;
use crate::sql_files::read_dump;

const OWN_TABLES: &str = include_str!("../../../../docs/ledger/own-tables.md");
const GUARD: &str = "SELECT ledger_guard_balance('wallet', 'balance')";
const UNGUARD: &str = "SELECT ledger_guard_balance('wallet', 'balance', enabled => false)";
const STATE: &str = "SELECT state FROM ledger_wallet_guard()";
const GRANT: &str = r#"SELECT outcome FROM ledger_grant(1, 'quest', '{"gold": 70}', unfenced => true)"#;
const REMEDIES: [&str; 2] = ["ledger_guard_balance", "guarded => false"];

async fn assert_refused(store: &str, statement: &str, texts: &[&str]) {
    let error = format!("{:?}", execute(store, statement).await.unwrap_err());
    assert!(texts.iter().all(|text| error.contains(text)), "{error}");
}

async fn database() -> String {
    let server = PostgresServer::shared().await;
    server.uri("postgres", &empty_database(server).await)
}

/// Player 1 has 500 gold in a guarded wallet without a waiver.
async fn guarded() -> String {
    let store = crate::postgres_ledger().await;
    sql(&store, &WALLET.replace(", guarded => false", ", spends => true")).await;
    sql(&store, GUARD).await;
    let pack = r#"SELECT ledger_grant(1, 'pack', '{"gold": 500}', unfenced => true, source_key => 'pi_1')"#;
    sql(&store, pack).await;
    store
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_entry_reaches_a_wallet_without_a_guard() {
    let store = guarded().await;
    for (remove, restore) in [
        (UNGUARD, GUARD),
        (
            "ALTER TABLE wallet DISABLE TRIGGER USER",
            "ALTER TABLE wallet ENABLE TRIGGER USER",
        ),
    ] {
        sql(&store, remove).await;
        for call in [
            GRANT,
            r#"SELECT ledger_spend(1, 'shop', '{"gold": 1}', unfenced => true)"#,
            r#"SELECT ledger_grant_many('[{"player": 1, "event": "a", "items": {"gold": 1}, "unfenced": true}]')"#,
            "SELECT ledger_refund_part('pi_1', 1, 2, 'refund')",
            "SELECT ledger_void_source_key('pi_1', 'refund')",
            r#"SELECT ledger_payment_step('lock:order-1', 7, '{"intent": "pay", "order_id": "1", "currency": "usd",
                "amount": 499, "gateway": "stripe", "key_lifetime_ms": 86400000}')"#,
        ] {
            assert_refused(&store, call, &REMEDIES).await;
        }
        for line in [
            &claim(2),
            "reverse --player 1 --reason refund",
            "serve --listen 127.0.0.1:0",
        ] {
            fails(run(&store, line), &REMEDIES);
        }
        assert_problem(&store, "has no guard");
        assert_eq!(sql(&store, STATE).await, ["missing"]);
        done(&run(&store, "audit"), "1 claim of 1 player, 0 reversals");
        sql(&store, restore).await;
    }
    assert_eq!(sql(&store, GRANT).await, ["applied"]);
    assert_eq!(sql(&store, GOLD).await, ["570"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_waiver_lasts_until_it_is_withdrawn_and_covers_one_function() {
    let store = shop(1).await;
    let other =
        "CREATE FUNCTION other(entry ledger_entry) RETURNS bigint LANGUAGE sql AS 'SELECT credit(entry)'";
    sql(&store, other).await;
    assert_refused(&store, "SELECT ledger_set_wallet('other')", &REMEDIES).await;
    for (arguments, state) in [
        ("'credit'", "waived"),
        ("'credit', spends => true", "waived"),
        ("'other', true, guarded => false", "waived"),
        ("'other', guarded => true", "missing"),
        ("'credit'", "missing"),
    ] {
        sql(&store, &format!("SELECT ledger_set_wallet({arguments})")).await;
        assert_eq!(sql(&store, STATE).await, [state], "{arguments}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn one_tenants_guard_does_not_count_for_another() {
    let store = guarded().await;
    done(&run(&store, "migrate --schema world2"), "");
    let wallet = WALLET.replace(", guarded => false", "");
    sql(&store, &format!("SET search_path = world2; {wallet}")).await;
    fails(run(&store, &format!("{} --schema world2", claim(2))), &REMEDIES);
    done(&run(&store, &format!("{} --schema public", claim(2))), "applied");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgraded_wallet_without_a_guard_keeps_paying_under_the_upgrades_waiver() {
    let (server, store) = (PostgresServer::shared().await, database().await);
    sql(&store, &read_dump("0.8.0/postgres")).await;
    sql(&store, UNGUARD).await;
    let name = empty_database(server).await;
    let copy = server.uri("postgres", &name);
    let script = format!("pg_dump --schema-only '{store}' | psql -X1 -v ON_ERROR_STOP=1 -f - '{copy}'");
    shell(server, &name, &std::env::temp_dir(), &script).await;

    for store in [&store, &copy] {
        for line in ["migrate", "migrate --check"] {
            let exit = run(store, line);
            done(&exit, "up to date");
            assert!(exit.stderr.contains("has no guard"), "{exit:#?}");
        }
        sql(store, "SELECT ledger_set_wallet('credit', spends => true)").await;
        assert_eq!(sql(store, STATE).await, ["waived_by_upgrade"]);
        assert_eq!(sql(store, GRANT).await, ["applied"]);
        assert!(!run(store, "export").stdout.contains("wallet_guard"));
    }
    for (store, remedy, state) in [
        (&store, GUARD, "guarded"),
        (
            &copy,
            "SELECT ledger_set_wallet('credit', guarded => false)",
            "waived",
        ),
    ] {
        sql(store, remedy).await;
        assert_eq!(sql(store, STATE).await, [state]);
        assert!(!run(store, "migrate --check").stderr.contains("guard"));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_names_the_call_that_makes_a_guard_refuse_deletions() {
    let store = database().await;
    sql(&store, &read_dump("0.8.0/postgres")).await;
    let upgrade = run(&store, "migrate");
    assert!(upgrade.stderr.contains("be deleted"), "{upgrade:#?}");
    assert_eq!(sql(&store, GRANT).await, ["applied"]);
    assert_eq!(sql(&store, GUARD).await, ["1"]);
    assert_refused(&store, "DELETE FROM wallet", &["FN011"]).await;
    // A wallet that had a guard has no waiver.
    sql(&store, UNGUARD).await;
    assert_eq!(sql(&store, STATE).await, ["missing"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_balance_is_deleted_only_on_purpose() {
    let store = guarded().await;
    let members = "CREATE TABLE member (id bigint PRIMARY KEY); INSERT INTO member VALUES (1), (2), (42);
        ALTER TABLE wallet ADD FOREIGN KEY (player) REFERENCES member ON DELETE CASCADE;
        INSERT INTO wallet VALUES (2, 'gold', 0)";
    sql(&store, members).await;
    sql(&store, &GRANT.replace("(1,", "(42,")).await;
    let [_, erase] = blocks(OWN_TABLES, "Erasing an account");
    let erase = erase.replace("ledger.", "");
    for delete in [
        "DELETE FROM wallet WHERE player = 1",
        "DELETE FROM member WHERE id = 1",
        &format!("{erase}; DELETE FROM wallet WHERE player = 1"),
    ] {
        assert_refused(&store, delete, &["FN011", "reward.erase_balances", "TRUNCATE"]).await;
    }
    sql(&store, "DELETE FROM member WHERE id = 2").await;
    assert_eq!(sql(&store, "SELECT player FROM wallet").await, ["1"]);
    done(&run(&store, "audit --wallet wallet"), "no violation");
    sql(&store, "TRUNCATE wallet").await;
}
