//! `ledger_grant` and `ledger_fence` in an application's own transaction.

use tokio::task::JoinSet;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::hazard::until_somebody_waits;
use super::worker::{self, as_worker};
use super::{database, gold, installed, is_sound, ledger};
use crate::core::{ClaimOutcome, VoidOutcome};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::testing::server::{PostgresServer, connect, execute};
use crate::types::Reason;

const UUID: &str = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";

pub(super) async fn opened() -> (String, Ledger, Client) {
    let url = database().await;
    let (ledger, session) = (ledger(&url).await, connect(&url).await.unwrap());
    worker::create(&session).await;
    (url, ledger, session)
}

/// Runs statements, and a worker's call as the workers' role. Returns the rows of the last one as text, or the SQLSTATE with
/// the constraint, if any.
pub(super) async fn run(session: &Client, statements: &str) -> String {
    let result = match worker::is_call(statements) {
        true => as_worker(session, session.simple_query(statements)).await,
        false => session.simple_query(statements).await,
    };
    let messages = match result {
        Ok(messages) => messages,
        Err(error) => return refusal(&error),
    };
    let mut rows = Vec::new();
    for message in messages {
        if let SimpleQueryMessage::Row(row) = message {
            rows.push(Vec::from_iter((0..row.len()).map(|at| row.get(at).unwrap_or("null"))).join(" "));
        } else if matches!(message, SimpleQueryMessage::RowDescription(_)) {
            rows.clear();
        }
    }
    rows.join(", ")
}

fn refusal(error: &tokio_postgres::Error) -> String {
    let Some(error) = error.as_db_error() else {
        return "closed".to_owned();
    };
    let parts = [Some(error.code().code()), error.constraint()];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

/// The SQL for the claim that [`gold`] builds.
fn call(token: u64, player: i64, event: &str) -> String {
    format!(r#"ledger_grant({player}, '{event}', '{{"gold": 500}}', 'lock:reward:{player}', {token})"#)
}

/// The outcome, or the SQLSTATE with the constraint, if any.
async fn outcome(session: &Client, call: &str) -> String {
    match as_worker(session, session.query_one(&format!("SELECT * FROM {call}"), &[])).await {
        Ok(row) => row
            .try_get(0)
            .unwrap_or_else(|_| row.get::<_, i64>(0).to_string()),
        Err(error) => refusal(&error),
    }
}

pub(super) fn event(text: &str) -> RewardEventId {
    RewardEventId::parse(text).unwrap()
}

pub(super) fn refund() -> Reason {
    Reason::new("refund").unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_commits_and_rolls_back_with_the_applications_writes() {
    let (url, ledger, session) = opened().await;
    execute(&url, "CREATE TABLE wallet (gold int)").await.unwrap();
    for (token, name, end, is_accepted) in [
        (7, "undone", "ROLLBACK", true),
        (5, "kept", "COMMIT", true),
        (4, "stale", "COMMIT", false),
    ] {
        let claim = call(token, 42, name);
        let work = format!("BEGIN; INSERT INTO wallet VALUES ({token}); SELECT * FROM {claim}");
        assert_eq!(session.batch_execute(&work).await.is_ok(), is_accepted, "{name}");
        session.batch_execute(end).await.unwrap();
        let receipt = ledger.get(42, &event(name)).await.unwrap();
        assert_eq!(receipt.is_some(), name == "kept");
    }
    assert_eq!(execute(&url, "TABLE wallet").await.unwrap(), ["5"]);
    assert_eq!(ledger.standing().await.unwrap().outbox_open, 1);
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_service_and_the_application_replay_each_others_claims() {
    let (_, ledger, session) = opened().await;
    let _granted = ledger.claim(gold(1, 42, "first").build().unwrap()).await.unwrap();
    let query = async |name| {
        let select = format!("SELECT outcome, claim_id FROM {}", call(1, 42, name));
        run(&session, &select).await
    };
    assert_eq!(query("first").await, "replayed 1");

    assert_eq!(query("second").await, "applied 2");
    let second = ledger.get(42, &event("second")).await.unwrap().unwrap();
    let replay = ledger.claim(gold(1, 42, "second").build().unwrap()).await;
    assert_eq!(replay.unwrap(), ClaimOutcome::Replayed(second));
    let _reversed = ledger.reverse(42, &event("second"), refund()).await.unwrap();
    assert_eq!(query("second").await, "voided 2");
    is_sound(&ledger).await;
}

/// Arguments of `ledger_grant`, and their results when they are called in this order. `GOLD` stands for valid items.
const CLAIMS: &[(&str, &str)] = &[
    ("1, 's:player-1:a', GOLD, 'r', 5, source_key => 'key'", "applied"),
    ("1, 'b', GOLD, 'r', 4", "FN001"),
    ("1, 'b', GOLD, 'r', 0", "FN002"),
    ("1, 'b', GOLD, 'r', NULL", "FN002"),
    (
        r#"1, 's:player-1:a', '{"gold": 8}', 'r', 5"#,
        "FN003 reward_event_id",
    ),
    ("1, 'S:player-1:A', GOLD, 'r', 5", "FN003 reward_event_id"),
    ("1, 'b', GOLD, 'r', 5, source_key => 'key'", "FN003 source_key"),
    ("1, 'refunded', GOLD, 'r', 5", "voided"),
    ("1, 'b', GOLD, NULL, 5", "23514"),
    ("1, 'b', GOLD, '', 5", "23514"),
    ("1, 'b', GOLD, repeat('r', 1025), 5", "23514"),
    ("NULL, 'b', GOLD, 'r', 5", "23514 player_id"),
    ("1, NULL, GOLD, 'r', 5", "23514"),
    ("1, '보 상', GOLD, 'r', 5", "23514"),
    ("1, 'b', jsonb_build_object(repeat('금', 43), 9), 'r', 5", "23514"),
    (r#"1, 'b', '{"gold\n": 9}', 'r', 5"#, "23514"),
    ("1, 'b', GOLD, 'r', 5, source_key => 'padded '", "23514"),
    ("1, 'b', GOLD, 'r', 5, source_key => repeat('k', 513)", "23514"),
    ("1, 'b', GOLD, 'r', 5, source_once => true", "23514"),
    ("1, md5('b'), GOLD, 'r', 5", "23514"),
    (
        r#"1, md5('b'), '{"금화": 9}', 'r', 5, allow_random_look => true"#,
        "applied",
    ),
];

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_refusal_has_its_sqlstate() {
    let (_, ledger, session) = opened().await;
    let _ = ledger.void(1, &event("refunded"), refund()).await.unwrap();
    for &(arguments, expected) in CLAIMS {
        let call = format!("ledger_grant({arguments})").replace("GOLD", r#"'{"gold": 9}'"#);
        assert_eq!(outcome(&session, &call).await, expected, "{call}");
    }
    for (token, expected) in [(4, "FN001"), (0, "FN002"), (5, "5"), (6, "6"), (5, "FN001")] {
        let call = format!("ledger_fence('r', {token})");
        assert_eq!(outcome(&session, &call).await, expected, "{call}");
    }
    for (setup, expected) in [
        ("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "25000"),
        ("SET LOCAL synchronous_commit = off", "55000 synchronous_commit"),
        (
            "INSERT INTO reward_import VALUES (true, 1, false)",
            "55000 import",
        ),
    ] {
        for call in [call(1, 2, "a").as_str(), "ledger_fence('r', 9)"] {
            session.batch_execute(&format!("BEGIN; {setup}")).await.unwrap();
            assert_eq!(outcome(&session, call).await, expected, "{call}");
            session.batch_execute("ROLLBACK").await.unwrap();
        }
    }
    is_sound(&ledger).await;
}

/// node-postgres sends no types. JDBC sends `varchar`, `int4`, `int8` and `uuid`.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_drivers_parameters_find_an_overload() {
    let (_, ledger, session) = opened().await;
    let select = "SELECT * FROM ledger_grant($1, $2, $3, $4, $5)";
    assert_eq!(session.prepare(select).await.unwrap().params()[0], Type::TEXT);
    for player in ["7::int4", "7::int8", "'7'::varchar", &format!("'{UUID}'::uuid")] {
        let call = format!(r#"ledger_grant({player}, 'a'::varchar, '{{"gold": 5}}', 'r'::varchar, 1::int4)"#);
        let outcome = outcome(&session, &call).await;
        assert!(matches!(&*outcome, "applied" | "replayed"), "{call}: {outcome}");
    }
    assert_eq!(ledger.audit().await.unwrap().claims, 2);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_needs_execute_and_nothing_else_also_after_the_schema_is_renamed() {
    let url = PostgresServer::shared().await.database().await;
    let (_, role) = url.rsplit_once('=').unwrap();
    let generous =
        format!("CREATE ROLE {role}; ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO {role}");
    execute(&url, &generous).await.unwrap();
    installed(&url).await.close().await.unwrap();
    let session = connect(&url).await.unwrap();
    session.batch_execute(&format!("SET ROLE {role}")).await.unwrap();
    for call in [
        call(1, 1, "a").as_str(),
        "ledger_fence('r', 1)",
        "ledger_take_over('r', 1)",
        "ledger_try_grant('{}')",
        "ledger_grant(1, 'a', '{}', unfenced => true)",
        "ledger_grant_many('[{}]')",
        "ledger_void_event(1, 'a', 'b')",
        "ledger_void_source_key('a', 'b')",
        "ledger_get(1, 'a')",
        r#"ledger_call('{"call": "get", "source_key": "a"}')"#,
        r#"ledger_call('{"call": "void", "source_key": "a", "reason": "b"}')"#,
        r#"ledger_call('{"call": "retry_owed", "source_key": "a"}')"#,
        r#"ledger_call('{"call": "balances", "player_id": 1}')"#,
        r#"ledger_call('{"call": "history", "player_id": 1}')"#,
        "ledger_mark_credited('{}')",
        "ledger_payment_step('r', 1, '{}')",
        "ledger_payment_close('a', 'b')",
        "ledger_payment_mark_due('a')",
        "ledger_open_payments()",
    ] {
        assert_eq!(outcome(&session, call).await, "42501", "{call}");
    }

    let grant = format!(
        r#"GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO {role}; ALTER SCHEMA public RENAME TO "Moved;";
           CREATE SCHEMA public"#
    );
    execute(&url, &grant).await.unwrap();
    let config = crate::PostgresConfig::builder(&url)
        .schema("public")
        .build()
        .unwrap();
    let newcomer = Ledger::open(crate::PostgresStore::for_test_with(config).await.unwrap());
    // The caller's temporary tables do not replace the ledger's.
    let shadow = "CREATE TEMP TABLE reward_claim (); CREATE TEMP TABLE resource_fence ()";
    session.batch_execute(shadow).await.unwrap();
    let claim = format!(r#""Moved;".{}"#, call(1, 1, "a"));
    assert_eq!(outcome(&session, &claim).await, "applied");
    assert_eq!(outcome(&session, r#""Moved;".ledger_fence('r', 3)"#).await, "3");
    assert_eq!(
        outcome(&session, r#""Moved;".ledger_take_over('r', 4)"#).await,
        "4"
    );
    assert_eq!(outcome(&session, r#""Moved;".reward_claim"#).await, "42501");
    assert_eq!(newcomer.audit().await.unwrap().claims, 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_caller_that_waits_for_a_rival_under_another_fence_gets_its_receipt() {
    let (url, ledger, winner) = opened().await;
    let loser = connect(&url).await.unwrap();
    let hold = format!("BEGIN; SELECT * FROM {}", call(1, 42, "a"));
    winner.batch_execute(&hold).await.unwrap();
    let rival = r#"ledger_grant(42, 'a', '{"gold": 500}', 'other', 1)"#;
    let (told, ()) = tokio::join!(outcome(&loser, rival), async {
        until_somebody_waits(&winner).await;
        winner.batch_execute("COMMIT").await.unwrap();
    });
    assert_eq!(told, "replayed");
    is_sound(&ledger).await;
}

/// Applications and services claim the same events under different fences, while every other event is voided.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn applications_services_and_voids_that_race_grant_each_event_at_most_once() {
    const PLAYERS: i64 = 40;
    let (url, first, _) = opened().await;
    let mut racers = JoinSet::new();
    for racer in 0..2 {
        let (session, service) = (connect(&url).await.unwrap(), ledger(&url).await);
        racers.spawn(async move {
            let mut applied = 0;
            for player in 0..PLAYERS {
                let call = format!(r#"ledger_grant({player}, 'a', '{{"gold": 500}}', 'own-{racer}', 1)"#);
                let told = outcome(&session, &call).await;
                assert!(matches!(&*told, "applied" | "replayed" | "voided"), "{told}");
                applied += u64::from(told == "applied");
            }
            applied
        });
        racers.spawn(async move {
            let mut applied = 0;
            for player in 0..PLAYERS {
                let told = service.claim(gold(1, player, "a").build().unwrap()).await;
                applied += u64::from(matches!(told.unwrap(), ClaimOutcome::Applied(_)));
            }
            applied
        });
    }
    let mut voided = 0;
    for player in (0..PLAYERS).step_by(2) {
        let told = first.void(player, &event("a"), refund()).await.unwrap();
        voided += u64::from(matches!(told, VoidOutcome::Voided(_)));
    }
    let applied: u64 = racers.join_all().await.into_iter().sum();
    let report = first.audit().await.unwrap();
    assert!(report.is_clean(), "{:?}", report.violations);
    assert_eq!(
        (report.claims, applied + voided),
        (applied, PLAYERS.unsigned_abs())
    );
    assert_eq!(report.reversals + voided, PLAYERS.unsigned_abs() / 2);
}

/// A paused caller holds its own fence and player. Claims in the same group as one that waits for it go on.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paused_caller_holds_up_only_its_own_resource_and_player() {
    let (_, ledger, paused) = opened().await;
    let hold = format!("BEGIN; SELECT * FROM {}", call(1, 0, "a"));
    paused.batch_execute(&hold).await.unwrap();
    let claim = |player| {
        let ledger = ledger.clone();
        async move { ledger.claim(gold(1, player, "b").build().unwrap()).await.unwrap() }
    };
    let mut claims = JoinSet::from_iter((0..=20).map(claim));
    for _ in 1..=20 {
        let told = claims.join_next().await.unwrap().unwrap();
        assert_ne!(told.receipt().unwrap().player().key(), 0);
    }
    let voided = ledger.void(1, &event("c"), refund()).await.unwrap();
    assert!(matches!(voided, VoidOutcome::Voided(_)));
    assert_eq!(ledger.audit().await.unwrap().claims, 20);

    let a = event("a");
    let (voided, ()) = tokio::join!(ledger.void(0, &a, refund()), async {
        paused.batch_execute("COMMIT").await.unwrap();
    });
    assert!(matches!(voided.unwrap(), VoidOutcome::Reversed(_)));
    assert!(claims.join_next().await.unwrap().unwrap().is_accepted());
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_that_reuses_an_attempt_id_raises_no_new_fence() {
    let (_, ledger, session) = opened().await;
    let first = gold(1, 1, "first").attempt("used");
    assert!(ledger.claim(first.build().unwrap()).await.unwrap().is_accepted());
    let reused = gold(9, 2, "second").attempt("used");
    assert!(!ledger.claim(reused.build().unwrap()).await.unwrap().is_accepted());
    assert_eq!(outcome(&session, &call(1, 2, "second")).await, "applied");
    is_sound(&ledger).await;
}
