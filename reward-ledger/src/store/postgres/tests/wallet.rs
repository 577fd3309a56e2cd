//! The wallet function: its registration, its privileges, and the entries that reach it.

use tokio_postgres::Client;

use super::application::{event, opened, refund, run};
use super::job::{expect, race};
use super::{SHORT_PATIENCE, applied, gold, is_sound};
use crate::core::{BatchOutcome, ClaimOutcome};
use crate::ledger::Ledger;
use crate::store::Amended;
use crate::store::postgres::{PostgresConfig, PostgresStore};
use crate::testing::server::connect;
use crate::types::ClaimId;

/// Players 1 to 200 have accounts, which cannot be overdrawn. For any other, the function returns null.
const WALLET: &str = "CREATE TABLE wallet (player bigint PRIMARY KEY, balance bigint CONSTRAINT covered CHECK (balance >= 0)); \
     INSERT INTO wallet SELECT generate_series(1, 200), 0; \
     CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS \
       'UPDATE wallet SET balance = balance + entry.amount WHERE player = entry.player_id::bigint RETURNING balance'";
const REGISTER: &str = "SELECT ledger_set_wallet('credit', guarded => false)";
pub(super) const TOTAL: &str = "SELECT sum(balance) FROM wallet";
const PURCHASE: &str = r#"SELECT outcome, delivery, balances
    FROM ledger_grant(7, 'pack', '{"gold": 500, "gems": 5}', unfenced => true, source_key => 'pi_1')"#;
const APPLIED: &str = r#"applied wallet {"gems": "5", "gold": "505"}"#;
const VOID_SOURCE: &str = "SELECT outcome, reversals, delivery FROM ledger_void_source_key('pi_1', 'refund')";
const VOID_EVENT: &str = "SELECT outcome, reversals, delivery FROM ledger_void_event(7, 'pack', 'refund')";
const GET: &str = "SELECT status, items, source_key, delivery, reason FROM ledger_get(7, 'pack')";

pub(super) async fn with_wallet() -> (String, Ledger, Client) {
    let (url, ledger, session) = opened().await;
    expect(&session, &[(WALLET, ""), (REGISTER, "0")]).await;
    (url, ledger, session)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_purchase_and_its_refund_reach_the_wallet_once_in_either_order() {
    let (_, ledger, session) = with_wallet().await;
    let without_key = PURCHASE.replace("'pi_1'", "NULL");
    for (void, purchase) in [
        (VOID_SOURCE, PURCHASE),
        (VOID_EVENT, PURCHASE),
        (VOID_EVENT, &without_key),
    ] {
        let steps = [
            ("BEGIN", ""),
            (void, "voided 0 null"),
            (purchase, "voided null null"),
            (TOTAL, "0"),
            ("ROLLBACK", ""),
        ];
        expect(&session, &steps).await;
    }
    let steps = [
        (GET, ""),
        (PURCHASE, APPLIED),
        (PURCHASE, "replayed null null"),
        (&PURCHASE.replace("pack", "other"), "FN003 source_key"),
        (&PURCHASE.replace("500", "501"), "FN003 reward_event_id"),
        (TOTAL, "505"),
        (GET, r#"granted {"gems": "5", "gold": "500"} pi_1 wallet null"#),
        (VOID_SOURCE, "reversed 2 wallet"),
        (VOID_EVENT, "voided 0 wallet"),
        (PURCHASE, "voided null null"),
        (TOTAL, "0"),
        (
            "SELECT count(*) FROM reward_outbox WHERE state <> 'delivered'",
            "0",
        ),
        ("BEGIN READ ONLY", ""),
        (GET, r#"voided {"gems": "5", "gold": "500"} pi_1 wallet refund"#),
    ];
    expect(&session, &steps).await;
    for id in 1..=4 {
        let amended = ledger.resend_delivery(ClaimId::new(id), refund()).await.unwrap();
        assert!(matches!(amended, Amended::Refused(_)), "{amended:?}");
    }
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_rejected_reversal_is_a_dead_letter_until_it_is_retried() {
    for through_library in [false, true] {
        let (_, ledger, session) = with_wallet().await;
        expect(
            &session,
            &[
                (PURCHASE, APPLIED),
                ("UPDATE wallet SET balance = 100 WHERE player = 7", ""),
            ],
        )
        .await;
        match through_library {
            true => drop(ledger.void(7, &event("pack"), refund()).await.unwrap()),
            false => assert_eq!(run(&session, VOID_EVENT).await, "reversed 2 dead_letter"),
        }
        let retry = async || drop(ledger.retry_delivery(ClaimId::new(4)).await.unwrap());
        retry().await;
        let steps = [
            (PURCHASE, "voided null null"),
            (
                "SELECT claim_id, note ~ 'covered' FROM reward_outbox WHERE state = 'dead'",
                "4 t",
            ),
            (TOTAL, "95"),
            (VOID_SOURCE, "voided 0 dead_letter"),
            ("SELECT delivery FROM ledger_get(7, 'pack')", "dead_letter"),
            ("SELECT item, amount FROM ledger_owed('7', 'pack')", "gold -500"),
            ("UPDATE wallet SET balance = 2000 WHERE player = 7", ""),
        ];
        expect(&session, &steps).await;
        retry().await;
        // Only the transaction that credited a row can turn it into a dead letter.
        run(&session, "SELECT ledger_internal_hold(4, 'again')").await;
        retry().await;
        assert_eq!(run(&session, TOTAL).await, "1500");
        is_sound(&ledger).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_rejected_or_locked_player_does_not_stop_the_librarys_batch() {
    let (url, ledger, session) = with_wallet().await;
    let claims = |name| Vec::from_iter((0..20).map(|player| gold(1, player, name).build().unwrap()));
    let whole = ledger.claim_all(claims("a")).await.unwrap();
    assert!(matches!(whole, BatchOutcome::Refused(_)), "{whole:?}");
    let outcomes = ledger.claim_each(claims("a")).await.unwrap();
    let names = Vec::from_iter(outcomes.iter().map(ClaimOutcome::name));
    assert_eq!(names, [vec!["rejected"], vec!["applied"; 19]].concat());
    assert_eq!(run(&session, TOTAL).await, "9500");
    assert_eq!(ledger.get(0, &event("a")).await.unwrap(), None);

    let config = PostgresConfig::builder(&url).patience(SHORT_PATIENCE);
    let impatient = Ledger::open(PostgresStore::open_with(config.build().unwrap()).await.unwrap());
    run(&session, "BEGIN; SELECT ledger_take_over('lock:player-1', 1)").await;
    assert!(
        impatient
            .claim_each(claims("b"))
            .await
            .unwrap_err()
            .may_have_applied()
    );
    expect(&session, &[(TOTAL, "18500"), ("COMMIT", "")]).await;
    ledger.claim_each(claims("b")).await.unwrap();
    assert_eq!(run(&session, TOTAL).await, "19000");
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn entries_without_a_lease_wait_for_the_players_transaction() {
    let (url, _ledger, _) = with_wallet().await;
    for (lease, entry, expected) in [
        ("lock:player-7", PURCHASE, APPLIED),
        ("reward:player:7", VOID_SOURCE, "reversed 2 wallet"),
    ] {
        let fence = format!("SELECT ledger_take_over('{lease}', 1)");
        assert_eq!(race(&url, &fence, entry).await, expected);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn registration_credits_nothing_twice() {
    for (pending, total) in [("credit", "505"), ("skip", "0")] {
        let (_, ledger, session) = opened().await;
        let register =
            format!("SELECT ledger_set_wallet('credit', pending => '{pending}', guarded => false)");
        let open_reversal = "SELECT reward_reverse('{1}', 'refund', 1, credited => false)";
        let steps = [
            (PURCHASE, "applied outbox null"),
            (REGISTER, "42883"),
            (WALLET, ""),
            (REGISTER, "55000 pending"),
            (&register, "2"),
            (&register, "0"),
            (PURCHASE, "replayed null null"),
            (open_reversal, "55000 wallet"),
            (TOTAL, total),
            ("SELECT ledger_set_wallet(NULL)", "0"),
            (VOID_EVENT, "reversed 2 outbox"),
        ];
        expect(&session, &steps).await;
        is_sound(&ledger).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_that_never_reached_the_wallet_is_not_debited() {
    let (_, ledger, session) = opened().await;
    let retry = r#"SELECT r ->> 'reversals', r ->> 'delivery' FROM ledger_call('{"call": "retry_owed", "source_key": "pi_1"}') r"#;
    let steps = [
        (PURCHASE, "applied outbox null"),
        ("UPDATE reward_outbox SET in_doubt = true, first_sent_ms = 1", ""),
        (WALLET, ""),
        ("UPDATE wallet SET balance = 1000 WHERE player = 7", ""),
        (
            "SELECT ledger_set_wallet('credit', 'credit', guarded => false)",
            "2",
        ),
        (VOID_EVENT, "reversed 2 dead_letter"),
        (retry, "0 dead_letter"),
        (TOTAL, "1000"),
    ];
    expect(&session, &steps).await;
    assert_eq!(ledger.standing().await.unwrap().outbox_dead, 4);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_wallet_runs_with_its_callers_role_and_settings() {
    let (url, ledger, owner) = opened().await;
    let setup = "CREATE ROLE wallet_caller; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO wallet_caller; \
         CREATE TABLE seen (what text); GRANT INSERT ON seen TO wallet_caller; \
         CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$ \
           INSERT INTO seen VALUES (concat_ws(' ', current_user, current_setting('search_path'), \
             current_setting('enable_seqscan'), current_setting('plan_cache_mode'))) RETURNING 1::bigint $$";
    expect(&owner, &[(setup, ""), (REGISTER, "0")]).await;
    let seen = "WITH calls AS (DELETE FROM seen RETURNING what) SELECT what, count(*) FROM calls GROUP BY 1";

    let steps = [
        ("SET ROLE wallet_caller; SET search_path = game, public", ""),
        ("SELECT ledger_set_wallet(NULL)", "42501"),
        ("BEGIN", ""),
        (PURCHASE, r#"applied wallet {"gems": "1", "gold": "1"}"#),
        (VOID_EVENT, "reversed 2 wallet"),
        (
            "SELECT current_setting('search_path'), current_setting('lock_timeout')",
            "game, public 0",
        ),
        ("COMMIT", ""),
    ];
    expect(&connect(&url).await.unwrap(), &steps).await;
    assert_eq!(run(&owner, seen).await, "wallet_caller game, public on auto 4");

    applied(ledger.claim(gold(1, 7, "a").build().unwrap()).await.unwrap());
    let _reversed = ledger.reverse(7, &event("a"), refund()).await.unwrap();
    assert_eq!(run(&owner, seen).await, r#"postgres "$user", public on auto 2"#);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_deferred_constraint_rejects_only_its_own_entry() {
    let (_, ledger, session) = with_wallet().await;
    let group = r#"SELECT outcome FROM ledger_grant_many((SELECT jsonb_agg(jsonb_build_object('player', n)
        || '{"event": "a", "items": {"gold": 1}, "unfenced": true}') FROM generate_series(7, 8) n))"#;
    let constraint = "CREATE TABLE allowed (balance bigint PRIMARY KEY); INSERT INTO allowed VALUES (1); \
         ALTER TABLE wallet ADD FOREIGN KEY (balance) REFERENCES allowed INITIALLY DEFERRED NOT VALID";
    let steps = [
        (PURCHASE, APPLIED),
        (constraint, ""),
        (group, "refused, applied"),
        (VOID_EVENT, "reversed 2 dead_letter"),
        (TOTAL, "506"),
    ];
    expect(&session, &steps).await;
    let outcome = ledger.claim(gold(1, 9, "a").build().unwrap()).await.unwrap();
    assert_eq!(outcome.name(), "rejected");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_delivery_can_be_voided_but_not_credited_again() {
    let (_, ledger, session) = opened().await;
    let claim = gold(1, 7, "quest-undefined").build().unwrap();
    // An older release had no check of missing values above the store.
    let request = crate::store::BatchRequest {
        claims: vec![claim.clone()],
        at: ledger.now(),
        forget_before: crate::UnixMillis::new(0),
    };
    applied(ledger.store().claim_each(request).await.unwrap().remove(0));
    assert_eq!(ledger.claim(claim).await.unwrap().name(), "replayed");
    let retry = r#"SELECT ledger_grant(7, 'quest-undefined', '{"gold": 500}', 'retry', 1)"#;
    expect(&session, &[(retry, "23514")]).await;
    let deliver = "UPDATE reward_outbox SET state = 'delivered', due_ms = NULL, ended_ms = 1; \
         UPDATE wallet SET balance = 500 WHERE player = 7";
    expect(&session, &[(WALLET, ""), (deliver, ""), (REGISTER, "0")]).await;
    let _ = ledger.resend_delivery(ClaimId::new(1), refund()).await.unwrap();
    let steps = [
        (TOTAL, "500"),
        (&VOID_EVENT.replace("pack", "rank-undefined"), "23514"),
        (
            &VOID_EVENT.replace("pack", "quest-undefined"),
            "reversed 1 wallet",
        ),
        (TOTAL, "0"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_fails_while_the_wallet_is_broken() {
    for (damage, repair) in [
        (
            "ALTER TABLE wallet RENAME balance TO b",
            "ALTER TABLE wallet RENAME b TO balance",
        ),
        (
            "ALTER FUNCTION credit RENAME TO c",
            "ALTER FUNCTION c RENAME TO credit",
        ),
        (
            "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO pg_monitor; SET ROLE pg_monitor",
            "RESET ROLE",
        ),
    ] {
        let (_, _ledger, session) = with_wallet().await;
        let steps = [
            (PURCHASE, APPLIED),
            (damage, ""),
            (VOID_SOURCE, "55000 wallet_function"),
            (repair, ""),
            (VOID_SOURCE, "reversed 2 wallet"),
            (TOTAL, "0"),
        ];
        expect(&session, &steps).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_waits_for_a_transaction_that_names_its_player() {
    let (url, _ledger, session) = with_wallet().await;
    run(&session, PURCHASE).await;
    let transaction = "SELECT ledger_take_over('lock:user-7', 1), ledger_lock_player(7)";
    assert_eq!(race(&url, transaction, VOID_SOURCE).await, "reversed 2 wallet");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_default_wait_for_a_player_outlasts_the_wait_for_a_fence() {
    let (url, _ledger, session) = with_wallet().await;
    let frozen = connect(&url).await.unwrap();
    run(
        &frozen,
        &format!("SET idle_in_transaction_session_timeout = '7s'; BEGIN; {PURCHASE}"),
    )
    .await;
    let steps = [
        ("SELECT ledger_take_over('lock:player-7', 1, '5 seconds')", "1"),
        (PURCHASE, APPLIED),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_default_search_path_leads_to_the_functions_own_wallet() {
    let (_, _ledger, session) = with_wallet().await;
    for schema in ["tenant", "world2"] {
        let setup =
            format!("CREATE SCHEMA {schema}; SET LOCAL search_path = {schema}, public; {WALLET}; {REGISTER}");
        assert_eq!(run(&session, &setup).await, "0");
    }
    let totals =
        ["public", "world2", "tenant"].map(|schema| format!("(SELECT sum(balance) FROM {schema}.wallet)"));
    let totals = format!("SELECT {}", totals.join(", "));
    let steps = [
        (PURCHASE, APPLIED),
        (&totals, "0 505 0"),
        (r#"SET search_path = "$user", public, world2"#, ""),
        (VOID_EVENT, "reversed 2 wallet"),
        ("SET search_path = tenant, public", ""),
        (&PURCHASE.replace("'p", "'other-p"), APPLIED),
        (&totals, "0 0 505"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_wallet_stays_registered_when_the_tables_are_emptied() {
    let (_, _ledger, session) = with_wallet().await;
    expect(
        &session,
        &[
            ("TRUNCATE reward_setting", ""),
            (PURCHASE, APPLIED),
            (TOTAL, "505"),
        ],
    )
    .await;
}
