//! What keeps a wallet equal to the ledger: the guard, the wallet audit, and the rules for spellings and test databases.

use super::application::run;
use super::job::expect;
use super::spend::{AUDIT, BALANCES, BUY, shop};
use super::{applied, gold, installed, is_sound};
use crate::testing::server::{PostgresServer, connect};

const GUARD: &str = "SELECT ledger_guard_balance('wallet', 'balance')";
const STRAY_WRITE: &str = "UPDATE wallet SET balance = 9 WHERE item = 'gold'";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guard_refuses_every_other_write_of_the_balance() {
    let (_, ledger, session) = shop().await;
    expect(&session, &[(GUARD, "1"), (GUARD, "0")]).await;
    for write in [
        STRAY_WRITE,
        "UPDATE wallet SET balance = balance",
        "UPDATE wallet SET player = '8'",
        "DELETE FROM wallet",
        "INSERT INTO wallet VALUES ('8', 'gold', 1)",
        "INSERT INTO wallet VALUES ('7', 'gold', 0) ON CONFLICT (player, item) DO UPDATE SET balance = 0",
        "SELECT credit(ROW(1, '7', 'a', 'gold', 1))",
        &format!("{BUY}; {STRAY_WRITE}"),
        "CREATE FUNCTION bonus() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.balance := 9; RETURN NEW; END'; \
         CREATE TRIGGER bonus BEFORE UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION bonus(); UPDATE wallet SET note = ''",
    ] {
        assert_eq!(run(&session, write).await, "FN011", "{write}");
    }
    applied(ledger.claim(gold(1, 7, "a").build().unwrap()).await.unwrap());
    let steps = [
        (BUY, "applied"),
        ("INSERT INTO wallet VALUES ('8', 'gold', 0)", ""),
        ("UPDATE wallet SET note = 'seen', player = player", ""),
        ("DELETE FROM wallet WHERE player = '8'", ""),
        (BALANCES, "axe 1, gold 900"),
        (
            "SELECT relation, column_name FROM ledger_guarded_balances()",
            "wallet balance",
        ),
        (&GUARD.replace("'balance'", "'note'"), "42703"),
        (&GUARD.replace(')', ", enabled => false)"), "1"),
        (STRAY_WRITE, ""),
        ("ALTER TABLE wallet ALTER balance SET DEFAULT 100", ""),
        (GUARD, "FN011"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guard_covers_each_key_by_which_the_wallet_finds_a_balance() {
    for key in [
        "ALTER TABLE wallet ADD id serial PRIMARY KEY, ADD UNIQUE (player, item)",
        "CREATE UNIQUE INDEX ON wallet (item, player)",
        "CREATE UNIQUE INDEX ON wallet (lower(player), item) WHERE player IS NOT NULL",
    ] {
        let (_, _ledger, session) = shop().await;
        let without_key = "ALTER TABLE wallet DROP CONSTRAINT wallet_pkey, ALTER player DROP NOT NULL";
        let steps = [
            (without_key, ""),
            (GUARD, "1"),
            (key, ""),
            (r#"ALTER TABLE wallet ADD "e-mail" text UNIQUE"#, ""),
            (GUARD, "23514"),
            (&GUARD.replace(')', ", owner => '{player, item}')"), "1"),
            (GUARD, "0"),
            ("UPDATE wallet SET player = '43'", "FN011"),
            ("UPDATE wallet SET player = NULL", "FN011"),
            ("UPDATE wallet SET item = 'gems'", "FN011"),
            (r#"UPDATE wallet SET player = player, "e-mail" = 'new'"#, ""),
            (BUY, "applied"),
            (BALANCES, "axe 1, gold 400"),
            (AUDIT, ""),
        ];
        expect(&session, &steps).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_wallet_audit_names_each_difference() {
    let (_, _ledger, session) = shop().await;
    let steps = [
        (BUY, "applied"),
        ("INSERT INTO wallet VALUES ('8', 'gold', 0)", ""),
        (AUDIT, ""),
        (STRAY_WRITE, ""),
        ("DELETE FROM wallet WHERE item = 'axe'", ""),
        ("INSERT INTO wallet VALUES ('no id', 'gold', 3)", ""),
        (
            AUDIT,
            "7 axe 0 1 0, 7 gold 9 400 1, 8 gold 9 0 1, no id gold 3 0 1",
        ),
        ("SELECT count(*) FROM ledger_audit_wallet('wallet')", "4"),
        ("SELECT ledger_audit_wallet('SELECT * FROM wallet')", "42601"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_spelling_of_a_known_uuid_opens_no_second_wallet() {
    let (_, ledger, session) = shop().await;
    assert_eq!(
        run(&session, "SELECT ledger_set_player_id_type('uuid')").await,
        "1"
    );
    for (player, event, balance) in [
        ("aaaaaaaa-8a44-4c0e-9a53-0d8f5c9b2a11", "a", "1"),
        ("AAAAAAAA-8A44-4C0E-9A53-0D8F5C9B2A11", "b", "2"),
        ("BBBBBBBB-8A44-4C0E-9A53-0D8F5C9B2A11", "a", "1"),
        ("bbbbbbbb8a444c0e9a530d8f5c9b2a11", "b", "2"),
    ] {
        let grant = format!(
            r#"SELECT balances ->> 'gold' FROM ledger_grant('{player}', '{event}', '{{"gold": 1}}', unfenced => true)"#
        );
        assert_eq!(run(&session, &grant).await, balance, "{player}");
    }
    assert_eq!(run(&session, AUDIT).await, "");
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_a_named_test_database_is_cleared() {
    let server = PostgresServer::shared().await;
    let admin = connect(&server.url("postgres")).await.unwrap();
    let grant = r#"SELECT outcome FROM ledger_grant(7, 'a', '{"gold": 1}', 'lock:player-7', 5)"#;
    for (name, cleared, then) in [
        ("contest", "55000 test_database", "FN001"),
        ("game_test", "1", "applied"),
    ] {
        run(&admin, &format!("CREATE DATABASE {name}")).await;
        let ledger = installed(&server.url(name)).await;
        let steps = [
            (grant, "applied"),
            (
                "SELECT outcome FROM ledger_void_event(7, 'a', 'refund')",
                "reversed",
            ),
            (
                "SELECT ledger_clear_for_test('other_test')",
                "55000 test_database",
            ),
            (&format!("SELECT ledger_clear_for_test('{name}')"), cleared),
            (&grant.replace('5', "1"), then),
        ];
        expect(&connect(&server.url(name)).await.unwrap(), &steps).await;
        is_sound(&ledger).await;
    }
}
