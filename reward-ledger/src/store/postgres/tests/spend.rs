//! `ledger_spend`, and its void.

use tokio_postgres::Client;

use super::application::{opened, run};
use super::is_sound;
use super::job::{expect, race};
use crate::ledger::Ledger;

/// Player 7 has 500 gold.
const SHOP: &str = r#"
    CREATE TABLE wallet (player text, item text, balance bigint NOT NULL, note text, PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, 0) ON CONFLICT DO NOTHING;
        UPDATE wallet SET balance = balance + entry.amount, note = ledger_entry_kind()
        WHERE player = entry.player_id AND item = entry.item RETURNING balance $$;
    SELECT ledger_set_wallet('credit', spends => true, guarded => false);
    SELECT outcome FROM ledger_grant(7, 'pack', '{"gold": 500}', unfenced => true, source_key => 'pi_1')"#;
pub(super) const NEVER_NEGATIVE: &str = "ALTER TABLE wallet ADD CONSTRAINT solvent CHECK (balance >= 0)";
pub(super) const BALANCES: &str = "SELECT item, balance FROM wallet WHERE balance <> 0 ORDER BY player, item";
pub(super) const AUDIT: &str =
    "SELECT * FROM ledger_audit_wallet('SELECT player, item, balance FROM wallet')";
pub(super) const BUY: &str =
    r#"SELECT outcome FROM ledger_spend(7, 'shop:1', '{"gold": 100}', '{"axe": 1}', unfenced => true)"#;
const TAKE_BACK: &str = "SELECT outcome, delivery FROM ledger_void_event(7, 'shop:1', 'mistake')";
const CLAIMS: &str = "SELECT count(*) FROM reward_claim";

pub(super) async fn shop() -> (String, Ledger, Client) {
    let (url, ledger, session) = opened().await;
    assert_eq!(run(&session, SHOP).await, "applied");
    (url, ledger, session)
}

fn spend(event: &str, cost: &str) -> String {
    format!("SELECT outcome FROM ledger_spend(7, '{event}', '{cost}', unfenced => true)")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_spend_and_its_void_each_apply_once() {
    let (_, ledger, session) = shop().await;
    let kinds = "SELECT DISTINCT note FROM wallet";
    let older_report = "SELECT sum(amount) FROM reward_ledger WHERE item = 'gold'";
    let steps = [
        (BUY, "applied"),
        (BUY, "replayed"),
        (&BUY.replace("100", "101"), "FN003 reward_event_id"),
        (&spend("pack", r#"{"gold": 500}"#), "FN003 reward_event_id"),
        (BALANCES, "axe 1, gold 400"),
        (kinds, "spend"),
        (
            "SELECT items FROM ledger_get(7, 'shop:1')",
            r#"{"axe": "1", "gold": "-100"}"#,
        ),
        (older_report, "500"),
        (AUDIT, ""),
        (TAKE_BACK, "reversed wallet"),
        (TAKE_BACK, "voided wallet"),
        (BUY, "FN003 void"),
        (&TAKE_BACK.replace(":1", ":2"), "voided null"),
        (&BUY.replace(":1", ":2"), "FN003 void"),
        (BALANCES, "gold 500"),
        (kinds, "spend_reversal"),
        (AUDIT, ""),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn too_little_money_stores_nothing_and_is_decided_again() {
    let conditional = SHOP
        .split_once(";\n    SELECT")
        .unwrap()
        .0
        .replace("TABLE", "TABLE IF NOT EXISTS")
        .replace("CREATE FUNCTION", "CREATE OR REPLACE FUNCTION")
        .replace("RETURNING", "AND balance + entry.amount >= 0 RETURNING");
    for constraint in ["", NEVER_NEGATIVE, &conditional] {
        let (url, _ledger, session) = shop().await;
        let order = spend(
            "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11",
            r#"{"gold": 100, "wood": 2}"#,
        );
        let gather = r#"SELECT FROM ledger_grant(7, 'forest', '{"wood": 2}', unfenced => true)"#;
        let steps = [
            (constraint, ""),
            (&order, "FN010 wood"),
            (BALANCES, "gold 500"),
            (CLAIMS, "1"),
            (gather, ""),
            (&order, "applied"),
        ];
        expect(&session, &steps).await;
        let [first, second] = ["a", "b"].map(|event| spend(event, r#"{"gold": 300}"#));
        assert_eq!(race(&url, &first, &second).await, "FN010 gold");
        assert_eq!(run(&session, BALANCES).await, "gold 100");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_group_refuses_only_the_spends_that_are_not_covered() {
    let (_, ledger, session) = shop().await;
    let group = "SELECT coalesce(error_code, balances ->> 'gold') FROM ledger_grant_many((SELECT jsonb_agg(jsonb_build_object( \
         'player', 7, 'event', 'shop:' || price, 'cost', jsonb_build_object('gold', price), 'items', jsonb_build_object('axe', 1), \
         'unfenced', true)) FROM unnest('{900,100,450,350,60,50}'::int[]) price))";
    let steps = [
        (group, "FN010, 400, FN010, 50, FN010, 0"),
        (BALANCES, "axe 3"),
        (AUDIT, ""),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

/// Another transaction can change the wallet between two tries of a group. Here, the trigger stands in for it.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_spend_is_not_refused_because_of_one_that_is_not_stored() {
    let (_, _ledger, session) = shop().await;
    let sell_out = "CREATE SEQUENCE tries; \
         CREATE FUNCTION sell_out() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF nextval('tries') > 2 THEN RAISE 'sold out'; END IF; RETURN NEW; END $$; \
         CREATE TRIGGER sell_out BEFORE UPDATE ON wallet FOR EACH ROW WHEN (NEW.item = 'axe') EXECUTE FUNCTION sell_out()";
    let group = r#"SELECT coalesce(error_code, outcome) FROM ledger_grant_many('[
        {"player": 7, "event": "a", "cost": {"gold": 400}, "items": {"axe": 1}, "unfenced": true},
        {"player": 7, "event": "b", "cost": {"gold": 200}, "unfenced": true}]')"#;
    let steps = [(sell_out, ""), (group, "FN008, applied"), (BALANCES, "gold 300")];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_group_refuses_only_one_request_with_every_kind_of_player_id() {
    let (_, ledger, session) = shop().await;
    for player in ["8", "-8", "auth0|Ab1", "5F0C4A7E8A444C0E9A530D8F5C9B2A11"] {
        let group = format!(
            r#"SELECT coalesce(error_code, outcome) FROM ledger_grant_many('[
            {{"player": "{player}", "event": "a", "cost": {{"gold": 1}}, "unfenced": true}},
            {{"player": "{player}", "event": "b", "items": {{"gold": 5}}, "unfenced": true}}]')"#
        );
        assert_eq!(run(&session, &group).await, "FN010, applied", "{player}");
    }
    expect(
        &session,
        &[("SELECT sum(balance) FROM wallet", "520"), (AUDIT, "")],
    )
    .await;
    is_sound(&ledger).await;
}

/// Player 7 is the first to ask for the last axe. Before that request is stored, the shop closes for that player.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_shared_stock_is_not_used_up_by_a_request_that_is_not_stored() {
    let (_, _ledger, session) = shop().await;
    let stock = "CREATE SEQUENCE tries; CREATE TABLE stock (axes integer CHECK (axes >= 0)); INSERT INTO stock VALUES (1); \
         CREATE FUNCTION sell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF NEW.player = '7' AND nextval('tries') > 2 THEN RAISE 'closed'; END IF; \
           UPDATE stock SET axes = axes - 1; RETURN NEW; END $$; \
         CREATE TRIGGER sell BEFORE UPDATE ON wallet FOR EACH ROW WHEN (NEW.item = 'axe') EXECUTE FUNCTION sell()";
    let group = r#"SELECT coalesce(error_code, outcome) FROM ledger_grant_many('[
        {"player": 7, "event": "a", "items": {"axe": 1}, "unfenced": true},
        {"player": 8, "event": "a", "items": {"axe": 1}, "unfenced": true},
        {"player": 9, "event": "a", "items": {"axe": 1}, "unfenced": true}]')"#;
    let steps = [
        (stock, ""),
        (group, "FN008, applied, FN008"),
        (
            "SELECT player, balance, axes FROM wallet, stock WHERE item = 'axe'",
            "8 1 0",
        ),
        (AUDIT, ""),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_void_of_a_spend_is_whole_or_fails() {
    let (_, ledger, session) = shop().await;
    let steps = [
        (NEVER_NEGATIVE, ""),
        (BUY, "applied"),
        (&TAKE_BACK.replace(":1", ":1#2"), "FN003 reward_event_id"),
        (&spend("chop", r#"{"axe": 1}"#), "applied"),
        (TAKE_BACK, "FN008 solvent"),
        (BUY, "replayed"),
        ("SELECT ledger_set_wallet(NULL)", "0"),
        (TAKE_BACK, "55000 spends"),
        (BALANCES, "gold 400"),
        ("SELECT count(*) FROM reward_outbox", "0"),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_takes_spends_only_after_it_has_opted_in() {
    let (_, _ledger, session) = shop().await;
    let other = "CREATE FUNCTION other(ledger_entry) RETURNS bigint LANGUAGE sql AS 'SELECT credit($1)'; \
         SELECT ledger_set_wallet('other', guarded => false)";
    let group = r#"SELECT outcome, error_constraint FROM ledger_grant_many('[
        {"player": 7, "event": "a", "cost": {"gold": 1}, "unfenced": true},
        {"player": 7, "event": "b", "items": {"gold": 5}, "unfenced": true}]')"#;
    let steps = [
        (
            "SELECT ledger_set_wallet('credit', spends => false, guarded => false)",
            "0",
        ),
        (BUY, "55000 spends"),
        ("SELECT ledger_set_wallet('credit', spends => true)", "0"),
        ("SELECT ledger_set_wallet('credit')", "0"),
        (BUY, "applied"),
        (other, "0"),
        (group, "refused spends, applied null"),
        (BALANCES, "axe 1, gold 405"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_invalid_spend_is_refused() {
    let (_, _ledger, session) = shop().await;
    let many = "(SELECT jsonb_object_agg(n, 1) FROM generate_series(1, 32) n)";
    for (from, to) in [
        ("100", "0"),
        ("100", "-100"),
        ("100", "1.5"),
        (r#"'{"gold": 100}'"#, "NULL"),
        (r#"'{"gold": 100}'"#, "'{}'"),
        (r#"'{"axe": 1}'"#, many),
        ("axe", "gold"),
        ("axe", r"cost\tgold"),
        ("shop:1", "shop:undefined"),
        ("shop:1", "order-"),
    ] {
        assert_eq!(run(&session, &BUY.replace(from, to)).await, "23514", "{to}");
    }
    expect(&session, &[(BALANCES, "gold 500"), (CLAIMS, "1")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_that_stops_at_zero_does_not_sell_for_less() {
    let (_, _ledger, session) = shop().await;
    let stopping = "CREATE OR REPLACE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS \
         'UPDATE wallet SET balance = greatest(balance + entry.amount, 0) RETURNING balance'";
    run(&session, stopping).await;
    let result = run(&session, &spend("a", r#"{"gold": 900}"#)).await;
    assert_eq!(result, "FN008 wallet_function");
    assert_eq!(run(&session, BALANCES).await, "gold 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_server_inlines_the_functions_that_read_a_kind() {
    let (_, _ledger, session) = shop().await;
    let plan = run(
        &session,
        "EXPLAIN VERBOSE SELECT reward_is_part(receipt), reward_is_of_spend(receipt), \
           reward_history_kind(receipt, amount > 5) FROM reward_claim",
    )
    .await;
    assert!(plan.contains("substr(receipt"), "{plan}");
    for name in ["reward_receipt_kind", "reward_is_", "reward_history_kind"] {
        assert!(!plan.contains(name), "{plan}");
    }
}
