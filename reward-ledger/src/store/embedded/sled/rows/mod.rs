//! The ledger's rows, as the index holds them.
//!
//! A claim has ten rows, but is stored as one [`Grant`] under its id. For each of its rows the index has a *derived* entry:
//! the row's key with its first letter in upper case, and a number. All other rows, and the claims of formats 2 to 4, are
//! *stored* under their own keys, and take precedence over derived ones. The entry that lists a reversal by its time is
//! derived from the stored reversal.

mod changes;
mod id_set;
mod lists;
mod times;

use std::cell::RefCell;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::database::{FORMAT, FORMAT_KEY};
use super::grant::{self, GRANTS, Grant};
use super::index::{Check, DiskIndex, Disposal, Layers, Value};
use super::{SledConfig, failed, random_id};
use crate::error::StorageFailure;
use crate::store::codec::{self, Record};
use crate::store::embedded::open_payments::PaymentCounts;
use crate::store::embedded::rows::{Packed, Rows, merge};
use crate::store::records::{BalanceRow, FenceRow};
use crate::store::schema::{Key, PlayerKey, Range, Row};
use crate::types::{ClaimId, ClaimSummary, Period, Receipt};
use lists::Lists;

const TOTALS_KEY: &[u8] = b"Mtotals";
/// Marks the runs of an unfinished rebuild.
const PARTIAL_KEY: &[u8] = b"Mpartial";
/// Decoded grants that are kept, since the rows of one are usually read together. A prime spreads regular ids.
const RECENT_GRANTS: u16 = 1_021;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Totals {
    grants: u64,
    /// The highest id of a packed grant.
    newest: u64,
    derived_attempts: u64,
}

impl Record for Totals {
    const VERSION: u8 = 1;
}

#[derive(derive_more::Debug)]
#[debug("{totals:?}")]
pub(super) struct SledRows {
    index: DiskIndex,
    lists: Lists,
    totals: Totals,
    recent: RefCell<Vec<Option<Arc<Grant>>>>,
}

impl SledRows {
    /// The rows that the index's files hold. Recovery completes them.
    pub(super) fn open(config: &SledConfig, check: Check) -> Result<Self, StorageFailure> {
        let index = DiskIndex::open(config, check).map_err(failed("open the index"))?;
        let totals = index.get(TOTALS_KEY)?.map(|bytes| codec::decode(&bytes));
        let totals = totals.transpose().map_err(failed("open the index"))?;
        let rows = Self::new(index, totals.unwrap_or_default());
        rows.warn_if_too_large();
        Ok(rows)
    }

    fn new(index: DiskIndex, totals: Totals) -> Self {
        Self {
            index,
            lists: Lists::default(),
            totals,
            recent: RefCell::new(vec![None; RECENT_GRANTS.into()]),
        }
    }

    /// Removes all rows, before a rebuild.
    pub(super) fn clear(&mut self, disposal: Disposal) -> Result<(), StorageFailure> {
        self.totals = Totals::default();
        self.lists = Lists::default();
        self.recent.get_mut().fill(None);
        self.index.clear(disposal).map_err(failed("remove the index"))
    }

    pub(super) fn dispose_of_unused_files(&mut self, disposal: Disposal) -> Result<(), StorageFailure> {
        let disposed = self.index.dispose_of_unused_files(disposal);
        disposed.map_err(failed("remove an unused index file"))
    }

    pub(super) const fn index(&self) -> &DiskIndex {
        &self.index
    }

    /// The rows as they are now, without the lists, which an export or a report does not read.
    pub(super) fn snapshot(&self) -> Self {
        Self::new(self.index.snapshot(), self.totals)
    }

    /// See [`DiskIndex::pace`].
    pub(super) const fn paced(mut self) -> Self {
        self.index.pace();
        self
    }

    pub(super) const fn layers(&self) -> &Arc<Layers> {
        self.index.layers()
    }

    /// See [`DiskIndex::freeze`].
    pub(super) fn freeze(&mut self) -> Result<(), StorageFailure> {
        let totals = codec::encode(&self.totals).map_err(failed("encode a row"))?;
        self.index.set(TOTALS_KEY, Some(&totals));
        // An older version must not repair the database from these runs.
        self.index.set(FORMAT_KEY, Some(&FORMAT.to_be_bytes()));
        self.index.freeze();
        Ok(())
    }

    /// Writes the changes as a run that ends at `digest`, without the checkpointer.
    pub(super) fn write_run(&mut self, digest: u64) -> Result<(), StorageFailure> {
        self.freeze()?;
        self.layers()
            .write_frozen(digest)
            .map_err(failed("write the index"))
    }

    /// Writes a run of a rebuild. The index is partial until [`SledRows::write_last_run`].
    pub(super) fn write_partial_run(&mut self) -> Result<(), StorageFailure> {
        self.index.set(PARTIAL_KEY, Some(&[]));
        self.write_run(random_id().map_err(failed("write the index"))?)
    }

    pub(super) fn write_last_run(&mut self, digest: u64) -> Result<(), StorageFailure> {
        self.index.set(PARTIAL_KEY, None);
        self.write_run(digest)
    }

    pub(super) fn is_partial(&self) -> Result<bool, StorageFailure> {
        Ok(self.index.get(PARTIAL_KEY)?.is_some())
    }

    fn remember(&self, grant: Grant) -> Arc<Grant> {
        let grant = Arc::new(grant);
        if let Some(place) = self.recent.borrow_mut().get_mut(slot(grant.receipt.claim_id())) {
            *place = Some(Arc::clone(&grant));
        }
        grant
    }

    fn grant(&self, id: ClaimId) -> Result<Option<Arc<Grant>>, StorageFailure> {
        let recent = self.recent.borrow().get(slot(id)).cloned().flatten();
        if let Some(grant) = recent.filter(|grant| grant.receipt.claim_id() == id) {
            return Ok(Some(grant));
        }
        let key = grant::key(id);
        let grant = self.index.get(&key)?.map(|value| Grant::decode(&key, &value));
        Ok(grant.transpose()?.map(|grant| self.remember(grant)))
    }

    /// The row that a derived entry stands for.
    fn derived_row(&self, key: Key, number: u64) -> Result<Row, StorageFailure> {
        let (id, row): (_, fn(Receipt) -> Row) = match key {
            Key::Index(entry) => return Ok(Row::Index(entry)),
            Key::Fence(name) => return Ok(Row::Fence(name, FenceRow::at(number))),
            Key::Balance(key, player, item) => {
                let amount = number.cast_signed();
                return Ok(Row::Balance(key, player, item, BalanceRow { amount }));
            }
            Key::Ledger(_, id) => (id, grant::ledger),
            Key::Claim(..) => (ClaimId::new(number), Row::claim),
            Key::Attempt(..) => (ClaimId::new(number), grant::answer),
            Key::Source(_) => {
                let grant = self.grant(ClaimId::new(number))?;
                let row = grant.and_then(|grant| grant::source(&grant.receipt));
                return row.ok_or_else(|| key.corrupt("its grant is missing"));
            }
            Key::Head()
            | Key::Import()
            | Key::Settings()
            | Key::Spelling(..)
            | Key::Void(..)
            | Key::Outbox(_)
            | Key::Reversal(_)
            | Key::Payment(_)
            | Key::Malformed(_) => return Err(key.corrupt("no grant has such a row")),
        };
        let grant = self
            .grant(id)?
            .ok_or_else(|| key.corrupt("its grant is missing"))?;
        Ok(row(grant.receipt.clone()))
    }

    fn derived_rows(&self, entries: Vec<(Vec<u8>, Value)>) -> Result<Vec<Row>, StorageFailure> {
        let row = |(key, value): (_, Value)| self.derived_row(Key::decode(&underived(key)), number(&value));
        entries.into_iter().map(row).collect()
    }

    /// The outbox rows of packed grants.
    fn derived_outbox(&self, after: Option<&[u8]>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let after = after.and_then(|key| key.get(1..)).map(|id| [GRANTS, id].concat());
        let found = self.index.scan(GRANTS, after.as_deref(), rows_max)?.into_iter();
        found
            .map(|(key, value)| Ok(self.remember(Grant::decode(&key, &value)?).outbox()))
            .collect()
    }
}

impl Rows for SledRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        let bytes = key.encode();
        if Lists::covers(&bytes) {
            return Ok(self.lists.get(&bytes));
        }
        if let Some(value) = self.index.get(&bytes)? {
            return Ok(Some(Row::decode(&bytes, &value)));
        }
        if let Key::Outbox(id) = key {
            return Ok(self.grant(*id)?.map(|grant| grant.outbox()));
        }
        let entry = self.index.get(&derived(bytes))?;
        entry
            .map(|value| self.derived_row(key.clone(), number(&value)))
            .transpose()
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let (prefix, after) = (range.prefix(), after.map(Key::encode));
        let after = after.filter(|after| *after >= prefix);
        if after.as_ref().is_some_and(|after| !after.starts_with(&prefix)) {
            return Ok(Vec::new());
        }
        if Lists::covers(&prefix) {
            return Ok(self.lists.scan(&prefix, after.as_deref(), rows_max));
        }
        let stored = self.index.scan(&prefix, after.as_deref(), rows_max)?;
        let derived = if *range == Range::Outbox {
            self.derived_outbox(after.as_deref(), rows_max)?
        } else if matches!(
            range,
            Range::StoredClaims
                | Range::StoredLedger
                | Range::StoredOutbox
                | Range::StoredAttempts
                | Range::StoredByTime
        ) {
            Vec::new()
        } else {
            self.derived_rows(
                self.index
                    .scan(&derived(prefix), after.map(derived).as_deref(), rows_max)?,
            )?
        };
        Ok(merge(derived, stored_rows(stored), rows_max))
    }

    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure> {
        let (from, to) = (
            Range::Ledger(Some(player)).prefix(),
            Key::Ledger(player, before).encode(),
        );
        let stored = stored_rows(self.index.last_between(&from, &to, rows_max)?);
        let derived = self.index.last_between(&derived(from), &derived(to), rows_max)?;
        let all = merge(self.derived_rows(derived)?, stored, usize::MAX);
        Ok(all.into_iter().rev().take(rows_max).collect())
    }

    fn packed(&self, id: ClaimId) -> Result<Option<Packed>, StorageFailure> {
        Ok(self.grant(id)?.map(|grant| Packed {
            receipt: grant.receipt.clone(),
            has_answer: grant.has_answer(),
        }))
    }

    fn visit_packed(
        &self,
        period: Period,
        visit: &mut dyn FnMut(ClaimSummary<'_>),
    ) -> Result<(), StorageFailure> {
        self.visit_grants(period, visit)
    }

    fn first_open(&self) -> Result<Option<ClaimId>, StorageFailure> {
        Ok(self.lists.first_open())
    }

    fn payment_counts(&self) -> Result<Option<PaymentCounts>, StorageFailure> {
        self.lists.payment_counts(self).map(Some)
    }

    fn derived_attempts(&self) -> u64 {
        self.totals.derived_attempts
    }
}

fn stored_rows(entries: Vec<(Vec<u8>, Value)>) -> Vec<(Vec<u8>, Option<Row>)> {
    let keyed = |(key, value): (Vec<u8>, Value)| {
        let row = Row::decode(&key, &value);
        (key, Some(row))
    };
    entries.into_iter().map(keyed).collect()
}

/// The key of a row's derived entry.
fn derived(mut key: Vec<u8>) -> Vec<u8> {
    key.iter_mut().take(1).for_each(u8::make_ascii_uppercase);
    key
}

fn underived(mut key: Vec<u8>) -> Vec<u8> {
    key.iter_mut().take(1).for_each(u8::make_ascii_lowercase);
    key
}

/// The value of a derived entry: big-endian, without leading zeros.
fn number_bytes(number: u64) -> Value {
    Value::from_slice(
        number
            .to_be_bytes()
            .split_at(number.leading_zeros() as usize / 8)
            .1,
    )
}

fn number(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn slot(id: ClaimId) -> usize {
    usize::try_from(id.get() % u64::from(RECENT_GRANTS)).unwrap_or(0)
}
