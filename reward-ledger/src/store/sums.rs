//! The rule of a report: the column in which an entry counts. A store adds its entries one at a time, or as sums.

use std::collections::{BTreeMap, HashMap, HashSet};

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
    pub(crate) adopted: i128,
}

impl Changes {
    pub(crate) const fn net(&self) -> i128 {
        let recorded = self.grants + self.purchases + self.spends + self.exchanges + self.adopted;
        recorded + self.refunds + self.reversals
    }

    /// The reversal of a purchase returns its partial refunds, so all of its refunds add up to the purchase.
    fn add(&mut self, entries: &Entries<'_>) {
        let amount = entries.amount;
        let (of_claim, of_reversal, change) = match entries.kind {
            ClaimKind::Grant => (&mut self.grants, &mut self.reversals, amount),
            ClaimKind::Purchase => (&mut self.purchases, &mut self.refunds, amount),
            ClaimKind::Cost => (&mut self.spends, &mut self.reversals, -amount),
            ClaimKind::Exchange => (&mut self.exchanges, &mut self.reversals, amount),
            ClaimKind::PartialRefund => {
                self.refunds -= amount;
                return;
            }
        };
        match (amount > 0, entries.is_adopted) {
            (true, false) => *of_claim += change,
            (true, true) => self.adopted += change,
            (false, _) => *of_reversal += change,
        }
    }
}

/// One entry, or several that count in the same way.
#[derive(Debug)]
pub(super) struct Entries<'a> {
    pub(super) at: UnixMillis,
    pub(super) item: &'a str,
    pub(super) kind: ClaimKind,
    pub(super) is_adopted: bool,
    /// Positive for claims, and negative for their reversals.
    pub(super) amount: i128,
    /// The source key of a partial refund, or of a purchase's reversal.
    pub(super) refunded_key: Option<&'a str>,
}

/// How many source keys were first granted in a period, and how many had a refund in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PurchaseCounts {
    pub(crate) granted: u64,
    pub(crate) refunded: u64,
}

/// The changes of each item in consecutive spans of time, while they are summed.
#[derive(Debug)]
pub struct Sums {
    /// The first millisecond of each span, in order.
    starts: Vec<UnixMillis>,
    /// The report's period, in which purchases are counted. One span may precede it.
    pub(super) counted: Period,
    /// The store adds only the entries whose source key starts with this.
    pub(super) key_start: Option<String>,
    spans: Vec<HashMap<String, Changes>>,
    first_grants: u64,
    refunded_keys: HashSet<String>,
    /// Held until the store stops reading, even if the caller has gone.
    _turn: Option<OwnedSemaphorePermit>,
}

impl Sums {
    pub(crate) fn new(
        starts: Vec<UnixMillis>,
        counted: Period,
        key_start: Option<String>,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self {
            spans: vec![HashMap::new(); starts.len()],
            starts,
            counted,
            key_start,
            first_grants: 0,
            refunded_keys: HashSet::new(),
            _turn: turn,
        }
    }

    pub(super) fn starts(&self) -> &[UnixMillis] {
        &self.starts
    }

    /// The time that the spans cover.
    pub(super) fn period(&self) -> Period {
        Period {
            from: self.starts.first().copied().unwrap_or(self.counted.to),
            to: self.counted.to,
        }
    }

    /// Ignores entries whose time is outside the spans.
    pub(super) fn add(&mut self, entries: &Entries<'_>) {
        let started = self.starts.partition_point(|start| *start <= entries.at);
        let span = started.checked_sub(1).filter(|_| entries.at <= self.counted.to);
        let Some(span) = span.and_then(|span| self.spans.get_mut(span)) else {
            return;
        };
        match span.get_mut(entries.item) {
            Some(changes) => changes.add(entries),
            None => span.entry(entries.item.to_owned()).or_default().add(entries),
        }
        if self.counted.contains(entries.at) {
            self.refunded_keys.extend(entries.refunded_key.map(str::to_owned));
        }
    }

    /// Counts claims that are the first with their source key, and not adopted.
    pub(super) fn count_purchases(&mut self, at: UnixMillis, count: u64) {
        if self.counted.contains(at) {
            self.first_grants += count;
        }
    }

    pub(crate) fn purchase_counts(&self) -> PurchaseCounts {
        PurchaseCounts {
            granted: self.first_grants,
            refunded: self.refunded_keys.len() as u64,
        }
    }

    /// Each span's changes, by item name.
    pub(crate) fn into_spans(self) -> impl Iterator<Item = BTreeMap<String, Changes>> {
        self.spans.into_iter().map(BTreeMap::from_iter)
    }
}
