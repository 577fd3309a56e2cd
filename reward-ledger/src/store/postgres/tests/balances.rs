//! The balances that a ledger keeps on PostgreSQL.

use test_servers::sweep::sample;
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::application::{opened, run};
use super::job::expect;
use super::spend::{BALANCES, BUY, shop};
use crate::rewards::tests::Case;
use crate::testing::server::connect;
use crate::{Ledger, RewardError, Rewards, SettingError};

const KEEP: &str = "SELECT ledger_keep_balances()";
pub(super) const KEPT: &str = "SELECT item, balance FROM ledger_kept_balances(7)";
const PACK: &str =
    r#"SELECT outcome FROM ledger_grant(7, 'pack', '{"gold": 500}', unfenced => true, source_key => 'pi_1')"#;
pub(super) const REFUND: &str = "SELECT balances FROM ledger_void_source_key('pi_1', 'refunded')";
pub(super) const OWN_WALLET: &str = "
    CREATE TABLE wallet (player text, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + entry.amount RETURNING balance $$;
    SELECT ledger_set_wallet('credit', spends => true, guarded => false)";
const NEWCOMER: &str = r#"SELECT outcome FROM ledger_grant(8, 'gift', '{"gold": 1}', unfenced => true)"#;
/// A role with no privilege on the ledger's tables.
pub(super) const AS_GAME: &str =
    "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO pg_monitor; SET ROLE pg_monitor";

/// Player 7 has 500 gold.
pub(super) async fn keeping() -> (String, Ledger, Client) {
    let (url, ledger, session) = opened().await;
    expect(&session, &[(KEEP, "1"), (KEEP, "0"), (PACK, "applied")]).await;
    (url, ledger, session)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_with_kept_balances() {
    let (_, ledger, session) = opened().await;
    ledger.keep_balances().await.unwrap();
    for case in sample(6, Case::all()) {
        case.run(&ledger).await;
        case.check_balances(&ledger).await;
        let clear = "SELECT ledger_clear_for_test(current_database())";
        session.batch_execute(clear).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_or_earlier_claims_prevent_keeping_balances() {
    let (_, with_wallet, session) = shop().await;
    let (_, with_claims, other) = opened().await;
    assert_eq!(run(&other, PACK).await, "applied");
    for (ledger, cause) in [
        (with_wallet, "public.credit"),
        (with_claims, "already has claims"),
    ] {
        let refused = ledger.keep_balances().await;
        assert!(
            matches!(&refused, Err(SettingError::Refused { problem }) if problem.contains(cause)),
            "{refused:?}"
        );
        let read = Rewards::unfenced(ledger).balance(7, "gold").await;
        assert!(matches!(read, Err(RewardError::NoBalances { .. })), "{read:?}");
    }
    expect(&session, &[(BUY, "applied"), (BALANCES, "axe 1, gold 400")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_without_table_privileges_grants_spends_and_voids() {
    let (_, ledger, session) = keeping().await;
    // The gold of the bundle has the highest id, but is added first. The last two spends find no gold.
    let group = r#"SELECT string_agg(outcome, ' ') FROM ledger_grant_many('[
        {"player": 7, "event": "bundle", "items": {"axe": 1, "gold": 10}, "unfenced": true},
        {"player": 7, "event": "gift", "items": {"gold": 20}, "unfenced": true},
        {"player": 7, "event": "all", "cost": {"gold": 530}, "items": {"gems": 1}, "unfenced": true},
        {"player": 7, "event": "more", "cost": {"gold": 1}, "unfenced": true},
        {"player": 8, "event": "poor", "cost": {"gold": 1}, "unfenced": true}]')"#;
    let steps = [
        (AS_GAME, ""),
        (group, "applied applied applied refused refused"),
        (REFUND, r#"{"gold": "-500"}"#),
        (
            "SELECT outcome FROM ledger_void_event(7, 'all', 'mistake')",
            "reversed",
        ),
        (KEPT, "axe 1, gems 0, gold 30"),
    ];
    expect(&session, &steps).await;
    assert_eq!(ledger.audit().await.unwrap().violations, []);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_application_can_have_its_own_ledger_balances() {
    let (_, _ledger, session) = keeping().await;
    let own =
        "CREATE FUNCTION ledger_balances(player bigint) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$";
    let steps = [
        (own, ""),
        ("SELECT ledger_balances(7)", "own"),
        ("SELECT ledger_balances(7::bigint)", "own"),
        ("SELECT ledger_balances('7')", "own"),
        ("SELECT * FROM ledger_kept_balances('7')", "gold 500"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn balances_that_row_level_security_could_hide_are_not_read() {
    let (_, _ledger, session) = keeping().await;
    let read = "SELECT * FROM reward_balances('7', 'gold')";
    let steps = [
        ("GRANT SELECT ON ALL TABLES IN SCHEMA public TO pg_monitor", ""),
        (AS_GAME, ""),
        (read, "gold 500"),
        (
            "RESET ROLE; ALTER TABLE reward_kept_balance ENABLE ROW LEVEL SECURITY",
            "",
        ),
        (AS_GAME, ""),
        (read, "55000 kept_balances"),
        // This function runs as the table's owner.
        (KEPT, "gold 500"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_game_changes_to_its_own_table_without_losing_a_balance() {
    let (_, ledger, session) = keeping().await;
    let steps = [
        (OWN_WALLET, "0"),
        (KEEP, "55000 settings"),
        (KEPT, "55000 kept_balances"),
        (BUY, "55000 balances"),
        (REFUND, "55000 balances"),
        ("SELECT ledger_fill_wallet('wallet')", "1"),
        (BUY, "applied"),
        (BALANCES, "axe 1, gold 400"),
        ("TABLE ledger_kept_balances", ""),
    ];
    expect(&session, &steps).await;
    assert!(!ledger.settings().await.unwrap().keeps_balances());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_is_served_before_its_fill_if_its_balances_were_copied() {
    let (_, _ledger, session) = keeping().await;
    let steps = [
        (OWN_WALLET, "0"),
        (NEWCOMER, "55000 balances"),
        ("INSERT INTO wallet VALUES (7, 'gold', 499)", ""),
        (BUY, "55000 balances"),
        ("UPDATE wallet SET balance = 500", ""),
        (NEWCOMER, "applied"),
        (BUY, "applied"),
        (REFUND, r#"{"gold": "-100"}"#),
        (BALANCES, "axe 1, gold -100, gold 1"),
        ("SELECT ledger_fill_wallet('wallet')", "0"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_first_entry_before_the_fill_is_refused_if_the_wallet_rejects_every_trial() {
    let (_, _ledger, session) = keeping().await;
    let returns_null = "CREATE OR REPLACE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        UPDATE wallet SET balance = balance + entry.amount WHERE player = entry.player_id RETURNING balance $$";
    let steps = [
        (OWN_WALLET, "0"),
        (
            "ALTER TABLE wallet ADD CONSTRAINT known CHECK (player <> '7')",
            "",
        ),
        (NEWCOMER, "55000 balances"),
        ("ALTER TABLE wallet DROP CONSTRAINT known", ""),
        ("INSERT INTO wallet VALUES (8, 'gold', 0)", ""),
        (returns_null, ""),
        (NEWCOMER, "55000 balances"),
        ("SELECT balance FROM wallet", "0"),
        ("INSERT INTO wallet VALUES (7, 'gold', 500)", ""),
        (NEWCOMER, "applied"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_first_entry_before_the_fill_needs_one_balance_that_is_not_busy() {
    let (url, _ledger, session) = keeping().await;
    let other = connect(&url).await.unwrap();
    let second = r#"SELECT outcome FROM ledger_grant(9, 'pack', '{"gold": 20}', unfenced => true)"#;
    let copy = "INSERT INTO wallet VALUES (7, 'gold', 500), (9, 'gold', 20)";
    expect(&session, &[(second, "applied"), (OWN_WALLET, "0"), (copy, "")]).await;
    expect(&other, &[("BEGIN; UPDATE wallet SET balance = balance", "")]).await;
    expect(&session, &[(NEWCOMER, "55000 balances")]).await;
    let one_row = "COMMIT; BEGIN; UPDATE wallet SET balance = balance WHERE player = '7'";
    expect(&other, &[(one_row, "")]).await;
    expect(&session, &[(NEWCOMER, "applied")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_first_entry_before_the_fill_is_checked_against_any_other_balance() {
    let (_, _ledger, session) = opened().await;
    let voided = r#"
        SELECT ledger_grant(n, 'pack', '{"gold": 1}', unfenced => true) FROM generate_series(100, 200) n;
        SELECT ledger_void_event(n, 'pack', 'refunded') FROM generate_series(100, 200) n;
        SELECT outcome FROM ledger_grant(300, 'pack', '{"gems": 1, "gold": 1}', unfenced => true, source_key => 'pi_1')"#;
    let other_item = r#"SELECT outcome FROM ledger_grant(300, 'gift', '{"axe": 1}', unfenced => true)"#;
    let spend = r#"SELECT outcome FROM ledger_spend(300, 'shop', '{"gems": 1}', unfenced => true)"#;
    let steps = [
        (KEEP, "1"),
        (voided, "applied"),
        (OWN_WALLET, "0"),
        (NEWCOMER, "55000 balances"),
        (other_item, "55000 balances"),
        ("INSERT INTO wallet VALUES (300, 'gems', 1), (300, 'gold', 1)", ""),
        (other_item, "applied"),
        (spend, "applied"),
        // The gold is no sample for the gems, because its own reversal is not applied yet.
        (REFUND, r#"{"gems": "-1", "gold": "0"}"#),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn removing_the_wallet_by_mistake_loses_no_balance() {
    let (_, _ledger, session) = keeping().await;
    let steps = [
        ("SELECT ledger_set_wallet(NULL)", "0"),
        (REFUND, "55000 wallet_function"),
        (KEEP, "1"),
        (KEPT, "gold 500"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn kept_balances_follow_a_renamed_schema() {
    let (_, _ledger, session) = keeping().await;
    let rename = "ALTER SCHEMA public RENAME TO books; SET search_path = books";
    expect(
        &session,
        &[(rename, ""), (BUY, "applied"), (KEPT, "axe 1, gold 400")],
    )
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_backlog_that_overflows_a_balance_names_it_and_is_credited_after_a_void() {
    let (_, _ledger, session) = opened().await;
    let typo = r#"SELECT ledger_grant(7, 'typo', '{"gold": "9223372036854775807"}', unfenced => true)"#;
    session.batch_execute(&format!("{PACK}; {typo}")).await.unwrap();
    let credit = "SELECT ledger_keep_balances(pending => 'credit')";

    let error = session.batch_execute(credit).await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    assert!(message.contains(r#""gold" of player 7"#), "{message}");

    let repair = format!("SELECT ledger_void_event(7, 'typo', 'mistyped'); {credit}; {KEPT}");
    assert_eq!(run(&session, &repair).await, "gold 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn concurrent_starts_and_spends_never_overdraw() {
    let (_, ledger, _) = opened().await;
    let starts = JoinSet::from_iter([(); 4].map(|()| {
        let ledger = ledger.clone();
        async move { ledger.keep_balances().await.unwrap() }
    }));
    starts.join_all().await;
    let callers = (0..64).map(|order| (order, Rewards::unfenced(ledger.clone())));
    let spends = JoinSet::from_iter(callers.map(|(order, rewards)| async move {
        rewards.grant(order % 4, "pack", [("gold", 50)]).await.unwrap();
        match rewards
            .spend(order % 4, format!("shop:{order}"), [("gold", 7)])
            .await
        {
            Err(RewardError::InsufficientBalance { .. }) => None,
            spent => Some(spent.unwrap()),
        }
    }));
    assert_eq!(spends.join_all().await.into_iter().flatten().count(), 4 * 7);
    for player in 0..4 {
        let left = Rewards::unfenced(ledger.clone()).balance(player, "gold").await;
        assert_eq!(left.unwrap(), 1);
    }
}
