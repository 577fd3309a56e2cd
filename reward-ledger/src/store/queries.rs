//! Claims and outbox rows, found by what people know of them; a bounded page at a time, going on from a key.

use super::outbox_records::{OutboxRow, SubjectRow};
use super::records::LedgerRow;
use super::rows::{Row, Rows};
use super::transaction::{corrupt, decode, join_delivery, join_record, read, read_payment, read_receipt};
use super::{ClaimRecord, Cursor, Deliveries, OutboxQuery, PaymentQuery, Payments, Query, Records, keys};
use crate::error::StorageFailure;
use crate::types::{AttemptId, ClaimId};

/// The next claims of a query. A page may be short, or empty, and not be the last.
pub(crate) fn find(
    rows: &dyn Rows,
    query: &Query,
    after: Option<&Cursor>,
    rows_max: usize,
) -> Result<Records, StorageFailure> {
    let prefix = match query {
        Query::All => keys::OUTBOX.to_vec(),
        Query::Player(player) => keys::ledger_of(*player),
        Query::Event(event) => keys::by_event(event),
        Query::EventPrefix(prefix) if prefix.contains('\0') => {
            return Ok(Records {
                records: Vec::new(),
                next: None,
            });
        }
        Query::EventPrefix(prefix) => keys::by_event_prefix(prefix),
        Query::Resource(resource) => keys::by_token(resource, None),
        Query::Token(fence) => keys::by_token(&fence.resource, Some(fence.token)),
        Query::Time { .. } => keys::BY_TIME.to_vec(),
    };
    let start = match query {
        Query::Time { from, .. } => Some(keys::by_time(*from)),
        Query::All
        | Query::Player(_)
        | Query::Event(_)
        | Query::Resource(_)
        | Query::Token(_)
        | Query::EventPrefix(_) => None,
    };
    // A cursor of another query must not lead out of this one's rows.
    let after = after
        .map(Cursor::as_bytes)
        .filter(|key| key.starts_with(&prefix))
        .map(<[u8]>::to_vec)
        .max(start);
    let found = rows.scan(&prefix, after.as_deref(), rows_max)?;
    let mut next = match found.last() {
        Some((key, _)) if found.len() == rows_max => Some(Cursor::from_bytes(key)),
        Some(_) | None => None,
    };
    let mut records = Vec::with_capacity(found.len());
    for row in &found {
        if let Query::Time { to, .. } = query
            && row.0.as_slice() >= keys::by_time(to.next()).as_slice()
        {
            next = None;
            break;
        }
        if is_of_a_claim(query, row)? {
            records.push(record(rows, &row.0)?);
        }
    }
    if let Query::Player(player) = query {
        records.retain(|record| record.receipt.player().is(*player));
    }
    Ok(Records { records, next })
}

/// The matches among the next `rows_max` payment attempts. Ready and unknown ones have an index.
pub(crate) fn payments(
    rows: &dyn Rows,
    query: PaymentQuery,
    after: Option<&AttemptId>,
    rows_max: usize,
) -> Result<Payments, StorageFailure> {
    let (prefix, after) = match query {
        PaymentQuery::Ready | PaymentQuery::Unknown => (keys::UNRESOLVED, after.map(keys::unresolved)),
        PaymentQuery::All | PaymentQuery::Approved | PaymentQuery::Failed => {
            (keys::PAYMENTS, after.map(keys::payment))
        }
    };
    let mut attempts = Vec::new();
    for (key, _) in rows.scan(prefix, after.as_deref(), rows_max)? {
        let missing = || corrupt("list of payments", &key, "its attempt is missing");
        let id = keys::read_payment(&key).ok_or_else(missing)?;
        attempts.push(read_payment(rows, &id)?.ok_or_else(missing)?);
    }
    let next = attempts
        .last()
        .filter(|_| attempts.len() == rows_max)
        .map(|last| last.attempt.clone());
    attempts.retain(|attempt| {
        query
            .status()
            .is_none_or(|status| status == attempt.status.name())
    });
    Ok(Payments { attempts, next })
}

/// Whether a row stands for a claim; ledger and outbox hold rows of reversals as well.
fn is_of_a_claim(query: &Query, (key, value): &Row) -> Result<bool, StorageFailure> {
    Ok(match query {
        Query::All => decode::<OutboxRow>(key, value)?.subject == SubjectRow::Grant,
        Query::Player(_) => decode::<LedgerRow>(key, value)?.amount > 0,
        Query::Event(_)
        | Query::Resource(_)
        | Query::Token(_)
        | Query::Time { .. }
        | Query::EventPrefix(_) => true,
    })
}

/// The claim whose number a key ends with.
fn record(rows: &dyn Rows, key: &[u8]) -> Result<ClaimRecord, StorageFailure> {
    let missing = || corrupt("list of claims", key, "its claim is missing");
    let id = keys::read_number(key).ok_or_else(missing)?;
    let outbox: OutboxRow = read(rows, &keys::outbox(id))?.ok_or_else(missing)?;
    let event = outbox.event().map_err(|source| corrupt("outbox", key, source))?;
    let receipt = read_receipt(rows, outbox.player(), &event)?.ok_or_else(missing)?;
    join_record(rows, receipt)
}

/// The next outbox rows of a query.
pub(crate) fn deliveries(
    rows: &dyn Rows,
    query: OutboxQuery,
    after: Option<ClaimId>,
    rows_max: usize,
) -> Result<Deliveries, StorageFailure> {
    let prefix = match query {
        OutboxQuery::All => keys::OUTBOX.to_vec(),
        OutboxQuery::Dead => keys::DEAD.to_vec(),
        OutboxQuery::OpenOf(player) => keys::open_of(player),
    };
    let after = after.map(|id| [prefix.as_slice(), &id.get().to_be_bytes()].concat());
    let found = rows.scan(&prefix, after.as_deref(), rows_max)?;
    found.iter().for_each(|(key, _)| rows.prefetch(key));
    let mut deliveries = Vec::with_capacity(found.len());
    for (key, _) in &found {
        let missing = || corrupt("list of outbox rows", key, "its row is missing");
        let id = keys::read_number(key).ok_or_else(missing)?;
        let row: OutboxRow = read(rows, &keys::outbox(id))?.ok_or_else(missing)?;
        deliveries.push(join_delivery(rows, id, &row)?);
    }
    let next = match deliveries.last() {
        Some(last) if found.len() == rows_max => Some(last.id),
        Some(_) | None => None,
    };
    if let OutboxQuery::OpenOf(player) = query {
        deliveries.retain(|delivery| delivery.receipt.player().is(player));
    }
    Ok(Deliveries { deliveries, next })
}
