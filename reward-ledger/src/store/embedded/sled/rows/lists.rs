//! The lists of outstanding work: open outbox rows, due players, refusals to forget and unresolved payments.
//!
//! They are kept in memory, because a scan of the index would have to skip all entries that were removed since a merge.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ops::Bound;

use smallvec::SmallVec;

use super::id_set::IdSet;
use super::{SledRows, derived, number};
use crate::error::StorageFailure;
use crate::store::embedded::open_payments::{OpenPayments, PaymentCounts};
use crate::store::embedded::rows::{Writes, scan_start};
use crate::store::embedded::transaction::listed_outbox_row;
use crate::store::schema::{Index, Key, Row};
use crate::store::split_failure;
use crate::types::{ClaimId, UnixMillis};

const OPEN: &[u8] = b"q";
const LOADED_ENTRIES: usize = 4_096;

/// The keys of the outbox are inline.
type ListKey = SmallVec<[u8; 19]>;

#[derive(Debug, Default)]
pub(super) struct Lists {
    keys: BTreeSet<ListKey>,
    /// The ids of the [`Index::Open`] entries, whose keys are ordered by player.
    open: IdSet,
    /// Read when they are first counted, so that opening does not wait for them.
    payments: OnceCell<OpenPayments>,
}

impl Lists {
    pub(super) const fn covers(key: &[u8]) -> bool {
        matches!(key, [b'h' | b'k' | b'q' | b'r', ..])
    }

    pub(super) fn insert(&mut self, key: &[u8]) {
        self.keys.insert(ListKey::from_slice(key));
        open_id(key).into_iter().for_each(|id| self.open.insert(id));
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.keys.remove(key);
        open_id(key).into_iter().for_each(|id| self.open.remove(id));
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Row> {
        self.keys.contains(key).then(|| Row::decode(key, &[]))
    }

    pub(super) fn scan(&self, prefix: &[u8], after: Option<&[u8]>, rows_max: usize) -> Vec<Row> {
        let keys = self
            .keys
            .range::<[u8], _>((scan_start(prefix, after), Bound::Unbounded));
        let keys = keys.take_while(|key| key.starts_with(prefix)).take(rows_max);
        keys.map(|key| Row::decode(key, &[])).collect()
    }

    pub(super) fn first_open(&self) -> Option<ClaimId> {
        self.open.first()
    }

    pub(super) fn update_payments(&mut self, writes: &Writes) {
        let Some(payments) = self.payments.get_mut() else {
            return;
        };
        for write in writes.values() {
            if let Some(Row::Payment(id, row)) = write.row()
                && let Ok(payment) = row.attempt(id.clone())
            {
                payments.update(&payment);
            }
        }
    }

    pub(super) fn payment_counts(&self, rows: &SledRows) -> Result<PaymentCounts, StorageFailure> {
        if let Some(payments) = self.payments.get() {
            return Ok(payments.counts());
        }
        let payments = OpenPayments::read(rows)?;
        Ok(self.payments.get_or_init(|| payments).counts())
    }
}

impl SledRows {
    /// Loads the lists from the index, and derives the [`Index::Due`] entries, which are never stored.
    pub(crate) fn load_lists(&mut self) -> Result<(), StorageFailure> {
        let (mut keys, mut open) = (Vec::new(), Vec::new());
        for prefix in [b"k", b"r", OPEN, &derived(OPEN.to_vec())] {
            self.visit(prefix, |key, value| {
                let key = super::underived(key.to_vec());
                if let Key::Index(Index::Open(player, id)) = Key::decode(&key) {
                    let stored = (prefix == OPEN).then(|| self.stored_due(id)).transpose()?;
                    open.push((player, id, stored.unwrap_or_else(|| number(value))));
                }
                keys.push(ListKey::from_slice(&key));
                Ok(())
            })?;
        }
        open.iter().for_each(|(_, id, _)| self.lists.open.insert(*id));
        open.sort_unstable();
        open.dedup_by_key(|(player, ..)| *player);
        for (player, _, due) in open {
            keys.push(ListKey::from_slice(
                &Key::Index(Index::Due(UnixMillis::new(due), player)).encode(),
            ));
        }
        self.lists.keys = keys.into_iter().collect();
        Ok(())
    }

    /// Visits all entries of the index that have this prefix.
    fn visit(
        &self,
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StorageFailure>,
    ) -> Result<(), StorageFailure> {
        let mut found = self.index.scan(prefix, None, LOADED_ENTRIES)?;
        while let Some((last, _)) = found.last() {
            found.iter().try_for_each(|(key, value)| visit(key, value))?;
            found = self.index.scan(prefix, Some(last), LOADED_ENTRIES)?;
        }
        Ok(())
    }

    /// A listed row that is corrupt, missing or closed is due at once, so that publishers report it.
    fn stored_due(&self, id: ClaimId) -> Result<u64, StorageFailure> {
        let row = split_failure(listed_outbox_row(self, &Key::Outbox(id)))?;
        Ok(row.ok().and_then(|(_, row)| row.due()).map_or(0, UnixMillis::get))
    }
}

/// The id in the key of an [`Index::Open`] entry.
fn open_id(key: &[u8]) -> Option<ClaimId> {
    key.starts_with(OPEN).then(|| Key::decode(key).last_id())?
}
