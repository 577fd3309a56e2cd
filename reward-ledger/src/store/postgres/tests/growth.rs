//! Work that must not grow with the ledger. It is counted in blocks and rows, not timed.

use test_servers::sweep::sample;
use tokio_postgres::Client;

use super::application::{opened, refund, run};
use super::is_sound;
use super::job::expect;
use crate::ledger::ClaimFilter;

/// An `ANALYZE` would replace the plans under test, and [`claims`] writes no valid receipts.
const SETUP: &str =
    "ALTER TABLE reward_claim SET (autovacuum_enabled = false), DROP CONSTRAINT reward_claim_agrees;
    ALTER TABLE reward_ledger SET (autovacuum_enabled = false);
    ALTER TABLE reward_reversal SET (autovacuum_enabled = false); SELECT ledger_keep_balances()";
const BLOCKS: &str = "SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class WHERE relnamespace = 'public'::regnamespace";
const HEAD_WRITES: &str =
    "SELECT n_tup_ins + n_tup_upd FROM pg_stat_xact_user_tables WHERE relname = 'reward_outbox_head'";
/// `@` stands for the number of the round.
const CALLS: [&str; 15] = [
    r#"ledger_grant(7, 'buy:@', '{"gold": 10}', unfenced => true, source_key => 'pi_@')"#,
    r#"ledger_grant(7, 'Pack:@', '{"gold": 10, "gems": 2}', unfenced => true, source_key => 'ch_@')"#,
    "ledger_refund_part('pi_@', 1, 2, 'r')",
    r#"ledger_call('{"call": "get", "source_key": "pi_@"}')"#,
    r#"ledger_call('{"call": "get", "source_key": "never_@"}')"#,
    "ledger_void_source_key('pi_@', 'r')",
    r#"ledger_call('{"call": "void", "source_key": "ch_@", "reason": "r"}')"#,
    r#"ledger_grant(7, 'pass:@', '{"gold": 10}', unfenced => true, source_key => 'sub_@', source_once => false)"#,
    "ledger_void_source_key('sub_@', 'r')",
    "ledger_get(7, 'Pack:@')",
    "ledger_void_event(7, 'never:@', 'r')",
    "ledger_internal_entries('7', 9223372036854775807, 5)",
    r#"ledger_grant(5000@, 'daily:1', '{"gold": 10}', unfenced => true)"#,
    "ledger_void_event(5000@, 'daily:1', 'r')",
    "ledger_get(5000@, 'Daily:2')",
];
/// Rejects the amounts 3 and -5.
const WALLET: &str = "CREATE TABLE applied (id serial, kind text, amount bigint);
    CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO applied (kind, amount) VALUES (ledger_entry_kind(), entry.amount);
        ASSERT entry.amount NOT IN (3, -5);
        RETURN 1;
    END $$";
const CREDIT: &str = "SELECT ledger_set_wallet('credit', pending => 'credit', guarded => false)";

/// By how much a statement raises a counter of its transaction.
async fn count(session: &Client, counter: &str, statement: &str) -> u32 {
    let before: u32 = run(session, &format!("BEGIN; {counter}")).await.parse().unwrap();
    let after = run(session, &format!("{statement}; {counter}")).await;
    session.batch_execute("COMMIT").await.unwrap();
    after.parse::<u32>().unwrap() - before
}

/// The blocks that each of [`CALLS`] reads. A page split or a new plan adds some, so this is the least of three rounds.
async fn blocks(session: &Client, size: u32) -> [u32; CALLS.len()] {
    let mut least = [u32::MAX; CALLS.len()];
    for round in 3 * size..3 * size + 3 {
        for (call, least) in CALLS.iter().zip(&mut least) {
            let call = call.replace('@', &round.to_string());
            *least = count(session, BLOCKS, &format!("SELECT FROM {call}"))
                .await
                .min(*least);
        }
    }
    least
}

/// Inserts claims without the cost of a grant. `player` and `event` are expressions of `n`.
fn claims(numbers: &str, player: &str, event: &str) -> String {
    format!(
        "WITH claims AS (
            INSERT INTO reward_claim (claim_id, player_id, reward_event_id, event_key, item, amount, attempt_id, recorded_at_ms,
                updated_at, receipt)
            SELECT nextval('reward_claim_number'), {player}, event, lower(event), 'gold', 1, '', n, now(), 'none'
            FROM generate_series({numbers}) n, LATERAL (SELECT {event}) e (event)
            RETURNING claim_id, player_id, reward_event_id, item, amount, updated_at)
        INSERT INTO reward_ledger SELECT * FROM claims;"
    )
}

/// Lengthens the history of player 7, and gives two events to many players.
async fn grow(session: &Client, numbers: &str) {
    let statements = [
        claims(numbers, "7", "'old:' || n"),
        claims(numbers, "7", "'Older:' || n"),
        claims(numbers, "100 + n", "'daily:1'"),
        claims(numbers, "100 + n", "'Daily:2'"),
    ];
    session.batch_execute(&statements.concat()).await.unwrap();
}

/// Grants 1, 2, 3 and so on to player 7, by the events `quest:1`, `quest:2` and so on.
fn quests(numbers: &str) -> String {
    format!(
        "SELECT ledger_grant(7, 'quest:' || n, jsonb_build_object('gold', n), unfenced => true) \
         FROM generate_series({numbers}) n;"
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_call_reads_no_more_for_a_long_history_or_a_shared_event() {
    let distinct = claims("1, 2000", "1000000 + n", "'own:' || n") + "ANALYZE";
    for statistics in sample(1, ["", "ANALYZE", &distinct]) {
        let (_, _ledger, session) = opened().await;
        session
            .batch_execute(&format!("{SETUP}; {statistics}"))
            .await
            .unwrap();
        blocks(&session, 1).await;
        grow(&session, "1, 300").await;
        let few = blocks(&session, 2).await;
        grow(&session, "301, 5000").await;
        let many = blocks(&session, 3).await;
        for ((call, few), many) in CALLS.iter().zip(few).zip(many) {
            assert!(
                many <= few * 3 / 2,
                "{call} read {few} and then {many} blocks after {statistics:?}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_void_of_a_shared_key_reverses_its_grants_among_the_players_others() {
    let (_, ledger, session) = opened().await;
    let grants = "SELECT ledger_keep_balances();
        SELECT ledger_grant(7, 'pass:' || n, jsonb_build_object('gold', n, 'gems', n), unfenced => true,
            source_key => (ARRAY['sub_1', 'sub_10'])[1 + n % 2], source_once => false)
        FROM generate_series(1, 5) n;
        SELECT ledger_void_event(7, 'pass:3', 'r')";
    session.batch_execute(grants).await.unwrap();
    let void = "SELECT reversals, balances FROM ledger_void_source_key('sub_1', 'r')";
    assert_eq!(run(&session, void).await, r#"4 {"gems": "6", "gold": "6"}"#);
    is_sound(&ledger).await;
}

/// In 0.8.0, `claim_each` could take a bundle's claims, and so grant its second item after refusing its first.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_void_of_a_key_that_pays_once_reverses_an_item_beyond_its_first_grants_bundle() {
    let (_, _ledger, session) = opened().await;
    let grants = r#"SELECT ledger_grant(7, 'pack', '{"gems": 1}', unfenced => true, source_key => 'pi_1');
        SELECT ledger_grant(7, 'pack#1', '{"gems": 5}', unfenced => true, source_key => 'pi_2');
        SELECT reward_claim_write_plain((reward_grant_claims(
            '{"player": "7", "event": "pack", "items": {"gems": 1, "gold": 2}, "unfenced": true, "source_key": "pi_1"}',
            reward_player_id_type()))[2:], 'outbox');
        SELECT ledger_void_source_key('pi_1', 'r')"#;
    session.batch_execute(grants).await.unwrap();
    let reversed = "SELECT reward_event_id FROM reward_reversal ORDER BY reversal_id";
    assert_eq!(run(&session, reversed).await, "pack, pack#2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_backlog_is_credited_in_order_and_only_its_rejected_entries_are_held() {
    let (_, ledger, session) = opened().await;
    let voids = "SELECT ledger_void_event(7, 'quest:' || n, 'r') FROM generate_series(2, 6) n;";
    let backlog = [&quests("1, 6"), voids, &quests("7, 7"), WALLET].concat();
    session.batch_execute(&backlog).await.unwrap();
    let steps = [
        (CREDIT, "12"),
        (
            "SELECT left(kind, 1), amount FROM applied ORDER BY id",
            "g 1, g 2, g 4, g 5, g 6, r -2, r -4, r -6, g 7",
        ),
        (
            "SELECT reward_event_id, left(note, 10) FROM reward_outbox WHERE state <> 'delivered' ORDER BY claim_id",
            "quest:3 the wallet, quest:3 held: the , quest:5 the wallet",
        ),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

/// Each write of a head leaves a version that the transaction's next one walks through.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn crediting_a_players_backlog_writes_its_head_only_once() {
    for credit in [CREDIT, "SELECT ledger_keep_balances(pending => 'credit')"] {
        let (_, _ledger, session) = opened().await;
        let rejecting = WALLET.replace("NOT IN (3, -5)", "% 2 = 0");
        session
            .batch_execute(&(quests("1, 120") + &rejecting))
            .await
            .unwrap();
        let writes = count(&session, HEAD_WRITES, credit).await;
        assert!(writes <= 1, "{credit} wrote {writes} heads");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_bulk_reversal_opens_no_outbox_row_and_holds_only_what_the_wallet_rejects() {
    let (_, ledger, session) = opened().await;
    let never_open = "ALTER TABLE reward_outbox ADD CHECK (due_ms IS NULL)";
    let setup = format!("{WALLET}; {CREDIT}; {never_open}; {}", quests("4, 153"));
    session.batch_execute(&setup).await.unwrap();
    let filter = ClaimFilter {
        player: Some(7.into()),
        ..ClaimFilter::default()
    };
    let page = ledger
        .reverse_matching(&filter, Some(&refund()), None)
        .await
        .unwrap();
    let reversals = page.claims.iter().map(|claim| claim.reversal.as_ref().unwrap());
    let owed = Vec::from_iter(reversals.filter_map(|it| Some(it.owed()?.amount.get())));
    assert_eq!(owed, [5]);
    assert_eq!(
        run(&session, "SELECT count(*), sum(amount) FROM applied").await,
        "299 5"
    );
    is_sound(&ledger).await;
}
