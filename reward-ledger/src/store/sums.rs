//! The rule of a report: the column in which an entry counts. A store adds its entries one at a time, or as sums.

use std::collections::{BTreeMap, HashMap};

use tokio::sync::OwnedSemaphorePermit;

use crate::types::{ClaimKind, Period, UnixMillis};

/// How the players' holdings of one item have changed. What they lost is negative.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) grants: i128,
    pub(crate) purchases: i128,
    pub(crate) spends: i128,
    pub(crate) exchanges: i128,
    pub(crate) refunds: i128,
    pub(crate) reversals: i128,
}

impl Changes {
    pub(crate) const fn net(&self) -> i128 {
        self.grants + self.purchases + self.spends + self.exchanges + self.refunds + self.reversals
    }

    /// The reversal of a purchase returns its partial refunds, so all of its refunds add up to the purchase.
    fn add(&mut self, kind: ClaimKind, amount: i128) {
        let (of_claim, of_reversal, change) = match kind {
            ClaimKind::Grant => (&mut self.grants, &mut self.reversals, amount),
            ClaimKind::Purchase => (&mut self.purchases, &mut self.refunds, amount),
            ClaimKind::Cost => (&mut self.spends, &mut self.reversals, -amount),
            ClaimKind::Exchange => (&mut self.exchanges, &mut self.reversals, amount),
            ClaimKind::PartialRefund => {
                self.refunds -= amount;
                return;
            }
        };
        *(if amount > 0 { of_claim } else { of_reversal }) += change;
    }
}

/// The changes of each item in consecutive spans of time, while they are summed.
#[derive(Debug)]
pub struct Sums {
    /// The first millisecond of each span, in order.
    starts: Vec<UnixMillis>,
    last: UnixMillis,
    spans: Vec<HashMap<String, Changes>>,
    /// Held until the store stops reading, even if the caller has gone.
    _turn: Option<OwnedSemaphorePermit>,
}

impl Sums {
    pub(crate) fn new(starts: Vec<UnixMillis>, last: UnixMillis, turn: Option<OwnedSemaphorePermit>) -> Self {
        Self {
            spans: vec![HashMap::new(); starts.len()],
            starts,
            last,
            _turn: turn,
        }
    }

    pub(super) fn starts(&self) -> &[UnixMillis] {
        &self.starts
    }

    /// The time that the spans cover.
    pub(super) fn period(&self) -> Period {
        Period {
            from: self.starts.first().copied().unwrap_or(self.last),
            to: self.last,
        }
    }

    /// Adds an amount that is positive for claims and negative for their reversals, unless its time is outside the period.
    pub(super) fn add(&mut self, at: UnixMillis, item: &str, kind: ClaimKind, amount: i128) {
        let started = self.starts.partition_point(|start| *start <= at);
        let span = started.checked_sub(1).filter(|_| at <= self.last);
        let Some(span) = span.and_then(|span| self.spans.get_mut(span)) else {
            return;
        };
        match span.get_mut(item) {
            Some(changes) => changes.add(kind, amount),
            None => span.entry(item.to_owned()).or_default().add(kind, amount),
        }
    }

    /// Each span's changes, by item name.
    pub(crate) fn into_spans(self) -> impl Iterator<Item = BTreeMap<String, Changes>> {
        self.spans.into_iter().map(BTreeMap::from_iter)
    }
}
