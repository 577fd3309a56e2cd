//! Reads what a run has missed, many units by one statement, and shows it as rows.

use tokio_postgres::Row as SqlRow;
use tokio_postgres::types::ToSql;

use super::decode::{
    column, put_answer, put_claim, put_fence, put_ledger, put_outbox, put_pruned, put_reversal,
};
use super::link::{Link, Params};
use super::payments::{self, put_payment};
use super::purchases::{self, put_source, put_void};
use super::rows::{LoadedRows, Misses};
use super::trouble::Trouble;
use super::{id_column, pruned, scans};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::schema::{Key, Row};

/// Makes the fences that are missing, so that there is a row to lock: `SELECT .. FOR UPDATE` locks nothing where no row
/// is. Where another session makes the same row, this waits for it. In order, so that sessions never wait in a circle.
const MAKE_FENCES: &str = "INSERT INTO resource_fence (resource, token) \
     SELECT resource, 0 FROM unnest($1::bytea[]) AS wanted (resource) ORDER BY resource \
     ON CONFLICT (resource) DO NOTHING";
/// Reads the fences and holds them until the commit: a token that was seen here cannot be overtaken before it.
const LOCK_FENCES: &str = "SELECT resource, token, reset_from, reset_at_ms, reset_reason \
     FROM resource_fence WHERE resource = ANY($1::bytea[]) ORDER BY resource FOR UPDATE";
const READ_FENCES: &str = "SELECT resource, token, reset_from, reset_at_ms, reset_reason \
     FROM resource_fence WHERE resource = ANY($1::bytea[])";
const CLAIMS: &str = "SELECT c.player_id, c.reward_event_id, c.receipt \
     FROM unnest($1::bigint[], $2::text[]) AS wanted (player_id, reward_event_id) \
     JOIN reward_claim c USING (player_id, reward_event_id)";
const LEDGER: &str = "SELECT player_id, id, reward_event_id, item, amount FROM reward_ledger \
     WHERE id = ANY($1::bigint[])";
const OUTBOX: &str = "SELECT o.claim_id, o.player_id, o.reward_event_id, o.about, o.state, o.due_ms, o.owner, o.since_ms, \
       o.ended_ms, o.epoch, o.tries, o.first_sent_ms, o.in_doubt, o.note, \
       o.resend_reason, c.receipt, \
       v.claim_id, v.reversal_id, v.player_id, v.reward_event_id, v.at_ms, v.reason, o.part \
     FROM reward_outbox o \
     LEFT JOIN reward_claim c ON c.player_id = o.player_id AND c.reward_event_id = o.reward_event_id \
     LEFT JOIN reward_reversal v ON v.claim_id = o.about \
     WHERE o.claim_id = ANY($1::bigint[])";
const REVERSALS: &str = "SELECT claim_id, reversal_id, player_id, reward_event_id, at_ms, reason \
     FROM reward_reversal WHERE claim_id = ANY($1::bigint[])";
/// What attempt ids are bound to; held, so that no cleaning takes it away before the commit.
const LOCK_ATTEMPTS: &str = "SELECT attempt_id FROM claim_attempt WHERE attempt_id = ANY($1::text[]) \
     ORDER BY attempt_id FOR SHARE";
pub(super) const ANSWERS: &str = "SELECT w.attempt_id, w.fence_token, w.outcome, w.at_ms, w.seen, w.receipt_shown, \
       w.fields, a.resource, a.player_id, a.reward_event_id, a.item, a.amount \
     FROM claim_answer w JOIN claim_attempt a USING (attempt_id) WHERE w.attempt_id = ANY($1::text[])";
const SPELLINGS: &str = "SELECT player_id, reward_event_id, receipt FROM reward_claim \
     WHERE reward_claim_key(player_id, reward_event_id, event_key) = ANY($1::text[]) AND NOT is_duplicate";

pub(super) const PREPARED: &[&str] = &[
    MAKE_FENCES,
    LOCK_FENCES,
    READ_FENCES,
    CLAIMS,
    LEDGER,
    OUTBOX,
    REVERSALS,
    LOCK_ATTEMPTS,
    ANSWERS,
    SPELLINGS,
    payments::BY_ID,
    pruned::BY_ID,
    purchases::SOURCES,
    purchases::VOIDS,
];

/// Steps in which one reading brings up another at the most: rows, what they are about, and the row of its reversal.
const STEPS_MAX: usize = 4;

/// Whether what is read is held until the commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    Yes,
    No,
}

/// The units of one kind each, as parameters.
#[derive(Debug, Default)]
struct Wanted {
    fences: Vec<Vec<u8>>,
    claims: (Vec<i64>, Vec<String>),
    spellings: Vec<String>,
    ledger: Vec<i64>,
    outbox: Vec<i64>,
    reversals: Vec<i64>,
    attempts: Vec<String>,
    payments: Vec<String>,
    sources: Vec<String>,
    voids: (Vec<i64>, Vec<String>),
}

impl Wanted {
    fn of(units: impl IntoIterator<Item = Key>, rows: &mut LoadedRows) -> Self {
        let mut wanted = Self::default();
        for unit in units {
            if rows.knows(&unit) {
                continue;
            }
            match &unit {
                Key::Fence(name) => wanted.fences.push(name.as_bytes().to_vec()),
                Key::Claim(player, event) => wanted.claims.extend([(*player, event.clone())]),
                Key::Spelling(player, event) => wanted.spellings.push(format!("{player} {event}")),
                Key::Ledger(_, id) => wanted.ledger.push(id_column(*id)),
                Key::Outbox(id) => wanted.outbox.push(id_column(*id)),
                Key::Reversal(id) => wanted.reversals.push(id_column(*id)),
                Key::Attempt(attempt, _) => wanted.attempts.push(attempt.to_string()),
                Key::Payment(attempt) => wanted.payments.push(attempt.to_string()),
                Key::Source(key) => wanted.sources.push(key.clone()),
                Key::Void(player, event) => wanted.voids.extend([(*player, event.clone())]),
                Key::Head() | Key::Import() | Key::Index(_) | Key::Malformed(_) => {}
            }
            rows.know(unit);
        }
        wanted
    }
}

/// Reads what was missed. Statements are sent one behind the other, without waiting for answers between them.
pub(super) async fn fetch(
    link: &Link,
    rows: &mut LoadedRows,
    misses: Misses,
    hold: Hold,
) -> Result<(), Trouble> {
    let wanted = Wanted::of(misses.units, rows);
    let (found, mut units) = tokio::try_join!(
        biased;
        Box::pin(read_units(link, &wanted, hold)),
        scans::fetch(link, rows, misses.spans),
    )?;
    units.extend(found.put(rows)?);
    for _ in 0..STEPS_MAX {
        if units.is_empty() {
            break;
        }
        let wanted = Wanted::of(std::mem::take(&mut units), rows);
        units = Box::pin(read_units(link, &wanted, hold)).await?.put(rows)?;
    }
    Ok(())
}

/// What was found of each kind.
struct Found {
    fences: Vec<SqlRow>,
    attempts: Vec<SqlRow>,
    claims: Vec<SqlRow>,
    spellings: Vec<SqlRow>,
    ledger: Vec<SqlRow>,
    outbox: Vec<SqlRow>,
    pruned: Vec<SqlRow>,
    reversals: Vec<SqlRow>,
    payments: Vec<SqlRow>,
    sources: Vec<SqlRow>,
    voids: Vec<SqlRow>,
}

/// Runs a statement over `keys`, unless there are none.
async fn read<T: ToSql + Sync>(
    link: &Link,
    action: &'static str,
    text: &'static str,
    keys: &Vec<T>,
) -> Result<Vec<SqlRow>, Trouble> {
    match keys.is_empty() {
        true => Ok(Vec::new()),
        false => link.rows(action, text, &[keys]).await,
    }
}

/// Like [`read`], for pairs of player and event.
async fn read_events(
    link: &Link,
    action: &'static str,
    text: &'static str,
    keys: &(Vec<i64>, Vec<String>),
) -> Result<Vec<SqlRow>, Trouble> {
    let params: Params<'_> = &[&keys.0, &keys.1];
    match keys.0.is_empty() {
        true => Ok(Vec::new()),
        false => link.rows(action, text, params).await,
    }
}

async fn read_units(link: &Link, wanted: &Wanted, hold: Hold) -> Result<Found, Trouble> {
    let (no_fences, no_attempts) = (Vec::new(), Vec::new());
    let (made, fences, locked) = match hold {
        Hold::Yes => (&wanted.fences, LOCK_FENCES, &wanted.attempts),
        Hold::No => (&no_fences, READ_FENCES, &no_attempts),
    };
    let (
        _,
        fences,
        _,
        attempts,
        claims,
        spellings,
        sources,
        voids,
        ledger,
        outbox,
        pruned,
        reversals,
        payments,
    ) = tokio::try_join!(
        biased;
        read(link, "create the fences", MAKE_FENCES, made),
        read(link, "read the fences", fences, &wanted.fences),
        read(link, "lock the attempts", LOCK_ATTEMPTS, locked),
        read(link, "read the stored responses", ANSWERS, &wanted.attempts),
        read_events(link, "read the claims", CLAIMS, &wanted.claims),
        read(link, "read the spellings", SPELLINGS, &wanted.spellings),
        read(link, "read source keys", purchases::SOURCES, &wanted.sources),
        read_events(link, "read voids", purchases::VOIDS, &wanted.voids),
        read(link, "read the ledger", LEDGER, &wanted.ledger),
        read(link, "read the outbox", OUTBOX, &wanted.outbox),
        read(link, "read the outbox", pruned::BY_ID, &wanted.outbox),
        read(link, "read reversals", REVERSALS, &wanted.reversals),
        read(link, "read payments", payments::BY_ID, &wanted.payments),
    )?;
    Ok(Found {
        fences,
        attempts,
        claims,
        spellings,
        ledger,
        outbox,
        pruned,
        reversals,
        payments,
        sources,
        voids,
    })
}

impl Found {
    /// Answers with further units that those which were found bring up.
    fn put(&self, rows: &mut LoadedRows) -> Result<Vec<Key>, StorageFailure> {
        let mut further = Vec::new();
        for row in &self.fences {
            put_fence(rows, row)?;
        }
        for row in &self.claims {
            put_claim(rows, row, [0, 1, 2])?;
        }
        for row in &self.spellings {
            let key = put_claim(rows, row, [0, 1, 2])?;
            let event = match rows.loaded(&key) {
                Some(Row::Claim(.., receipt)) => receipt.event().clone(),
                Some(_) | None => {
                    RewardEventId::stored(column(row, 1)?).map_err(|error| key.corrupt(error))?
                }
            };
            if !event.is_canonical() {
                rows.put(Row::Spelling(
                    column(row, 0)?,
                    event.canonical().to_owned(),
                    event,
                ));
            }
        }
        for row in &self.ledger {
            put_ledger(rows, row)?;
        }
        for row in &self.pruned {
            further.extend(put_pruned(rows, row)?);
        }
        // A row that was resent replaces its pruned form.
        for row in &self.outbox {
            further.extend(put_outbox(rows, row)?);
        }
        for row in &self.reversals {
            further.push(put_reversal(rows, row, 0)?);
        }
        for row in &self.attempts {
            put_answer(rows, row)?;
        }
        for row in &self.payments {
            put_payment(rows, row)?;
        }
        for row in &self.sources {
            put_source(rows, row)?;
        }
        for row in &self.voids {
            put_void(rows, row)?;
        }
        Ok(further)
    }
}
