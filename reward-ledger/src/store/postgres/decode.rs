//! Turns the columns that statements return into rows.

use lease_core::{FenceToken, LeaseName};
use tokio_postgres::Row as SqlRow;

use super::rows::LoadedRows;
use super::trouble::failed;
use super::{number, part_of};
use crate::core::delivery;
use crate::error::{Cause, StorageFailure};
use crate::store::outbox_records::{DoubtRow, OutboxRow, ReversalRow, StateRow, SubjectRow};
use crate::store::records::{AnswerRow, AttemptRow, FenceRow, LedgerRow, ReceiptShown, ResetRow};
use crate::store::schema::{Index, Key, Row};
use crate::types::{AttemptId, ClaimId, Receipt, UnixMillis};

/// A fence of `resource, token, reset_from, reset_at_ms, reset_reason`; returns its key, if a claim or an operator
/// has set it.
pub(super) fn put_fence(rows: &mut LoadedRows, row: &SqlRow) -> Result<Option<Key>, StorageFailure> {
    let bytes: &[u8] = column(row, 0)?;
    let resource = LeaseName::new(bytes)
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
    let is_set = token != 0 || last_reset.is_some();
    Ok(is_set.then(|| rows.put(Row::Fence(resource, FenceRow { token, last_reset }))))
}

/// A claim, by the places of its `player_id`, `reward_event_id` and `receipt`, which is null if there is none.
pub(super) fn put_claim(rows: &mut LoadedRows, row: &SqlRow, at: [usize; 3]) -> Result<Key, StorageFailure> {
    let [player, event, receipt] = at;
    let (player, event): (i64, &str) = (column(row, player)?, column(row, event)?);
    let key = Key::Claim(player, event.to_owned());
    match column::<Option<&[u8]>>(row, receipt)? {
        Some(receipt) if rows.loaded(&key).is_none() => {
            let receipt = Receipt::from_bytes(receipt).map_err(|error| key.corrupt(error));
            rows.put_checked(
                key,
                receipt.map(|receipt| Row::Claim(player, event.to_owned(), receipt)),
            )
        }
        Some(_) | None => {
            rows.know(key.clone());
            Ok(key)
        }
    }
}

/// A ledger row of `player_id, id, reward_event_id, item, amount`.
pub(super) fn put_ledger(rows: &mut LoadedRows, row: &SqlRow) -> Result<Key, StorageFailure> {
    let record = LedgerRow {
        event: column(row, 2)?,
        item: column(row, 3)?,
        amount: column(row, 4)?,
    };
    Ok(rows.put(Row::Ledger(column(row, 0)?, claim_id(column(row, 1)?)?, record)))
}

/// An outbox row with what it is about; returns what is to be read beside it.
pub(super) fn put_outbox(rows: &mut LoadedRows, row: &SqlRow) -> Result<Option<Key>, StorageFailure> {
    let id = claim_id(column(row, 0)?)?;
    let record = outbox_row(row, id);
    if let Ok(record) = &record {
        // Publishers look for it in its player's partition.
        if record.due().is_some() && column::<i16>(row, 22)? == part_of(record.player()) {
            rows.put(Row::Index(Index::Open(record.player, id)));
        }
        if matches!(record.state, StateRow::Dead { .. }) {
            rows.put(Row::Index(Index::Dead(id)));
        }
    }
    rows.put_checked(Key::Outbox(id), record.map(|record| Row::Outbox(id, record)))?;
    put_claim(rows, row, [1, 2, 15])?;
    put_partner(
        rows,
        row,
        16,
        id,
        ClaimId::new(column::<i64>(row, 3)?.cast_unsigned()),
    )
}

/// Like [`put_outbox`], for a row of [`super::pruned::BY_ID`].
pub(super) fn put_pruned(rows: &mut LoadedRows, row: &SqlRow) -> Result<Option<Key>, StorageFailure> {
    let id = claim_id(column(row, 0)?)?;
    let progress = delivery::pruned(time("outbox", column(row, 4)?)?);
    let record = OutboxRow::new(column(row, 1)?, column(row, 2)?, SubjectRow::Grant, &progress);
    rows.put(Row::Outbox(id, record));
    put_claim(rows, row, [1, 2, 3])?;
    put_partner(rows, row, 5, id, id)
}

/// The reversal, from column `at` on, of the claim that outbox row `id` is about. Returns the other outbox row of the pair,
/// because each decides whether the other may be sent.
fn put_partner(
    rows: &mut LoadedRows,
    row: &SqlRow,
    at: usize,
    id: ClaimId,
    about: ClaimId,
) -> Result<Option<Key>, StorageFailure> {
    rows.know(Key::Reversal(about));
    if column::<Option<i64>>(row, at)?.is_none() {
        return Ok(None);
    }
    let reversal = put_reversal(rows, row, at)?;
    Ok(Some(if reversal == Key::Outbox(id) {
        Key::Outbox(about)
    } else {
        reversal
    }))
}

fn outbox_row(row: &SqlRow, id: ClaimId) -> Result<OutboxRow, StorageFailure> {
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

/// A reversal of `claim_id, reversal_id, player_id, reward_event_id, at_ms, reason` from column `at` on; returns its
/// outbox row, which is to be read beside it.
pub(super) fn put_reversal(rows: &mut LoadedRows, row: &SqlRow, at: usize) -> Result<Key, StorageFailure> {
    let id = claim_id(column(row, at + 1)?)?;
    let record = ReversalRow {
        id: id.get(),
        player: column(row, at + 2)?,
        event: column(row, at + 3)?,
        at_ms: number("reversal", column(row, at + 4)?)?,
        reason: column(row, at + 5)?,
    };
    rows.put(Row::Reversal(claim_id(column(row, at)?)?, record));
    Ok(Key::Outbox(id))
}

/// An answer and what its attempt is bound to, as [`super::fetch::ANSWERS`] reads them.
pub(super) fn put_answer(rows: &mut LoadedRows, row: &SqlRow) -> Result<Key, StorageFailure> {
    let (attempt, token) = (attempt_id(column(row, 0)?)?, token(column(row, 1)?)?);
    let record = answer_row(row, attempt.as_str());
    rows.put_checked(
        Key::Attempt(attempt.clone(), token),
        record.map(|record| Row::Attempt(attempt, token, record)),
    )
}

fn answer_row(row: &SqlRow, text: &str) -> Result<AttemptRow, StorageFailure> {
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

pub(super) fn claim_id(id: i64) -> Result<ClaimId, StorageFailure> {
    number("claim", id).map(ClaimId::new)
}

pub(super) fn attempt_id(text: &str) -> Result<AttemptId, StorageFailure> {
    AttemptId::new(text).map_err(|error| corrupt("attempt", text, error))
}

/// A token in a column, where 0 stands for none.
pub(super) fn token(token: i64) -> Result<Option<FenceToken>, StorageFailure> {
    let valid = (token != 0)
        .then(|| FenceToken::new(token.cast_unsigned()))
        .transpose();
    valid.map_err(|error| corrupt("token", token, error))
}

/// A time in a column.
pub(super) fn time(record: &'static str, at_ms: i64) -> Result<UnixMillis, StorageFailure> {
    Ok(UnixMillis::new(number(record, at_ms)?))
}

/// A column of the type that our own table gives it.
pub(super) fn column<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a SqlRow,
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
