//! Only grants, spends and voids change the balances that a ledger keeps.

use super::balances::{AS_GAME, KEPT, REFUND, keeping};
use super::job::expect;
use super::spend::BUY;

const REBUILD: &str = "SELECT ledger_rebuild_balances()";
/// As during logical replication, which fires no trigger.
const DAMAGE: &str = "SET session_replication_role = replica;
    UPDATE reward_kept_balance SET balance = 0 WHERE item = 'gold';
    UPDATE reward_kept_balance SET player = '8' WHERE item = 'axe';
    RESET session_replication_role";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn nothing_but_an_entry_changes_a_kept_balance() {
    let (_, ledger, session) = keeping().await;
    let after_a_grant = r#"BEGIN; SELECT ledger_grant(7, 'gift', '{"gold": 1}', unfenced => true);
        UPDATE reward_kept_balance SET balance = 1400"#;
    let steps = [
        (
            r#"SELECT ledger_record_paid(7, 'old', '{"gold": 1}')"#,
            "55000 wallet",
        ),
        ("SELECT ledger_mark_credited('{1}')", "55000 wallet"),
        ("UPDATE ledger_kept_balances SET balance = 1", "55000"),
        ("UPDATE reward_kept_balance SET balance = 1400", "FN011"),
        ("UPDATE reward_kept_balance SET player = '8'", "FN011"),
        ("INSERT INTO reward_kept_balance VALUES ('8', 'gold', 1)", "FN011"),
        (after_a_grant, "FN011"),
        ("ROLLBACK; TABLE ledger_kept_balances", "7 gold 500"),
        (BUY, "applied"),
        ("DELETE FROM reward_kept_balance WHERE item = 'gold'", "FN011"),
        (KEPT, "axe 1, gold 400"),
    ];
    expect(&session, &steps).await;
    assert_eq!(ledger.audit().await.unwrap().violations, []);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_whole_ledger_can_be_emptied_and_loaded() {
    let (_, _ledger, session) = keeping().await;
    let load = "SELECT set_config('search_path', '', true); SET LOCAL check_function_bodies = off;
        INSERT INTO public.reward_kept_balance VALUES ('7', 'gold', 9) RETURNING balance";
    let steps = [
        ("DELETE FROM reward_kept_balance", ""),
        (KEPT, ""),
        (load, "9"),
        (KEPT, "gold 9"),
        ("TRUNCATE reward_kept_balance", ""),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_internal_functions_let_a_worker_invent_no_balance() {
    let (_, ledger, session) = keeping().await;
    let record = |entries: &str| {
        format!(
            r#"SELECT claim_ids FROM ledger_internal_grant('[{{"player": 7, {entries}, "unfenced": true}}]')"#
        )
    };
    let (gift, overdraft) = (
        record(r#""event": "gift", "items": {"gold": 5}"#),
        record(r#""event": "shop", "cost": {"gold": 506}"#),
    );
    let steps = [
        (AS_GAME, ""),
        ("SET reward.writes_balances = 'on'", ""),
        (&gift, "{2}"),
        (&overdraft, "FN010 gold"),
        ("UPDATE reward_kept_balance SET balance = 1400", "42501"),
        (
            "SELECT reward_add_to_balances(ARRAY[(2, '7', 'gift', 'gold', 5)::ledger_entry], 'grant')",
            "42501",
        ),
        (REBUILD, "42501 settings"),
    ];
    expect(&session, &steps).await;
    for entries in [
        "(2, '7', 'gift', 'gold', 5)",
        "(9, '7', 'gift', 'gold', 5000)",
        "(2, '7', 'gift', 'gems', 5)",
        "(2, '8', 'gift', 'gold', 5)",
    ] {
        let call = format!("SELECT size FROM ledger_internal_credit(ARRAY[{entries}]::ledger_entry[])");
        expect(&session, &[(&call, "1"), (KEPT, "gold 505")]).await;
    }
    assert_eq!(ledger.audit().await.unwrap().violations, []);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_worker_cannot_choose_which_entries_count_toward_a_balance() {
    let (_, _ledger, session) = keeping().await;
    let part = "SELECT outcome FROM ledger_refund_part('pi_1', 3, 10, 'refunded')";
    let recompute =
        "SELECT size FROM ledger_internal_credit(ARRAY[(1, '7', 'pack', 'gold', 0)::ledger_entry])";
    let steps = [
        (AS_GAME, ""),
        (part, "applied"),
        // Without the reversal, the return of the part would remain.
        ("BEGIN", ""),
        (REFUND, r#"{"gold": "0"}"#),
        ("SELECT ledger_internal_hold(4, 'held')", "FN011"),
        ("ROLLBACK", ""),
        (recompute, "1"),
        (KEPT, "gold 350"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_audit_forgives_no_kept_balance_and_names_the_repair() {
    let (_, ledger, session) = keeping().await;
    let steps = [
        (BUY, "applied"),
        (REFUND, r#"{"gold": "-100"}"#),
        ("SELECT ledger_set_stops_at_zero(true)", "55000 settings"),
        ("SELECT ledger_set_stops_at_zero(false)", "0"),
        (DAMAGE, ""),
    ];
    expect(&session, &steps).await;
    let found = ledger.audit().await.unwrap().violations;
    let expected =
        [(7, 0, "axe", 1), (7, 0, "gold", -100), (8, 1, "axe", 0)].map(|(player, stored, item, sum)| {
            format!(
                "player {player} has {stored} {item:?} in the wallet; the ledger has {sum}; as the ledger's owner, \
                 recompute the kept balances with ledger_rebuild_balances()"
            )
        });
    assert_eq!(Vec::from_iter(found.iter().map(ToString::to_string)), expected);

    expect(
        &session,
        &[(REBUILD, "3"), (REBUILD, "0"), (KEPT, "axe 1, gold -100")],
    )
    .await;
    assert_eq!(ledger.audit().await.unwrap().violations, []);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_balance_beyond_64_bits_fails_only_its_own_request() {
    let (_, ledger, session) = keeping().await;
    let group = r#"SELECT string_agg(coalesce(error_code, balances::text), ' ') FROM ledger_grant_many('[
        {"player": 7, "event": "huge", "items": {"gold": "9223372036854775807"}, "unfenced": true},
        {"player": 8, "event": "gift", "items": {"gold": 1}, "unfenced": true},
        {"player": 7, "event": "both", "cost": {"gems": 1}, "items": {"gold": "9223372036854775807"}, "unfenced": true},
        {"player": 7, "event": "most", "items": {"gold": "9223372036854775307"}, "unfenced": true}]')"#;
    let expected = r#"FN008 {"gold": "1"} FN010 {"gold": "9223372036854775807"}"#;
    expect(&session, &[(AS_GAME, ""), (group, expected)]).await;
    assert_eq!(ledger.audit().await.unwrap().violations, []);
}
