//! Reads what a run has missed, many units by one statement, and shows it as rows.

use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::link::{Link, Params};
use super::number;
use super::payments::{self, put_payment};
use super::purchases::{self, put_source, put_void};
use super::rows::{LoadedRows, Misses, Unit};
use super::scans;
use super::trouble::{Trouble, failed};
use crate::error::{Cause, StorageFailure};
use crate::event_id::RewardEventId;
use crate::store::codec::{self, Record};
use crate::store::keys;
use crate::store::outbox_records::{DoubtRow, OutboxRow, ReversalRow, StateRow, SubjectRow};
use crate::store::records::{AnswerRow, AttemptRow, FenceRow, LedgerRow, ReceiptShown, ResetRow};
use crate::types::{AttemptId, ClaimId, PlayerId, Receipt, UnixMillis};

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
    fn of(units: impl IntoIterator<Item = Unit>, rows: &mut LoadedRows) -> Self {
        let mut wanted = Self::default();
        for unit in units {
            if rows.knows(&unit) {
                continue;
            }
            match &unit {
                Unit::Fence(name) => wanted.fences.push(name.clone()),
                Unit::Claim(player, event) => wanted.claims.extend([(*player, event.clone())]),
                Unit::Spelling(player, event) => wanted.spellings.push(format!("{player} {event}")),
                Unit::Ledger(_, id) => wanted.ledger.push(*id),
                Unit::Outbox(id) => wanted.outbox.push(*id),
                Unit::Reversal(id) => wanted.reversals.push(*id),
                Unit::Attempt(attempt) => wanted.attempts.push(attempt.clone()),
                Unit::Payment(attempt) => wanted.payments.push(attempt.clone()),
                Unit::Source(key) => wanted.sources.push(key.clone()),
                Unit::Void(player, event) => wanted.voids.extend([(*player, event.clone())]),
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
    fences: Vec<Row>,
    attempts: Vec<Row>,
    claims: Vec<Row>,
    spellings: Vec<Row>,
    ledger: Vec<Row>,
    outbox: Vec<Row>,
    reversals: Vec<Row>,
    payments: Vec<Row>,
    sources: Vec<Row>,
    voids: Vec<Row>,
}

/// Runs a statement over `keys`, unless there are none.
async fn read<T: ToSql + Sync>(
    link: &Link,
    action: &'static str,
    text: &'static str,
    keys: &Vec<T>,
) -> Result<Vec<Row>, Trouble> {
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
) -> Result<Vec<Row>, Trouble> {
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
    let (_, fences, _, attempts, claims, spellings, sources, voids, ledger, outbox, reversals, payments) = tokio::try_join!(
        biased;
        read(link, "make the fences", MAKE_FENCES, made),
        read(link, "read the fences", fences, &wanted.fences),
        read(link, "lock the attempts", LOCK_ATTEMPTS, locked),
        read(link, "read the answers", ANSWERS, &wanted.attempts),
        read_events(link, "read the claims", CLAIMS, &wanted.claims),
        read(link, "read the spellings", SPELLINGS, &wanted.spellings),
        read(link, "read source keys", purchases::SOURCES, &wanted.sources),
        read_events(link, "read voids", purchases::VOIDS, &wanted.voids),
        read(link, "read the ledger", LEDGER, &wanted.ledger),
        read(link, "read the outbox", OUTBOX, &wanted.outbox),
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
        reversals,
        payments,
        sources,
        voids,
    })
}

impl Found {
    /// Answers with further units that those which were found bring up.
    fn put(&self, rows: &mut LoadedRows) -> Result<Vec<Unit>, StorageFailure> {
        let mut further = Vec::new();
        for row in &self.fences {
            put_fence(rows, row)?;
        }
        for row in &self.claims {
            put_claim(rows, row, 0)?;
        }
        for row in &self.spellings {
            let claim = keys::read_claim(&put_claim(rows, row, 0)?);
            let receipt = Receipt::from_bytes(column::<&[u8]>(row, 2)?);
            let claim = receipt.map_or(claim, |receipt| Some((receipt.player(), receipt.event().clone())));
            if let Some((player, event)) = claim.filter(|(_, event)| !event.is_canonical()) {
                rows.put(keys::spelling(player, &event), event.as_str().into());
            }
        }
        for row in &self.ledger {
            put_ledger(rows, row)?;
        }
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

/// A fence of `resource, token, reset_from, reset_at_ms, reset_reason`; answers with its key, if a claim or an operator
/// has set it.
pub(super) fn put_fence(rows: &mut LoadedRows, row: &Row) -> Result<Option<Vec<u8>>, StorageFailure> {
    let bytes: &[u8] = column(row, 0)?;
    let resource = lease_core::LeaseName::new(bytes)
        .map_err(|_| corrupt("fence", bytes.escape_ascii(), "its resource is too long"))?;
    let reset_from: Option<i64> = column(row, 2)?;
    let last_reset = match reset_from {
        Some(from) => Some(ResetRow {
            from: number("fence", from)?,
            at_ms: number("fence", column(row, 3)?)?,
            reason: column(row, 4)?,
        }),
        None => None,
    };
    let token = number("fence", column(row, 1)?)?;
    rows.know(Unit::Fence(bytes.to_vec()));
    if token == 0 && last_reset.is_none() {
        return Ok(None);
    }
    let key = keys::fence(&resource);
    rows.put(key.clone(), encode(&FenceRow { token, last_reset })?);
    Ok(Some(key))
}

/// A claim of `player_id, reward_event_id, receipt` from column `at` on.
pub(super) fn put_claim(rows: &mut LoadedRows, row: &Row, at: usize) -> Result<Vec<u8>, StorageFailure> {
    let (player, event): (i64, &str) = (column(row, at)?, column(row, at + 1)?);
    let key = claim_key(player, event)?;
    rows.know(Unit::Claim(player, event.to_owned()));
    rows.put(key.clone(), column(row, at + 2)?);
    Ok(key)
}

fn claim_key(player: i64, event: &str) -> Result<Vec<u8>, StorageFailure> {
    let id = RewardEventId::stored(event).map_err(|error| corrupt("claim", event, error))?;
    Ok(keys::claim(PlayerId::new(player), &id))
}

/// A ledger row of `player_id, id, reward_event_id, item, amount`.
pub(super) fn put_ledger(rows: &mut LoadedRows, row: &Row) -> Result<Vec<u8>, StorageFailure> {
    let (player, id): (i64, i64) = (column(row, 0)?, column(row, 1)?);
    let record = LedgerRow {
        event: column(row, 2)?,
        item: column(row, 3)?,
        amount: column(row, 4)?,
    };
    let key = keys::ledger(PlayerId::new(player), ClaimId::new(number("ledger", id)?));
    rows.know(Unit::Ledger(player, id));
    rows.put(key.clone(), encode(&record)?);
    Ok(key)
}

/// An outbox row with what it is about; answers with what is to be read beside it.
fn put_outbox(rows: &mut LoadedRows, row: &Row) -> Result<Option<Unit>, StorageFailure> {
    let id = ClaimId::new(number("outbox", column(row, 0)?)?);
    let (player, event): (i64, &str) = (column(row, 1)?, column(row, 2)?);
    let about: i64 = column(row, 3)?;
    let record = outbox_row(row, id);
    let state = record.as_ref().ok().map(|record| (record.due(), &record.state));
    // Publishers look for it in its player's partition.
    let part: i16 = row.try_get("part").map_err(|error| failed("read a row", error))?;
    if matches!(state, Some((Some(_), _))) && part == super::part_of(PlayerId::new(player)) {
        rows.put(keys::open(PlayerId::new(player), id), Vec::new());
    }
    if matches!(state, Some((_, StateRow::Dead { .. }))) {
        rows.put(keys::dead(id), Vec::new());
    }
    rows.put(keys::outbox(id), encode_if_whole(record)?);
    rows.know(Unit::Claim(player, event.to_owned()));
    if let Some(receipt) = column::<Option<Vec<u8>>>(row, 15)? {
        rows.put(claim_key(player, event)?, receipt);
    }
    rows.know(Unit::Reversal(about));
    match column::<Option<i64>>(row, 16)? {
        // A grant and its reversal are read together: each decides whether the other may be sent.
        Some(_) => put_reversal(rows, row, 16).map(|reversal| {
            match reversal == Unit::Outbox(super::signed(id.get())) {
                true => Some(Unit::Outbox(about)),
                false => Some(reversal),
            }
        }),
        None => Ok(None),
    }
}

fn outbox_row(row: &Row, id: ClaimId) -> Result<OutboxRow, StorageFailure> {
    let about = number("outbox", column(row, 3)?)?;
    let state: &str = column(row, 4)?;
    let time = |at: usize| -> Result<Option<u64>, StorageFailure> {
        column::<Option<i64>>(row, at)?
            .map(|at| number("outbox", at))
            .transpose()
    };
    let state = match (state, time(5)?, time(7)?, time(8)?) {
        ("pending", Some(due_ms), None, None) => StateRow::Pending { due_ms },
        ("leased", Some(until_ms), Some(since_ms), None) => StateRow::Leased {
            owner: column(row, 6)?,
            since_ms,
            until_ms,
        },
        ("delivered", None, None, Some(at_ms)) => StateRow::Delivered { at_ms },
        ("dead", None, None, Some(at_ms)) => StateRow::Dead { at_ms },
        ("discarded", None, None, Some(at_ms)) => StateRow::Discarded { at_ms },
        _ => return Err(corrupt("outbox", id, "its columns are inconsistent")),
    };
    let tries = number("outbox", column(row, 10)?)?;
    Ok(OutboxRow {
        player: column(row, 1)?,
        event: column(row, 2)?,
        subject: match about == id.get() {
            true => SubjectRow::Grant,
            false => SubjectRow::Reversal { claim_id: about },
        },
        state,
        epoch: number("outbox", column(row, 9)?)?,
        tries: u32::try_from(tries).map_err(|error| corrupt("outbox", id, error))?,
        first_sent_ms: time(11)?,
        doubt: match column(row, 12)? {
            true => DoubtRow::Unknown,
            false => DoubtRow::NotDone,
        },
        note: column(row, 13)?,
        resend_reason: column(row, 14)?,
    })
}

/// A reversal of `claim_id, reversal_id, player_id, reward_event_id, at_ms, reason` from column `at` on; answers with its
/// outbox row, which is to be read beside it.
fn put_reversal(rows: &mut LoadedRows, row: &Row, at: usize) -> Result<Unit, StorageFailure> {
    let (claim_id, id): (i64, i64) = (column(row, at)?, column(row, at + 1)?);
    let record = ReversalRow {
        id: number("reversal", id)?,
        player: column(row, at + 2)?,
        event: column(row, at + 3)?,
        at_ms: number("reversal", column(row, at + 4)?)?,
        reason: column(row, at + 5)?,
    };
    let key = keys::reversal(ClaimId::new(number("reversal", claim_id)?));
    rows.put(key, encode(&record)?);
    Ok(Unit::Outbox(id))
}

/// An answer and what its attempt is bound to, as [`ANSWERS`] reads them; answers with its key.
pub(super) fn put_answer(rows: &mut LoadedRows, row: &Row) -> Result<Vec<u8>, StorageFailure> {
    let text: &str = column(row, 0)?;
    let attempt = AttemptId::new(text).map_err(|error| corrupt("answer", text, error))?;
    let token = match number("answer", column(row, 1)?)? {
        0 => None,
        token => Some(
            lease_core::FenceToken::new(token)
                .map_err(|_| corrupt("answer", text, "its token is invalid"))?,
        ),
    };
    let key = keys::attempt(&attempt, token);
    rows.put(key.clone(), encode_if_whole(answer_row(row, text))?);
    Ok(key)
}

fn answer_row(row: &Row, text: &str) -> Result<AttemptRow, StorageFailure> {
    let outcome: &str = column(row, 2)?;
    let seen: Option<i64> = column(row, 4)?;
    let shown: Option<bool> = column(row, 5)?;
    let fields: Option<i16> = column(row, 6)?;
    let answer = match (outcome, seen, shown, fields) {
        ("accepted", None, None, None) => AnswerRow::Accepted,
        ("stale", Some(seen), Some(shown), None) => AnswerRow::Stale {
            seen: number("answer", seen)?,
            receipt: if shown {
                ReceiptShown::Yes
            } else {
                ReceiptShown::No
            },
        },
        ("conflict", None, None, Some(fields)) => AnswerRow::EventConflict {
            fields: u8::try_from(fields).map_err(|error| corrupt("answer", text, error))?,
        },
        _ => return Err(corrupt("answer", text, "its columns are inconsistent")),
    };
    Ok(AttemptRow {
        resource: column(row, 7)?,
        player: column(row, 8)?,
        event: column(row, 9)?,
        item: column(row, 10)?,
        amount: column(row, 11)?,
        at_ms: number("answer", column(row, 3)?)?,
        answer,
    })
}

/// A time in a column.
pub(super) fn time(record: &'static str, at_ms: i64) -> Result<UnixMillis, StorageFailure> {
    Ok(UnixMillis::new(number(record, at_ms)?))
}

/// A column of the type that our own table gives it.
pub(super) fn column<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a Row,
    at: usize,
) -> Result<T, StorageFailure> {
    row.try_get(at).map_err(|error| failed("read a row", error))
}

pub(super) fn corrupt(
    record: &'static str,
    key: impl std::fmt::Display,
    source: impl Into<Cause>,
) -> StorageFailure {
    StorageFailure::CorruptRow {
        record,
        key: key.to_string(),
        source: source.into(),
    }
}

/// A row whose columns do not fit together is there all the same, and does not read back: for whoever needs it, and for nobody
/// who only reads it beside others.
pub(super) fn encode_if_whole<T: Record>(
    record: Result<T, StorageFailure>,
) -> Result<Vec<u8>, StorageFailure> {
    match record {
        Err(failure) if failure.is_of_one_request() => Ok(codec::UNREADABLE.to_vec()),
        record => encode(&record?),
    }
}

pub(super) fn encode<T: Record>(record: &T) -> Result<Vec<u8>, StorageFailure> {
    codec::encode(record).map_err(|source| StorageFailure::Database {
        action: "encode a row",
        source: source.into(),
    })
}
