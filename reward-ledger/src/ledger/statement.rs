//! A player's history as people read it: each operation with all of its items, and the balances that it left.
//!
//! No past balance is stored. The first page starts from the current ones, and each entry is subtracted from them. The cursor
//! carries the result, so a page reads only its own rows and those that its filter skips.

use std::collections::BTreeMap;

use super::Ledger;
use crate::error::StoreError;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{HistoryLine, HistoryPosition};
use crate::types::{
    Amounts, ClaimId, EntryKind, Item, PartialRefund, Period, PlayerId, Unconfirmed, UnixMillis,
};

/// Skipped entries after which a page ends early, which bounds the time of one call.
const SKIPPED_MAX: usize = 10_000;
/// The metadata key under which `spend` and partial refunds store their reason.
const REASON: &str = "reason";

/// Selects the entries of a statement.
#[derive(Debug, Clone)]
pub(crate) struct StatementFilter {
    /// An entry with this item is shown with its other items too.
    pub(crate) item: Option<Item>,
    pub(crate) period: Period,
}

/// A page of a player's entries, newest first. With a filter, it may be short or empty, and not be the last.
#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) entries: Vec<StatementEntry>,
    pub(crate) next: Option<HistoryPosition>,
}

/// One grant, spend, partial refund or reversal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StatementEntry {
    /// The lowest id of its rows.
    pub(crate) id: ClaimId,
    pub(crate) recorded_at: UnixMillis,
    pub(crate) kind: EntryKind,
    pub(crate) event: String,
    /// The change of each balance. The reversal of a partly refunded purchase has only the rest.
    pub(crate) items: Amounts,
    /// The balances of those items after the entry, if the ledger keeps them.
    pub(crate) balances: Option<Amounts>,
    /// The items whose change is not known to have reached the balance.
    pub(crate) unconfirmed: BTreeMap<String, Unconfirmed>,
    pub(crate) source_key: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) metadata: BTreeMap<String, String>,
}

impl From<HistoryLine> for StatementEntry {
    fn from(line: HistoryLine) -> Self {
        let (entry, claim) = (line.entry, line.claim);
        let is_reversal = entry.reverses.is_some();
        let mut metadata = match is_reversal {
            true => BTreeMap::new(),
            false => PartialRefund::without_event(&claim),
        };
        let own_reason = metadata.remove(REASON);
        // The return of a partial refund counts together with the reversal of its purchase.
        let unconfirmed = line
            .unconfirmed
            .filter(|_| !(is_reversal && claim.is_partial_refund()));
        Self {
            id: entry.id,
            recorded_at: entry.recorded_at,
            kind: entry.kind,
            event: entry.event,
            unconfirmed: BTreeMap::from_iter(unconfirmed.map(|it| (entry.item.clone(), it))),
            items: Amounts::from([(entry.item, entry.amount)]),
            balances: None,
            source_key: claim.source_key().map(str::to_owned),
            reason: entry.reason.or(own_reason),
            metadata,
        }
    }
}

impl StatementEntry {
    /// Adds a neighboring row if the same operation wrote it, and otherwise returns it.
    pub(super) fn absorb(&mut self, row: Self) -> Option<Self> {
        // The items of an event are granted together, but can be reversed at different times.
        let is_reversal = matches!(self.kind, EntryKind::Reversal | EntryKind::SpendReversal);
        let is_same = (self.kind, &self.event) == (row.kind, &row.event)
            && (&self.reason, &self.metadata) == (&row.reason, &row.metadata)
            && (!is_reversal || self.recorded_at == row.recorded_at);
        if !is_same {
            return Some(row);
        }
        self.id = self.id.min(row.id);
        self.recorded_at = self.recorded_at.min(row.recorded_at);
        self.unconfirmed.extend(row.unconfirmed);
        for (item, amount) in row.items {
            let sum = self.items.entry(item).or_default();
            *sum = sum.wrapping_add(amount);
        }
        None
    }

    /// Takes the balances after this entry, and leaves those before it.
    fn undo(&mut self, balances: &mut Amounts) {
        let mut after = Amounts::new();
        for (item, amount) in &self.items {
            let balance = balances.entry(item.clone()).or_default();
            after.insert(item.clone(), *balance);
            if !self.unconfirmed.contains_key(item) {
                *balance = balance.wrapping_sub(*amount);
            }
        }
        self.balances = Some(after);
    }
}

impl StatementFilter {
    fn matches(&self, entry: &StatementEntry) -> bool {
        let has_item = |item: &Item| entry.items.contains_key(item.as_str());
        self.period.contains(entry.recorded_at) && self.item.as_ref().is_none_or(has_item)
    }
}

/// A page while it is read.
struct Walk<'a> {
    filter: &'a StatementFilter,
    /// Before the last entry that was passed.
    position: HistoryPosition,
    entries: Vec<StatementEntry>,
    skipped: usize,
}

impl Walk<'_> {
    fn pass(&mut self, mut entry: StatementEntry) {
        self.position.before = entry.id;
        if let Some(balances) = &mut self.position.balances {
            entry.undo(balances);
        }
        match self.filter.matches(&entry) {
            true => self.entries.push(entry),
            false => self.skipped += 1,
        }
    }

    fn pause(mut self) -> Statement {
        if let Some(balances) = &mut self.position.balances {
            balances.retain(|_, balance| *balance != 0);
        }
        Statement {
            entries: self.entries,
            next: Some(self.position),
        }
    }
}

impl Ledger {
    /// Returns at most `limit` of a player's entries. Pass the page's `next` as `after` until it is `None`.
    pub(crate) async fn statement(
        &self,
        player: PlayerId,
        filter: &StatementFilter,
        after: Option<HistoryPosition>,
        limit: usize,
    ) -> Result<Statement, StoreError> {
        let player = self.resolve(player).await?;
        let position = match after {
            Some(position) => position,
            None => self.store.history_end(player).await?,
        };
        // An entry is complete once a row of the one before it has been read.
        let (mut before, mut rows_max, mut open) = (position.before, limit + 1, None::<StatementEntry>);
        let mut walk = Walk {
            filter,
            position,
            entries: Vec::new(),
            skipped: 0,
        };
        loop {
            let lines = self.store.history(player, before, rows_max).await?;
            let oldest = lines.last().filter(|_| lines.len() == rows_max);
            let oldest = oldest.map(|line| line.entry.id);
            for line in lines.into_iter().filter(|line| line.claim.player().is(player)) {
                let older = match &mut open {
                    Some(entry) => entry.absorb(line.into()),
                    None => Some(line.into()),
                };
                if let Some(complete) = older.and_then(|older| open.replace(older)) {
                    walk.pass(complete);
                }
                if walk.entries.len() == limit || walk.skipped == SKIPPED_MAX {
                    return Ok(walk.pause());
                }
            }
            let Some(oldest) = oldest else { break };
            (before, rows_max) = (oldest, QUERY_ROWS_MAX.min(2 * rows_max));
        }
        if let Some(first) = open {
            walk.pass(first);
        }
        Ok(Statement {
            entries: walk.entries,
            next: None,
        })
    }
}
