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
