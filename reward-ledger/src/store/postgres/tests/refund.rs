//! Partial refunds and the writer of reversals, beyond the shared cases.

use std::time::Duration;

use tokio_postgres::Client;

use super::application::{event, opened, refund, run};
use super::balances::{KEPT, REFUND, keeping};
use super::is_sound;
use super::job::{expect, race};
use super::spend::{AUDIT, BALANCES, BUY, shop};
use crate::rewards::tests::refund::{
    check_bulk_reversal, check_history_and_totals, check_reversal_of_one_item,
};
use crate::rewards::tests::refund_order::check_every_order;
use crate::store::ReversalRequest;
use crate::{
    ClaimId, Ledger, PlayerId, ReversalOutcome, Rewards, StorageFailure, StoreError, UnixMillis, Violation,
};

/// Takes 150 of the 500 gold.
const PART: &str = "SELECT outcome, balances FROM ledger_refund_part('pi_1', 3, 10, 'goodwill')";
const TAKEN: &str = r#"applied {"gold": "350"}"#;
const ENTRIES: &str = "SELECT count(*) FROM reward_ledger";
/// Records the kind of each entry. A refund stops at zero.
const FORGIVING: &str = "CREATE TABLE kinds (id serial, kind text, amount bigint);
    CREATE OR REPLACE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO kinds (kind, amount) VALUES (ledger_entry_kind(), entry.amount);
        INSERT INTO wallet VALUES (entry.player_id, entry.item, 0) ON CONFLICT DO NOTHING;
        UPDATE wallet SET balance = greatest(balance + entry.amount, CASE ledger_entry_kind() WHEN 'reversal' THEN 0 END)
        WHERE player = entry.player_id AND item = entry.item RETURNING balance $$;
    SELECT ledger_set_stops_at_zero(true)";

async fn empty() -> Ledger {
    let (_, ledger, _) = opened().await;
    ledger.keep_balances().await.unwrap();
    ledger
}

/// Inserts the rows of a reversal with the id 3, without the checks of `reward_reverse`.
fn inserted_reversal(claim: i64) -> String {
    let of_claim = format!("FROM reward_claim WHERE claim_id = {claim}");
    format!(
        "SET LOCAL reward.credits_wallet = on; SELECT setval('reward_claim_number', 3);
        INSERT INTO reward_reversal SELECT claim_id, 3, player_id, reward_event_id, 1, 'r' {of_claim};
        INSERT INTO reward_ledger SELECT 3, player_id, reward_event_id, item, -amount, to_timestamp(0.001) {of_claim};
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
        SELECT 3, player_id, reward_event_id, claim_id, reward_partition(player_id), 'pending', 1, 0, 0, false, '' {of_claim}"
    )
}

fn gold(function: &str, event: &str, amount: i64) -> String {
    format!(r#"SELECT outcome FROM {function}(7, '{event}', '{{"gold": {amount}}}', unfenced => true)"#)
}

fn assert_not_voided<T: std::fmt::Debug>(result: &Result<T, StoreError>) {
    let failure = result.as_ref().err().and_then(StoreError::public_failure);
    assert!(
        matches!(failure, Some(StorageFailure::SpendNotVoided { .. })),
        "{result:?}"
    );
}

/// Who voids the purchase. The service credits its reversals through another function than an application.
#[derive(Clone, Copy)]
enum Caller {
    Service,
    Application,
}

async fn charge_back(ledger: &Ledger, session: &Client, caller: Caller) {
    match caller {
        Caller::Service => {
            let voided = ledger.void_source("pi_1", refund()).await.unwrap();
            assert_eq!(voided.reversals.len(), 1);
        }
        Caller::Application => {
            let void = "SELECT reversals, delivery FROM ledger_void_source_key('pi_1', 'chargeback')";
            assert_eq!(run(session, void).await, "1 wallet");
        }
    }
}

/// Polls a query until its number is at least `least`, and returns that number.
async fn wait_for_count(session: &Client, query: &str, least: u32) -> u32 {
    loop {
        let count = run(session, query).await.parse().unwrap();
        if count >= least {
            return count;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_history_the_totals_and_reversals_treat_a_part_as_on_sled() {
    check_history_and_totals(&empty().await).await;
    check_reversal_of_one_item(&empty().await).await;
    check_bulk_reversal(&empty().await).await;
}

#[cfg(all(feature = "service", feature = "sled"))]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn refunds_and_spends_continue_after_a_move_in_either_direction() {
    use crate::rewards::tests::refund::check_move;

    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [source, copy] = dirs
        .each_ref()
        .map(|dir| Ledger::open(crate::SledStore::open(dir.path()).unwrap()));
    source.keep_balances().await.unwrap();
    check_move(&source, &opened().await.1).await;
    check_move(&empty().await, &copy).await;
    check_move(&empty().await, &opened().await.1).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn notices_in_every_order_end_at_the_highest_share_despite_killed_sessions() {
    const KILL: &str = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity \
         WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_xid IS NOT NULL";
    let (_, ledger, session) = opened().await;
    ledger.keep_balances().await.unwrap();
    let mut kills = 0;
    // Ends the transactions that are writing, each time that the ledger has grown by 25 entries.
    let killer = async {
        let mut entries = 0;
        loop {
            entries = wait_for_count(&session, ENTRIES, entries + 25).await;
            kills += wait_for_count(&session, KILL, 1).await;
        }
    };
    tokio::select! { () = check_every_order(&ledger, 1) => {}, () = killer => {} }
    assert!(kills > 0);
    check_every_order(&ledger, 1).await;
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean() && report.wallet_checked, "{report:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_with_a_cap_gets_only_the_rest() {
    for caller in [Caller::Application, Caller::Service] {
        let (_, ledger, session) = shop().await;
        let steps = [
            ("ALTER TABLE wallet ADD CHECK (balance BETWEEN 0 AND 500)", ""),
            (PART, TAKEN),
            (&gold("ledger_grant", "quest", 150), "applied"),
        ];
        expect(&session, &steps).await;
        charge_back(&ledger, &session, caller).await;
        expect(&session, &[(BALANCES, "gold 150"), (AUDIT, "")]).await;
        is_sound(&ledger).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_that_stops_at_zero_forgives_a_part_but_not_the_rest() {
    for caller in [Caller::Application, Caller::Service] {
        let (_, ledger, session) = shop().await;
        let steps = [
            (&*gold("ledger_spend", "most", 400), "applied"),
            (FORGIVING, "1"),
            (PART, r#"applied {"gold": "0"}"#),
            (AUDIT, ""),
            (&gold("ledger_grant", "quest", 1_000), "applied"),
        ];
        expect(&session, &steps).await;
        charge_back(&ledger, &session, caller).await;
        let kinds = "reversal -150, grant 1000, reversal -350";
        let steps = [
            ("SELECT kind, amount FROM kinds ORDER BY id", kinds),
            (BALANCES, "gold 650"),
            (AUDIT, ""),
        ];
        expect(&session, &steps).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_balance_that_the_services_reversal_leaves_must_fit() {
    for role in ["none", "pg_monitor"] {
        let (url, _, session) = keeping().await;
        // The second service cannot write the balances itself.
        let grants = "GRANT ALL ON ALL TABLES IN SCHEMA public TO pg_monitor; GRANT ALL ON reward_claim_number TO pg_monitor; \
             GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO pg_monitor; REVOKE UPDATE ON reward_kept_balance FROM pg_monitor";
        let fill = gold("ledger_grant", "jackpot", i64::MAX - 350);
        expect(&session, &[(grants, ""), (PART, TAKEN), (&fill, "applied")]).await;
        let service = super::ledger(&format!("{url} options='-c role={role}'")).await;
        charge_back(&service, &session, Caller::Service).await;
        assert_eq!(run(&session, KEPT).await, format!("gold {}", i64::MAX - 350));
        is_sound(&service).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_part_and_its_void_need_a_wallet_that_takes_spends() {
    let (_, ledger, session) = shop().await;
    let steps = [
        (PART, TAKEN),
        ("SELECT ledger_set_wallet('credit', spends => false)", "0"),
        (PART, "55000 spends"),
        (REFUND, "55000 spends"),
        ("SELECT ledger_set_wallet(NULL)", "0"),
        (PART, "55000 spends"),
        (REFUND, "55000 spends"),
    ];
    expect(&session, &steps).await;
    assert_not_voided(&ledger.void_source("pi_1", refund()).await);
    expect(&session, &[(ENTRIES, "2"), (BALANCES, "gold 350")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_part_waits_for_a_purchase_that_is_a_dead_letter() {
    let (_, _ledger, session) = shop().await;
    let dead = r#"SELECT ledger_set_wallet(NULL);
        SELECT ledger_grant(7, 'late', '{"gems": 10}', unfenced => true, source_key => 'pi_2');
        ALTER TABLE wallet ADD CHECK (item <> 'gems');
        SELECT ledger_set_wallet('credit', spends => true, pending => 'credit', guarded => false)"#;
    let steps = [
        (dead, "1"),
        (&PART.replace("pi_1", "pi_2"), "FN012"),
        (ENTRIES, "2"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_missing_argument_is_never_a_whole_refund() {
    let (_, _ledger, session) = keeping().await;
    for arguments in [
        "NULL, 3, 10, 'r'",
        "'pi_1', NULL, 10, 'r'",
        "'pi_1', 3, NULL, 'r'",
        "'pi_1', NULL, NULL, 'r'",
        "'pi_1', 0, 0, 'r'",
        "'pi_1', -1, -1, 'r'",
        "'pi_1', 3, 10, NULL",
        "'undefined', 3, 10, 'r'",
    ] {
        let call = format!("SELECT ledger_refund_part({arguments})");
        expect(&session, &[(&call, "23514")]).await;
    }
    assert_eq!(run(&session, KEPT).await, "gold 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_part_and_a_void_that_race_take_the_purchase_once() {
    let void = "SELECT balances FROM ledger_void_event(7, 'pack', 'chargeback')";
    for (first, second, result, left) in [
        (PART, PART, "replayed null", "gold 350"),
        (PART, void, r#"{"gold": "0"}"#, "gold 0"),
        (void, PART, "voided null", "gold 0"),
    ] {
        let (url, ledger, session) = keeping().await;
        assert_eq!(race(&url, first, second).await, result);
        assert_eq!(run(&session, KEPT).await, left);
        is_sound(&ledger).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_part_is_not_returned_without_its_purchase() {
    let (_, ledger, session) = keeping().await;
    // The purchase is claim 1, and its part is claim 2.
    let reversal = inserted_reversal(2) + "; SELECT reward_credit_outbox('{3}')";
    let steps = [
        (PART, TAKEN),
        (&reversal, "FN003 reward_event_id"),
        (KEPT, "gold 350"),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_may_only_get_an_event_sees_its_parts_and_takes_none() {
    let (_, _ledger, session) = keeping().await;
    let refunded = "SELECT * FROM ledger_refunded(7, 'pack')";
    let view = "SELECT event, amount, source_key, reason FROM ledger_history WHERE amount < 0";
    let steps = [
        (PART, TAKEN),
        (BUY, "applied"),
        (&format!("{view} AND id = 2"), "refund 1 1 -150 pi_1 goodwill"),
        ("SET ROLE pg_monitor", ""),
        (refunded, "42501"),
        (
            "RESET ROLE; GRANT EXECUTE ON FUNCTION ledger_get(bigint, text) TO pg_monitor; SET ROLE pg_monitor",
            "",
        ),
        (refunded, "gold 150"),
        (&refunded.replace("pack", "shop:1"), ""),
        (&refunded.replace("pack", "unknown"), ""),
        (PART, "42501"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_audit_finds_a_purchase_that_was_reversed_without_its_part() {
    let (_, ledger, session) = keeping().await;
    expect(&session, &[(PART, TAKEN), (&inserted_reversal(1), "3")]).await;
    let expected = Violation::PartialRefundUnpaired {
        claim_id: ClaimId::new(2),
        problem: "its purchase was reversed without it, so it was taken twice",
    };
    let found = ledger.audit().await.unwrap().violations;
    assert!(found.contains(&expected), "{found:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_that_is_named_twice_is_reversed_once() {
    let (_, ledger, session) = keeping().await;
    let request = |name, at| ReversalRequest {
        player: PlayerId::new(7),
        event: event(name),
        reason: refund(),
        at: UnixMillis::new(at),
    };
    let requests = vec![
        request("pack", 1),
        request("pack", 1),
        request("unknown", 1),
        request("pack", 2),
    ];
    let outcomes = ledger.store().reverse_each(requests).await.unwrap();
    let reversal = outcomes[0].clone().into_reversal().unwrap();
    assert_eq!(reversal.recorded_at, UnixMillis::new(1));
    let replayed = ReversalOutcome::Replayed(reversal.clone());
    let expected = [
        ReversalOutcome::Reversed(reversal),
        replayed.clone(),
        ReversalOutcome::NotFound,
        replayed,
    ];
    assert_eq!(outcomes, expected);
    assert_eq!(run(&session, KEPT).await, "gold 0");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_reversal_that_conflicts_with_a_ledger_row_reports_the_damage() {
    let (_, ledger, session) = keeping().await;
    let damage =
        "INSERT INTO reward_ledger VALUES (nextval('reward_claim_number'), 7, 'pack', 'gold', -500, now())";
    expect(&session, &[(damage, ""), (REFUND, "XX001")]).await;
    let error = ledger.reverse(7, &event("pack"), refund()).await.unwrap_err();
    assert!(
        matches!(error.public_failure(), Some(StorageFailure::CorruptRow { .. })),
        "{error:?}"
    );
    assert_eq!(Rewards::unfenced(ledger).balance(7, "gold").await.unwrap(), 500);
}
