//! Imports batches of exported rows. Each kind is inserted where it does not conflict. After a conflict, it is compared with what
//! is stored.

use std::collections::{BTreeMap, BTreeSet};

use super::decode::{Fields, columns, id_column, millis, signed, token_column};
use super::link::Link;
use super::lookup::Found;
use super::transaction_error::{TransactionError, failed};
use super::{LOCK_LEDGER, claims, export, outbox, payments, reversals};
use crate::core::delivery;
use crate::store::records::{AnswerRow, AttemptRow, ImportRow, ReceiptShown, VoidRow};
use crate::store::{
    Archived, ArchivedAttempt, ArchivedClaim, ArchivedGrant, ImportStart, ImportState, Restored,
};
use crate::types::{Delivery, DeliveryProgress, DeliveryState, PaymentAttempt, UnixMillis};

const ACTION: &str = "import rows";
const BEGIN: &str = "INSERT INTO reward_import (exported_ms, is_finished) VALUES ($1, false) \
     ON CONFLICT (one) DO UPDATE SET exported_ms = excluded.exported_ms, is_finished = false";
/// With a wallet function, nothing would deliver these rows, and an import must not credit them.
const HOLD_OPEN_ROWS: &str = "UPDATE reward_outbox SET state = 'dead', due_ms = NULL, ended_ms = reward_now_ms(), note = $1 \
     WHERE due_ms IS NOT NULL AND (SELECT reward_wallet()) IS NOT NULL";

/// The position in the batch of a row that cannot be imported, and the reason.
type Problem = Option<(usize, String)>;

pub(super) async fn begin(link: &Link, exported_at: &UnixMillis) -> Result<ImportStart, TransactionError> {
    // Waits for the claims in flight. Later ones see the import.
    link.run(ACTION, LOCK_LEDGER).await?;
    let state = read_state(link).await?;
    let start = ImportStart::of(state.import, *exported_at, || Ok(state.is_empty))?;
    if start == ImportStart::GoOn {
        link.rows(ACTION, BEGIN, &[&millis(*exported_at)]).await?;
    }
    Ok(start)
}

/// Fails unless the role owns the ledger.
pub(super) async fn state_for_owner(link: &Link) -> Result<ImportState, TransactionError> {
    link.run(ACTION, "SELECT reward_lock_settings()").await?;
    read_state(link).await
}

async fn read_state(link: &Link) -> Result<ImportState, TransactionError> {
    let read = |row: &mut Fields<'_>| {
        let import = row.number()?.zip(row.get()?);
        let import = import.map(|(exported_ms, is_finished)| ImportRow {
            exported_ms,
            is_finished,
        });
        let is_empty = row.get()?;
        Ok(ImportState { import, is_empty })
    };
    let mut rows = link
        .select(include_str!("sql/import_state.sql"), &[], read)
        .await?;
    Ok(rows
        .pop()
        .ok_or_else(|| failed(ACTION, "the server returned no row"))?)
}

pub(super) async fn finish(link: &Link) -> Result<(), TransactionError> {
    link.rows(ACTION, HOLD_OPEN_ROWS, &[&DeliveryProgress::HELD_BY_IMPORT])
        .await?;
    link.run(ACTION, "UPDATE reward_import SET is_finished = true")
        .await
}

pub(super) async fn restore(
    link: &Link,
    (rows, exported_at): &(Vec<Archived>, UnixMillis),
) -> Result<Restored, TransactionError> {
    let (mut fences, mut grants, mut voids, mut attempts, mut charges) =
        (vec![], vec![], vec![], vec![], vec![]);
    for (index, row) in rows.iter().enumerate() {
        match row {
            Archived::Fence(resource, state) => {
                fences.push((resource, state.seen, state.last_reset.as_ref()))
            }
            Archived::Claim(ArchivedClaim::Granted(grant)) => grants.push((index, grant)),
            Archived::Claim(ArchivedClaim::Voided(void)) => voids.push(VoidRow::keyed(void)),
            Archived::Claim(ArchivedClaim::SourceVoided(void)) => voids.push(VoidRow::keyed_source(void)),
            Archived::Attempt(attempt) => attempts.push((index, attempt)),
            Archived::Payment(payment) => charges.push((index, payment)),
        }
    }
    link.run(ACTION, "SAVEPOINT batch").await?;
    let fences = columns!(fences, |it| [
        it.0.as_bytes(),
        token_column(it.1),
        it.2.map(|reset| token_column(reset.from)),
        it.2.map(|reset| millis(reset.at)),
        it.2.map(|reset| &*reset.reason),
    ]);
    link.rows(ACTION, include_str!("sql/import_fences.sql"), &fences)
        .await?;
    reversals::put_voids(link, &voids).await?;
    let problems = [
        restore_grants(link, &grants, *exported_at).await?,
        restore_attempts(link, &attempts).await?,
        restore_payments(link, &charges).await?,
    ];
    if let Some((index, problem)) = problems.into_iter().flatten().min() {
        link.run(ACTION, "ROLLBACK TO batch").await?;
        return Ok(Restored::Refused { index, problem });
    }
    link.run(ACTION, include_str!("sql/advance_sequence.sql")).await?;
    Ok(Restored::Done)
}

async fn restore_grants(
    link: &Link,
    grants: &[(usize, &ArchivedGrant)],
    exported_at: UnixMillis,
) -> Result<Problem, TransactionError> {
    let receipts = Vec::from_iter(grants.iter().map(|(_, grant)| grant.receipt.clone()));
    let insert = include_str!("sql/import_claims.sql").replace("{requests}", claims::REQUESTS);
    let stored = if claims::query(link, ACTION, &insert, &receipts, &[]).await?.len() == receipts.len() {
        Vec::from_iter(receipts.into_iter().map(Found::bare))
    } else {
        let events = Vec::from_iter(receipts.iter().map(|it| (it.player(), it.event().clone())));
        Found::by_event(link, &events).await?
    };
    let (mut new, mut indexes) = (Vec::new(), Vec::new());
    for (&(index, grant), stored) in grants.iter().zip(stored) {
        let (receipt, id) = (&grant.receipt, grant.receipt.claim_id());
        let mut add = |id, reversal, progress| {
            new.push(Delivery::new(
                id,
                receipt.clone(),
                reversal,
                delivery::restored(progress, exported_at),
            ));
            indexes.push(index);
        };
        match stored.receipt.filter(|there| there.event() == receipt.event()) {
            None => return Ok(Some((index, format!("claim id {id} is already in use")))),
            Some(there) if there != *receipt => {
                return Ok(Some((
                    index,
                    format!("the event already has a different claim: {there}"),
                )));
            }
            Some(_) if stored.progress.is_none() => add(id, None, &grant.progress),
            Some(_) => {}
        }
        match (&grant.reversal, stored.reversal) {
            (Some((reversal, _)), Some(there)) if there != *reversal => {
                return Ok(Some((
                    index,
                    format!("claim {id} already has a different reversal, {}", there.id),
                )));
            }
            (Some((reversal, progress)), None) => add(reversal.id, Some(reversal.clone()), progress),
            (Some(_) | None, _) => {}
        }
    }
    let taken = put_ledger(link, &new).await?;
    if let Some((row, index)) = taken.and_then(|at| new.get(at).zip(indexes.get(at))) {
        let kind = row.reversal.as_ref().map_or("claim", |_| "reversal");
        return Ok(Some((*index, format!("{kind} id {} is already in use", row.id))));
    }
    let pruned = Vec::from_iter(new.iter().filter_map(|row| Some((row, without_outbox_row(row)?))));
    outbox::put_pruned(link, &pruned).await?;
    new.retain(|row| without_outbox_row(row).is_none());
    outbox::put(link, &new).await.map(|()| None)
}

/// When a grant was delivered, if it was pruned or credited at once.
fn without_outbox_row(row: &Delivery) -> Option<UnixMillis> {
    let (DeliveryState::Delivered { at }, None) = (row.progress.state(), &row.reversal) else {
        return None;
    };
    [delivery::pruned(*at), delivery::credited(*at)]
        .contains(&row.progress)
        .then_some(*at)
}

/// Inserts the ledger rows and reversals that these outbox rows announce. Returns the position of one that conflicts.
async fn put_ledger(link: &Link, rows: &[Delivery]) -> Result<Option<usize>, TransactionError> {
    let params = columns!(rows, |it| [
        id_column(it.id),
        id_column(it.receipt.claim_id()),
        it.receipt.player().key(),
        it.receipt.event().as_str(),
        it.receipt.stored_item().to_string(),
        it.receipt.amount().get(),
        millis(
            it.reversal
                .as_ref()
                .map_or(it.receipt.recorded_at(), |it| it.recorded_at)
        ),
        it.reversal.as_ref().map(|it| it.reason.as_str()),
    ]);
    let inserted = link
        .select(include_str!("sql/put_ledger.sql"), &params, |row| row.id())
        .await?;
    let mut inserted = BTreeSet::from_iter(inserted);
    Ok(rows.iter().position(|row| !inserted.remove(&row.id)))
}

async fn restore_attempts(
    link: &Link,
    attempts: &[(usize, &ArchivedAttempt)],
) -> Result<Problem, TransactionError> {
    let rows = Vec::from_iter(attempts.iter().map(|(_, it)| AttemptRow::of_archived(it)));
    let answers = Vec::from_iter(rows.iter().map(|row| match row.answer {
        AnswerRow::Accepted => (None, None, None),
        AnswerRow::Stale { seen, receipt } => (Some(signed(seen)), Some(receipt == ReceiptShown::Yes), None),
        AnswerRow::EventConflict { fields } => (None, None, Some(i16::from(fields))),
    }));
    let ids = columns!(attempts, |(_, it)| [it.attempt.as_str(), token_column(it.token)]);
    let bodies = columns!(rows, |it| [
        &it.resource,
        it.player,
        &it.event,
        &it.item,
        it.amount,
        signed(it.at_ms)
    ]);
    let answers = columns!(answers, |it| [it.0, it.1, it.2]);
    let params = [ids.as_slice(), &bodies, &answers].concat();
    let insert = include_str!("sql/import_answers.sql");
    let is_settled = link.select(insert, &params, |row| row.get::<bool>()).await?;
    let unsettled = attempts
        .iter()
        .zip(is_settled)
        .filter(|(_, is_settled)| !is_settled);
    let attempts = Vec::from_iter(unsettled.map(|(attempt, _)| *attempt));
    let keys = columns!(attempts, |(_, it)| [it.attempt.as_str(), token_column(it.token)]);
    let stored = link
        .select(include_str!("sql/imported_answers.sql"), &keys, |row| {
            Ok(export::attempt(row))
        })
        .await?;
    Ok(attempts.iter().zip(stored).find_map(|(&(index, given), stored)| {
        let problem = match stored {
            Ok(Archived::Attempt(stored)) if stored == *given => return None,
            Ok(_) => "already has a different response",
            Err(_) => "refers to a claim that is not in the export",
        };
        Some((index, format!("attempt {} {problem}", given.attempt)))
    }))
}

async fn restore_payments(
    link: &Link,
    given: &[(usize, &PaymentAttempt)],
) -> Result<Problem, TransactionError> {
    let rivals = "attempt_id = ANY ($1::text[] || ARRAY(SELECT attempt_id FROM payment_attempt WHERE order_id = ANY ($2)))";
    let params = columns!(given, |(_, it)| [it.attempt.as_str(), it.order.as_str()]);
    let stored = payments::select(link, rivals, &params).await?;
    let mut active = BTreeSet::from_iter(
        stored
            .iter()
            .filter(|it| it.is_active())
            .map(|it| it.order.as_str()),
    );
    let (stored, mut new) = (
        BTreeMap::from_iter(stored.iter().map(|it| (&it.attempt, it))),
        Vec::new(),
    );
    for &(index, payment) in given {
        let problem = match stored.get(&payment.attempt) {
            Some(there) if *there == payment => continue,
            Some(_) => format!(
                "payment attempt {} already exists with different values",
                payment.attempt
            ),
            None if payment.is_active() && !active.insert(payment.order.as_str()) => {
                format!("order {} already has an active attempt", payment.order)
            }
            None => {
                new.push(payment.clone());
                continue;
            }
        };
        return Ok(Some((index, problem)));
    }
    payments::put(link, &new).await.map(|()| None)
}
