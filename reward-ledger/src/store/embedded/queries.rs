//! Searches for claims and outbox rows. Each call returns a bounded page, and continues from a key.

use super::rows::Rows;
use super::transaction::{
    claim_of, find_receipt, join_delivery, join_record, listed_outbox_row, listed_payment, read_reversal,
};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::outbox_records::SubjectRow;
use crate::store::schema::{Index, Key, Range, Row, Tables as _};
use crate::store::totals::Totals;
use crate::store::{
    ClaimLines, ClaimRecord, Cursor, Deliveries, HistoryLine, OutboxQuery, PaymentQuery, Payments, Query,
    Records,
};
use crate::types::{AttemptId, ClaimId, HistoryEntry, PlayerId};

/// The next claims of a query. A page may be short, or empty, and not be the last.
pub(crate) fn find(
    rows: &dyn Rows,
    query: &Query,
    after: Option<&Cursor>,
    rows_max: usize,
) -> Result<Records, StorageFailure> {
    if matches!(query, Query::EventPrefix(prefix) if prefix.contains('\0')) {
        return Ok(Records {
            records: Vec::new(),
            next: None,
        });
    }
    let (range, after) = query.position(after);
    let found = rows.scan(&range, after.as_ref(), rows_max)?;
    let mut next = Cursor::after(&found, rows_max);
    let mut records = Vec::with_capacity(found.len());
    for row in &found {
        if let Query::Time { to, .. } | Query::ReversalTime { to, .. } = query
            && row.key().time() > Some(*to)
        {
            next = None;
            break;
        }
        let is_reversal = matches!(row, Row::Outbox(_, row) if row.subject != SubjectRow::Grant)
            || matches!(row, Row::Ledger(.., row) if row.amount <= 0);
        if !is_reversal {
            records.push(record(rows, row)?);
        }
    }
    if let Query::Player(player) = query {
        records.retain(|record| record.receipt.player().is(*player));
    }
    Ok(Records { records, next })
}

/// Adds the next page of a player's ledger rows to its totals. Returns the page's last key, unless no page follows.
pub(super) fn add_to_totals(
    rows: &dyn Rows,
    player: PlayerId,
    after: Option<&Key>,
    totals: &mut Totals,
) -> Result<Option<Key>, StorageFailure> {
    let page = rows.scan(&Range::Ledger(Some(player.key())), after, QUERY_ROWS_MAX)?;
    for row in &page {
        let Row::Ledger(key, id, line) = row else {
            return Err(row.unreadable());
        };
        let claim = claim_of(rows, *id, *key, &line.event)?;
        let claim = claim.ok_or_else(|| row.key().corrupt("its claim is missing"))?;
        if !claim.player().is(player) {
            continue;
        }
        totals.add(claim.item(), claim.extras().spend, line.amount.into());
        // A part is owed by its own row, and any other claim by that of its reversal.
        if claim.is_partial_refund() == (claim.claim_id() == *id) {
            totals.add_owed(&join_record(rows, claim)?);
        }
    }
    Ok(page.last().filter(|_| page.len() == QUERY_ROWS_MAX).map(Row::key))
}

/// The newest entries under a player's key before an id.
pub(crate) fn history(
    rows: &dyn Rows,
    player: PlayerId,
    before: ClaimId,
    rows_max: usize,
) -> Result<Vec<HistoryLine>, StorageFailure> {
    let mut entries = Vec::new();
    for row in rows.ledger_before(player.key(), before, rows_max)? {
        let Row::Ledger(key, id, line) = &row else {
            return Err(row.unreadable());
        };
        let claim = claim_of(rows, *id, *key, &line.event)?;
        let claim = claim.ok_or_else(|| row.key().corrupt("its claim is missing"))?;
        let reversal = read_reversal(rows, &claim)?;
        entries.push(HistoryLine {
            entry: HistoryEntry::new(*id, &claim, reversal.as_ref()),
            unconfirmed: rows.outbox(*id)?.and_then(|row| row.progress().unconfirmed()),
            claim,
        });
    }
    Ok(entries)
}

pub(crate) fn spelled(
    rows: &dyn Rows,
    events: &[(PlayerId, RewardEventId)],
) -> Result<Vec<ClaimLines>, StorageFailure> {
    let mut claims = Vec::new();
    for (player, event) in events {
        let receipt = find_receipt(rows, *player, event)?;
        let Some(receipt) = receipt.filter(|it| it.event().as_str() == event.as_str()) else {
            continue;
        };
        let record = join_record(rows, receipt)?;
        let reversal = record
            .reversal
            .as_ref()
            .map(|it| rows.outbox(it.id))
            .transpose()?;
        let reversal_unconfirmed = reversal.flatten().and_then(|row| row.progress().unconfirmed());
        claims.push(ClaimLines {
            record,
            reversal_unconfirmed,
        });
    }
    Ok(claims)
}

/// The matches among the next `rows_max` payment attempts. Unresolved and unrecorded ones share an index, but
/// do not count towards each other's pages.
pub(crate) fn payments(
    rows: &dyn Rows,
    query: PaymentQuery,
    after: Option<&AttemptId>,
    rows_max: usize,
) -> Result<Payments, StorageFailure> {
    let after = after.cloned();
    let (range, mut after) = match query {
        PaymentQuery::Ready | PaymentQuery::Unknown | PaymentQuery::Unresolved | PaymentQuery::Unrecorded => {
            (Range::Unresolved, after.map(Index::Unresolved).map(Key::Index))
        }
        PaymentQuery::Contradicted => (
            Range::Contradicted,
            after.map(Index::Contradicted).map(Key::Index),
        ),
        PaymentQuery::All | PaymentQuery::Approved | PaymentQuery::Failed => {
            (Range::Payments, after.map(Key::Payment))
        }
    };
    let mut attempts = Vec::new();
    while attempts.len() < rows_max {
        let scanned = rows.scan(&range, after.as_ref(), rows_max - attempts.len())?;
        let Some(last) = scanned.last() else { break };
        after = Some(last.key());
        for row in &scanned {
            let attempt = listed_payment(rows, row)?;
            if !matches!(range, Range::Unresolved)
                || attempt.is_unrecorded() == matches!(query, PaymentQuery::Unrecorded)
            {
                attempts.push(attempt);
            }
        }
    }
    Ok(query.page(attempts, rows_max))
}

/// The claim whose number a row's key ends with.
fn record(rows: &dyn Rows, row: &Row) -> Result<ClaimRecord, StorageFailure> {
    if let Row::Corrupt(..) = row {
        return Err(row.unreadable());
    }
    let key = row.key();
    let (id, outbox) = listed_outbox_row(rows, &key)?;
    let receipt = claim_of(rows, id, outbox.player, &outbox.event)?;
    join_record(rows, receipt.ok_or_else(|| key.corrupt("its claim is missing"))?)
}

/// The next outbox rows of a query.
pub(crate) fn deliveries(
    rows: &dyn Rows,
    query: OutboxQuery,
    after: Option<ClaimId>,
    rows_max: usize,
) -> Result<Deliveries, StorageFailure> {
    let (range, after) = match query {
        OutboxQuery::All => (Range::Outbox, after.map(Key::Outbox)),
        OutboxQuery::Dead => (Range::Dead, after.map(|id| Key::Index(Index::Dead(id)))),
        OutboxQuery::OpenOf(player) => (
            Range::Open(player.key()),
            after.map(|id| Key::Index(Index::Open(player.key(), id))),
        ),
    };
    let mut deliveries = Vec::new();
    for entry in rows.scan(&range, after.as_ref(), rows_max)? {
        let (id, row) = listed_outbox_row(rows, &entry.key())?;
        deliveries.push(join_delivery(rows, id, &row)?);
    }
    let last = deliveries.last().filter(|_| deliveries.len() == rows_max);
    let next = last.map(|last| last.id);
    if let OutboxQuery::OpenOf(player) = query {
        deliveries.retain(|delivery| delivery.receipt.player().is(player));
    }
    Ok(Deliveries { deliveries, next })
}
