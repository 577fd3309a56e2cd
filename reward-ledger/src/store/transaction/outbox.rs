//! The outbox: its rows, and the lists by which publishers and people find them.
//!
//! A player with open rows stands once in its partition's list of heads, under the time at which its first open row is due.
//! So one player whose row is refused again and again never hides another.

use super::Transaction;
use super::read::{corrupt, join_delivery, read};
use crate::core::delivery;
use crate::core::reversal::{self, Gate};
use crate::error::StorageFailure;
use crate::store::codec::Record;
use crate::store::outbox_records::{OutboxRow, ReversalRow, StateRow, SubjectRow};
use crate::store::rows::Rows;
use crate::store::{AmendRequest, Amended, Amendment, SettleRequest, keys};
use crate::types::{ClaimId, DeliveryProgress, PlayerId, Settled, UnixMillis};

impl Transaction<'_> {
    /// Writes verdicts, each if its epoch is still that of the row.
    pub(crate) fn settle_outbox(&mut self, request: &SettleRequest) -> Result<Vec<Settled>, StorageFailure> {
        let mut answers = Vec::with_capacity(request.settlements.len());
        for settlement in &request.settlements {
            let Some(row) = read::<OutboxRow>(&self.rows, &keys::outbox(settlement.id))? else {
                answers.push(Settled::Missing);
                continue;
            };
            let progress = row.progress();
            let next = delivery::settle(&progress, settlement.epoch, &settlement.verdict, request.at);
            let Some(next) = next else {
                answers.push(Settled::Superseded);
                continue;
            };
            let next = match settlement.unauthorized {
                true => delivery::uncounted(&progress, next),
                false => next,
            };
            self.change_outbox(settlement.id, &row, &row.with(&next))?;
            answers.push(Settled::Done);
        }
        Ok(answers)
    }

    /// Does what a person says about a row.
    pub(crate) fn amend_outbox(&mut self, request: &AmendRequest) -> Result<Amended, StorageFailure> {
        let Some(row) = read::<OutboxRow>(&self.rows, &keys::outbox(request.id))? else {
            return Ok(Amended::NotFound);
        };
        let progress = row.progress();
        let front = self.first_due(row.player())?;
        let next = match &request.amendment {
            Amendment::Retry => delivery::retry(&progress, request.at, front, None),
            Amendment::Resend(reason) => delivery::retry(&progress, request.at, front, Some(reason)),
            Amendment::Discard(reason) => delivery::discard(&progress, reason, request.at),
        };
        let Some(next) = next else {
            return Ok(Amended::Refused(join_delivery(&self.rows, request.id, &row)?));
        };
        let is_to_be_sent = !matches!(request.amendment, Amendment::Discard(_));
        let reversal = match is_to_be_sent {
            true => self.reversal_row(request.id, &row)?,
            false => None,
        };
        // Granted after its reversal, the reward would stand.
        if reversal
            .as_ref()
            .is_some_and(|(_, row)| delivery::may_be_done(&row.progress()))
        {
            return Ok(Amended::TakenBack(join_delivery(&self.rows, request.id, &row)?));
        }
        if matches!(request.amendment, Amendment::Retry) && delivery::needs_reason(&progress) {
            return Ok(Amended::Unexplained(join_delivery(&self.rows, request.id, &row)?));
        }
        if is_to_be_sent && matches!(self.gate(&row, &next, request.at)?, Gate::Close(_)) {
            return Ok(Amended::Held(join_delivery(&self.rows, request.id, &row)?));
        }
        let next = row.with(&next);
        self.change_outbox(request.id, &row, &next)?;
        // A reversal that was held for this grant follows it.
        if let Some((id, held)) = reversal
            && let Some(requeued) = delivery::retry(&held.progress(), request.at, front, None)
        {
            self.change_outbox(id, &held, &held.with(&requeued))?;
        }
        Ok(Amended::Done(join_delivery(&self.rows, request.id, &next)?))
    }

    /// The outbox row that reverses this row, if it is a grant and was reversed.
    fn reversal_row(
        &self,
        id: ClaimId,
        row: &OutboxRow,
    ) -> Result<Option<(ClaimId, OutboxRow)>, StorageFailure> {
        if row.subject != SubjectRow::Grant {
            return Ok(None);
        }
        let reversal = read::<ReversalRow>(&self.rows, &keys::reversal(id))?;
        reversal
            .map(|reversal| ClaimId::new(reversal.id))
            .map(|id| Ok((id, self.outbox_row(id)?)))
            .transpose()
    }

    /// Whether the row may be sent once it has this progress. A grant always may.
    pub(super) fn gate(
        &self,
        row: &OutboxRow,
        progress: &DeliveryProgress,
        at: UnixMillis,
    ) -> Result<Gate, StorageFailure> {
        let SubjectRow::Reversal { claim_id } = row.subject else {
            return Ok(Gate::Send);
        };
        let grant = read::<OutboxRow>(&self.rows, &keys::outbox(ClaimId::new(claim_id)))?;
        Ok(reversal::gate(
            grant.map(|grant| grant.progress()).as_ref(),
            progress,
            at,
        ))
    }

    /// A new row. Where it is the player's highest, as all but restored ones are, its place is behind the others.
    pub(super) fn insert_outbox(&mut self, id: ClaimId, row: &OutboxRow) -> Result<(), StorageFailure> {
        self.relist(row.player(), |transaction| transaction.put_outbox(id, None, row))
    }

    /// A row that moves on.
    pub(super) fn change_outbox(
        &mut self,
        id: ClaimId,
        before: &OutboxRow,
        row: &OutboxRow,
    ) -> Result<(), StorageFailure> {
        self.relist(row.player(), |transaction| {
            transaction.put_outbox(id, Some(before), row)
        })
    }

    /// Makes a change to a player's rows, and moves the player in the list of heads.
    fn relist(
        &mut self,
        player: PlayerId,
        change: impl FnOnce(&mut Self) -> Result<(), StorageFailure>,
    ) -> Result<(), StorageFailure> {
        let before = self.first_due(player)?;
        change(self)?;
        let after = self.first_due(player)?;
        if before != after {
            if let Some(due) = before {
                self.rows.remove(keys::head(player, due));
            }
            if let Some(due) = after {
                self.rows.put(keys::head(player, due), Vec::new());
            }
        }
        Ok(())
    }

    /// When the first open row of a player is due.
    fn first_due(&self, player: PlayerId) -> Result<Option<UnixMillis>, StorageFailure> {
        let Some((key, _)) = self.rows.scan(&keys::open_of(player), None, 1)?.pop() else {
            return Ok(None);
        };
        self.rows.prefetch(&key);
        if self.rows.has_missed() {
            return Ok(None);
        }
        Ok(self.outbox_row(listed(&key)?)?.due())
    }

    fn put_outbox(
        &mut self,
        id: ClaimId,
        before: Option<&OutboxRow>,
        row: &OutboxRow,
    ) -> Result<(), StorageFailure> {
        let is_dead = |row: &OutboxRow| matches!(row.state, StateRow::Dead { .. });
        let was = (
            before.is_some_and(|row| row.due().is_some()),
            before.is_some_and(is_dead),
        );
        let is = (row.due().is_some(), is_dead(row));
        let (open, dead) = (&mut self.head.outbox_open, &mut self.head.outbox_dead);
        for (was, is, count, key) in [
            (was.0, is.0, open, keys::open(row.player(), id)),
            (was.1, is.1, dead, keys::dead(id)),
        ] {
            match (was, is) {
                (false, true) => {
                    *count = count.saturating_add(1);
                    self.rows.put(key, Vec::new());
                }
                (true, false) => {
                    *count = count.saturating_sub(1);
                    self.rows.remove(key);
                }
                (true, true) | (false, false) => {}
            }
        }
        self.put(keys::outbox(id), row)
    }

    pub(super) fn outbox_row(&self, id: ClaimId) -> Result<OutboxRow, StorageFailure> {
        let key = keys::outbox(id);
        read(&self.rows, &key)?.ok_or_else(|| corrupt(OutboxRow::NAME, &key, "it is indexed but missing"))
    }
}

pub(super) fn listed(key: &[u8]) -> Result<ClaimId, StorageFailure> {
    keys::read_number(key)
        .ok_or_else(|| corrupt("list of open rows", key, "its key does not end with a number"))
}
