//! Ordered costs in SQL, beyond the shared cases.

use super::application::run;
use super::balances::{KEPT, OWN_WALLET, keeping};
use super::is_sound;
use super::job::{expect, race};
use super::spend::shop;

const FREE: &str = r#"SELECT outcome FROM ledger_grant(7, 'gift', '{"free": 30}', unfenced => true)"#;
const SPEND: &str =
    "SELECT outcome, split FROM ledger_spend_in_order(7, 'shop', 100, '{free,gold}', unfenced => true)";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ordered_cost_in_a_group_sees_the_earlier_requests() {
    let (_, ledger, session) = keeping().await;
    let group = r#"SELECT outcome, coalesce(error_code, balances::text) FROM ledger_grant_many('[
        {"player": 7, "event": "gift", "items": {"free": 30}, "unfenced": true},
        {"player": 7, "event": "a", "cost": {"amount": 20, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "b", "cost": {"amount": "20", "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "c", "cost": {"amount": 491, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "d", "cost": {"amount": 1, "from": ["gold", 5]}, "unfenced": true},
        {"player": 7, "event": "e", "cost": {"amount": 1, "from": ["gold"], "gold": 1}, "unfenced": true},
        {"player": 7, "event": "a", "cost": {"amount": 20, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "f", "cost": {"gold": 90}, "unfenced": true}]')"#;
    let expected = [
        r#"applied {"free": "30"}"#,
        r#"applied {"split": {"free": "20"}, "balances": {"free": "10"}}"#,
        r#"applied {"split": {"free": "10", "gold": "10"}, "balances": {"free": "0", "gold": "490"}}"#,
        "refused FN010",
        "refused 23514",
        "refused 23514",
        r#"replayed {"split": {"free": "20"}, "balances": null}"#,
        r#"applied {"gold": "400"}"#,
    ];
    expect(
        &session,
        &[(group, &expected.join(", ")), (KEPT, "free 0, gold 400")],
    )
    .await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_ordered_costs_of_different_players_are_written_together() {
    let (_, ledger, session) = keeping().await;
    let gifts = "SELECT count(*) FROM generate_series(1, 3) n,
        ledger_grant(n, 'gift', jsonb_build_object('free', 10 * n, 'gold', 100), unfenced => true)";
    let group = r#"SELECT outcome, balances FROM ledger_grant_many('[
        {"player": 1, "event": "a", "cost": {"amount": 25, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 2, "event": "a", "cost": {"gold": 5}, "items": {"sword": 1}, "unfenced": true},
        {"player": 3, "event": "a", "cost": {"amount": 25, "from": ["free", "gold"]}, "items": {"axe": 1},
            "resource": "shop", "token": 1},
        {"player": 7, "event": "shop", "cost": {"amount": 100, "from": ["free", "gold"]}, "unfenced": true}]')"#;
    let expected = [
        r#"applied {"split": {"free": "10", "gold": "15"}, "balances": {"free": "0", "gold": "85"}}"#,
        r#"applied {"gold": "95", "sword": "1"}"#,
        r#"applied {"split": {"free": "25"}, "balances": {"axe": "1", "free": "5"}}"#,
        r#"replayed {"split": {"gold": "100"}, "balances": null}"#,
    ];
    let writes = "SELECT calls FROM pg_stat_xact_user_functions WHERE funcname = 'ledger_internal_grant'";
    let steps = [
        (gifts, "3"),
        (SPEND, r#"applied {"gold": "100"}"#),
        ("BEGIN; SET LOCAL track_functions = 'pl'", ""),
        (group, &expected.join(", ")),
        (writes, "1"),
        ("COMMIT", ""),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ordered_cost_that_overdraws_fails_by_itself() {
    let (_, ledger, session) = keeping().await;
    let group = r#"SELECT coalesce(error_code, outcome), balances -> 'split' FROM ledger_grant_many('[
        {"player": 8, "event": "a", "cost": {"amount": 1, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "a", "cost": {"amount": 20, "from": ["free", "gold"]}, "unfenced": true}]')"#;
    let steps = [
        (group, r#"FN010 null, applied {"gold": "20"}"#),
        (KEPT, "gold 480"),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

/// Nothing refuses these requests, so only their shared player keeps them from being split together.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_ordered_costs_of_a_repeated_player_are_split_in_turn() {
    let (_, ledger, session) = keeping().await;
    let group = r#"SELECT balances -> 'split' FROM ledger_grant_many('[
        {"player": 7, "event": "gift", "items": {"free": 30}, "unfenced": true},
        {"player": 7, "event": "a", "cost": {"amount": 20, "from": ["free", "gold"]}, "unfenced": true},
        {"player": 7, "event": "b", "cost": {"amount": 20, "from": ["free", "gold"]}, "unfenced": true}]')"#;
    let splits = r#"null, {"free": "20"}, {"free": "10", "gold": "10"}"#;
    expect(&session, &[(group, splits), (KEPT, "free 0, gold 490")]).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ordered_cost_is_split_after_the_players_open_transaction() {
    let fenced = SPEND.replace("unfenced => true", "resource => 'shop', token => 1");
    for spend in [SPEND, &fenced] {
        let (url, _ledger, session) = keeping().await;
        assert_eq!(
            race(&url, FREE, spend).await,
            r#"applied {"free": "30", "gold": "70"}"#
        );
        assert_eq!(run(&session, KEPT).await, "free 0, gold 430");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ordered_cost_needs_kept_balances_a_current_token_and_its_own_function() {
    let (_, _ledger, session) = shop().await;
    let cost = r#"{"amount": 100, "from": ["free", "gold"]}"#;
    let steps = [
        (SPEND, "55000 spends"),
        (
            &format!("SELECT ledger_record_paid(7, 'shop', cost => '{cost}')"),
            "23514",
        ),
    ];
    expect(&session, &steps).await;

    let (_, _ledger, session) = keeping().await;
    let steps = [
        (
            &*format!("SELECT ledger_spend(7, 'shop', '{cost}', unfenced => true)"),
            "23514",
        ),
        (&SPEND.replace("'{free,gold}'", "NULL"), "23514"),
        (&SPEND.replace("100", "NULL"), "23514"),
        ("SELECT ledger_fence('shop', 2)", "2"),
        (
            &SPEND.replace("unfenced => true", "resource => 'shop', token => 1"),
            "FN001",
        ),
        (KEPT, "gold 500"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paid_ordered_cost_is_replayed_after_the_move_to_a_wallet_function() {
    let (_, _ledger, session) = keeping().await;
    let steps = [
        (FREE, "applied"),
        (SPEND, r#"applied {"free": "30", "gold": "70"}"#),
        (OWN_WALLET, "0"),
        ("SELECT ledger_fill_wallet('wallet')", "1"),
        (SPEND, r#"replayed {"free": "30", "gold": "70"}"#),
        (&SPEND.replace("shop", "other"), "55000 spends"),
    ];
    expect(&session, &steps).await;
}
