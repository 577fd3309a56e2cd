//! The writes of a transaction by table, and their way into the tables.

use std::collections::{BTreeMap, BTreeSet};

use lease_core::FenceToken;

use super::columns::{
    Answers, Attempts, Claims, Columns, Fences, Ledger, Outbox, OutboxMoves, Reversals, clamped,
};
use super::link::{Link, Params};
use super::payments::Payments;
use super::pruned::PrunedRows;
use super::purchases::write_voids;
use super::rows::LoadedRows;
use super::statements as sql;
use super::trouble::Trouble;
use super::{millis, token_column};
use crate::core::delivery;
use crate::error::StorageFailure;
use crate::store::outbox_records::{OutboxRow, SubjectRow};
use crate::store::records::{ImportRow, VoidRow};
use crate::store::rows::{Write, Writes};
use crate::store::schema::{Key, PlayerKey, Row, Tables as _};
use crate::types::{AttemptId, ClaimId, Receipt};

/// All writes of one group.
#[derive(Debug, Default)]
pub(super) struct Changes {
    fences: Fences,
    claims: Claims,
    reversals: Reversals,
    ledger: Ledger,
    outbox: Outbox,
    outbox_moved: OutboxMoves,
    pruned: PrunedRows,
    attempts: Attempts,
    answers: Answers,
    payments: Payments,
    voids: Vec<(PlayerKey, String, VoidRow)>,
    import: Option<ImportRow>,
    forgotten: Forgotten,
    /// When each claim and reversal of this group was made.
    made_at: BTreeMap<ClaimId, i64>,
}

/// Answers that go.
#[derive(Debug, Default)]
struct Forgotten {
    attempt: Vec<String>,
    token: Vec<i64>,
}

impl Changes {
    /// The writes by table, over what was read.
    pub(super) fn of(writes: Writes, rows: &LoadedRows) -> Result<Self, StorageFailure> {
        let mut changes = Self::default();
        let mut gone = BTreeSet::new();
        for write in writes.values() {
            changes.prepare(write, &writes, rows, &mut gone)?;
        }
        let mut bound = BTreeSet::new();
        for write in writes.into_values() {
            let row = match write {
                Write::Put(row) => row,
                Write::Remove(Key::Attempt(..) | Key::Index(_)) => continue,
                Write::Remove(key) => return Err(key.corrupt("rows of this table are never removed")),
            };
            match row {
                Row::Import(row) => changes.import = Some(row),
                Row::Fence(resource, row) => changes.fences.push(&resource, row),
                Row::Void(player, event, row) => changes.voids.push((player, event, row)),
                Row::Ledger(player, id, row) => {
                    let at_ms = changes.made_at.get(&id).copied().unwrap_or_default();
                    changes.ledger.push(id, player, at_ms, row);
                }
                Row::Outbox(id, row) => changes.outbox_row(id, row, rows)?,
                Row::Reversal(claim, row) => changes.reversals.push(claim, clamped(row.at_ms), row),
                Row::Attempt(attempt, token, row) => {
                    changes
                        .answers
                        .push(attempt.as_str().to_owned(), token_column(token), &row);
                    if rows.answers(&attempt).all(|(key, _)| gone.contains(key))
                        && bound.insert(attempt.clone())
                    {
                        changes.attempts.push(&attempt, row);
                    }
                }
                Row::Payment(attempt, row) => changes.payments.push(&attempt, *row)?,
                // Written with their claim, derived from the tables, or drawn from a sequence.
                Row::Claim(..) | Row::Spelling(..) | Row::Source(..) | Row::Index(_) | Row::Head(_) => {}
                Row::Corrupt(..) => return Err(row.unreadable()),
            }
        }
        Ok(changes)
    }

    /// Takes what other rows depend on: claims, the times of reversals, and the answers that are `gone`.
    fn prepare(
        &mut self,
        write: &Write,
        writes: &Writes,
        rows: &LoadedRows,
        gone: &mut BTreeSet<Key>,
    ) -> Result<(), StorageFailure> {
        match write {
            Write::Put(Row::Claim(.., receipt)) => self.claim(receipt, writes, rows)?,
            Write::Put(Row::Reversal(_, row)) => {
                self.made_at.insert(ClaimId::new(row.id), clamped(row.at_ms));
            }
            // An answer that was forgotten and given again in this transaction is deleted too.
            Write::Put(Row::Attempt(attempt, token, _)) | Write::Remove(Key::Attempt(attempt, token)) => {
                let key = Key::Attempt(attempt.clone(), *token);
                if write.row().is_none() || rows.loaded(&key).is_some() {
                    self.forgotten.push(attempt, *token);
                    gone.insert(key);
                }
            }
            Write::Put(_) | Write::Remove(_) => {}
        }
        Ok(())
    }

    fn claim(&mut self, receipt: &Receipt, writes: &Writes, rows: &LoadedRows) -> Result<(), StorageFailure> {
        let written = |key: Key| writes.get(&key.encode()).and_then(Write::row);
        let at_ms = millis(receipt.recorded_at());
        self.made_at.insert(receipt.claim_id(), at_ms);
        let (player, canonical) = (receipt.player().key(), receipt.event().canonical());
        let first = match written(Key::Spelling(player, canonical.to_owned())) {
            Some(Row::Spelling(.., first)) => Some(first.clone()),
            Some(_) | None => rows.spelling(player, canonical.to_owned())?,
        };
        let redeemed = receipt.source_key().filter(|key| {
            let source = written(Key::Source((*key).to_owned()));
            matches!(source, Some(Row::Source(_, row)) if row.claim_id == receipt.claim_id().get())
        });
        let first = first.as_ref().map_or(canonical, |first| first.as_str());
        self.claims.push(receipt, at_ms, first, redeemed);
        Ok(())
    }

    fn outbox_row(&mut self, id: ClaimId, row: OutboxRow, rows: &LoadedRows) -> Result<(), StorageFailure> {
        let pruned = delivery::pruned_by(&row.progress()).filter(|_| row.subject == SubjectRow::Grant);
        match (pruned, rows.outbox(id)?) {
            (Some(delivered_by), before) => {
                self.pruned.push(id, delivered_by);
                self.pruned.stored += u64::from(before.is_some());
            }
            (None, Some(before)) if delivery::pruned_by(&before.progress()).is_none() => {
                self.outbox_moved.push(id, &before, row);
            }
            // A pruned row that is resent is stored again. It stays in its run, and is never pruned a second time.
            (None, _) => self.outbox.push(id, row),
        }
        Ok(())
    }

    /// Writes all of it, in one round trip; tables in one order, so that sessions do not wait in a circle. Only a group that
    /// both makes and moves outbox rows locks heads twice; where that closes a circle, the server ends one side, which is run again.
    pub(super) async fn write(&self, link: &Link, insert_claims: &'static str) -> Result<(), Trouble> {
        write_voids(link, &self.voids).await?;
        self.forgotten.write(link).await?;
        self.pruned.write(link).await?;
        if let Some(import) = &self.import {
            let params: Params<'_> = &[&clamped(import.exported_ms), &import.is_finished];
            link.write("record an import", sql::PUT_IMPORT, params).await?;
        }
        let written = tokio::try_join!(
            biased;
            insert(link, "raise the fences", sql::RAISE_FENCES, self.fences.columns()),
            insert(link, "write the claims", insert_claims, self.claims.columns()),
            insert(link, "write reversals", sql::INSERT_REVERSALS, self.reversals.columns()),
            insert(link, "write the ledger", sql::INSERT_LEDGER, self.ledger.columns()),
            insert(link, "write the outbox", sql::INSERT_OUTBOX, self.outbox.columns()),
            insert(link, "update the outbox", sql::UPDATE_OUTBOX, self.outbox_moved.columns()),
            insert(link, "write the attempts", sql::INSERT_ATTEMPTS, self.attempts.columns()),
            insert(link, "store the responses", sql::INSERT_ANSWERS, self.answers.columns()),
            insert(link, "write payments", sql::PUT_PAYMENTS, self.payments.columns()),
        )?;
        let w = written;
        let all = [w.0, w.1, w.2, w.3, w.4, w.5, w.6, w.7, w.8];
        match all.iter().all(|written| *written == Written::All) {
            true => Ok(()),
            false => Err(Trouble::Overtaken(StorageFailure::Database {
                action: "write a group",
                source: "another session wrote the same claim, used the same attempt id, or leased the same outbox row meanwhile".into(),
            })),
        }
    }
}

impl Forgotten {
    fn push(&mut self, attempt: &AttemptId, token: Option<FenceToken>) {
        self.attempt.push(attempt.as_str().to_owned());
        self.token.push(token_column(token));
    }

    async fn write(&self, link: &Link) -> Result<(), Trouble> {
        if self.attempt.is_empty() {
            return Ok(());
        }
        let action = "forget refusals";
        link.rows(action, sql::LOCK_ATTEMPTS, &[&self.attempt]).await?;
        link.write(action, sql::FORGET_ANSWERS, &[&self.attempt, &self.token])
            .await?;
        link.write(action, sql::FORGET_ATTEMPTS, &[&self.attempt]).await?;
        Ok(())
    }
}

/// Whether every row found its place.
#[derive(Debug, PartialEq, Eq)]
enum Written {
    All,
    Fewer,
}

/// Runs a statement over columns, where there is anything to write.
async fn insert<const N: usize>(
    link: &Link,
    action: &'static str,
    statement: &'static str,
    columns: Columns<'_, N>,
) -> Result<Written, Trouble> {
    if columns.rows == 0 {
        return Ok(Written::All);
    }
    let written = link.write(action, statement, &columns.params).await?;
    Ok(match usize::try_from(written) == Ok(columns.rows) {
        true => Written::All,
        false => Written::Fewer,
    })
}
