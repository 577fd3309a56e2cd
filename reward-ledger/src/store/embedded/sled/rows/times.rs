//! Finds packed grants and reversals by their time.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use super::{SledRows, derived, number};
use crate::error::StorageFailure;
use crate::store::embedded::sled::database::FORMAT_KEY;
use crate::store::embedded::sled::grant;
use crate::store::schema::{Index, Key, Range, Row};
use crate::types::{ClaimId, ClaimSummary, Period, UnixMillis};

/// The first format whose index lists the reversals by time.
const FORMAT_WITH_REVERSAL_TIMES: u64 = 13;
const REVERSALS: &[u8] = b"v";
/// Grants with this many consecutive ids are read in one pass, which is much faster than a lookup of each.
const PASS_IDS: u64 = 1_024;

impl SledRows {
    /// Derives the [`Index::ByReversalTime`] entry of a stored row, if that is a reversal.
    pub(super) fn index_reversal(&mut self, key: &[u8], value: &[u8]) {
        if key.starts_with(REVERSALS)
            && let Row::Reversal(claim, row) = Row::decode(key, value)
        {
            let entry = Index::ByReversalTime(UnixMillis::new(row.at_ms), claim);
            self.index.set(&derived(Key::Index(entry).encode()), Some(&[]));
        }
    }

    /// Derives the entries that the runs of an earlier format lack. The next run stores them, with the current format.
    pub(crate) fn index_older_reversals(&mut self) -> Result<(), StorageFailure> {
        let format = self.index.get(FORMAT_KEY)?.map_or(0, |format| number(&format));
        if format < FORMAT_WITH_REVERSAL_TIMES {
            for (key, value) in self.index.scan(REVERSALS, None, usize::MAX)? {
                self.index_reversal(&key, &value);
            }
        }
        Ok(())
    }

    /// Visits the packed grants of a period, in the order of their ids.
    pub(super) fn visit_grants(
        &self,
        period: Period,
        visit: &mut dyn FnMut(ClaimSummary<'_>),
    ) -> Result<(), StorageFailure> {
        for first in self.passes(period)? {
            let [from, to] = [first, first + (PASS_IDS - 1)].map(|id| grant::key(ClaimId::new(id)));
            let mut failure = None;
            self.index.visit(grant::GRANTS, &from, |key, value| {
                if key > to.as_slice() {
                    return ControlFlow::Break(());
                }
                match grant::summary(key, value) {
                    Ok(claim) if period.contains(claim.recorded_at) => visit(claim),
                    Ok(_) => {}
                    Err(corrupt) => failure = Some(corrupt),
                }
                ControlFlow::Continue(())
            })?;
            failure.map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// The first id of each pass that has a grant of the period. A clock may have jumped, so they need not be adjacent.
    fn passes(&self, period: Period) -> Result<BTreeSet<u64>, StorageFailure> {
        let key = |at, id| derived(Key::Index(Index::ByTime(at, ClaimId::new(id))).encode());
        let (from, to) = (key(period.from, 0), key(period.to, u64::MAX));
        let (mut passes, mut latest) = (BTreeSet::new(), None);
        self.index
            .visit(&derived(Range::ByTime.prefix()), &from, |key, _| {
                let Some(id) = key.last_chunk().filter(|_| key <= to.as_slice()) else {
                    return ControlFlow::Break(());
                };
                let first = u64::from_be_bytes(*id) / PASS_IDS * PASS_IDS;
                if latest.replace(first) != Some(first) {
                    passes.insert(first);
                }
                ControlFlow::Continue(())
            })?;
        Ok(passes)
    }
}
