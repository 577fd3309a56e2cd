//! A player's statement, and a purchase with its refunds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::objects::{all, objects};
use super::rewards::{as_text, entry_kinds};
use super::{Id, Item, Limit, Millis, Owed, Player, SignedAmount, SourceKey};
use crate::error::StoreError;
use crate::types::{Doubt, EntryKind, InvalidField, Period, Unconfirmed};
use crate::{ledger, store};

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatementRequest {
    pub(crate) player_id: Player,
    /// Only entries that change this item
    pub(crate) item: Option<Item>,
    /// Earliest time, inclusive, in Unix milliseconds
    pub(crate) from_ms: Option<Millis>,
    /// Latest time, inclusive, in Unix milliseconds
    pub(crate) to_ms: Option<Millis>,
    /// The next value of the previous page
    pub(crate) after: Option<StatementCursor>,
    /// Page size, 1 to 500; default 100
    pub(crate) limit: Option<Limit>,
}

impl StatementRequest {
    /// Returns the page that is asked for.
    pub(crate) async fn read(self, ledger: &ledger::Ledger) -> Result<Statement, StoreError> {
        let [from, to] = [self.from_ms, self.to_ms].map(|at| at.map(|at| at.0.get()));
        let period = Period::of(from, to).map_err(|problem| InvalidField::Format {
            what: "from_ms",
            problem,
        })?;
        let filter = ledger::StatementFilter {
            item: self.item.map(|item| item.0),
            period: period.unwrap_or(Period::ALL),
        };
        let (after, limit) = (self.after.map(Into::into), self.limit.unwrap_or_default().0);
        let page = ledger.statement(self.player_id.0, &filter, after, limit).await?;
        Ok(page.into())
    }
}

/// Where a page ended. Its contents may change between releases
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatementCursor {
    before: Id,
    balances: Option<BTreeMap<String, SignedAmount>>,
}

impl From<store::HistoryPosition> for StatementCursor {
    fn from(position: store::HistoryPosition) -> Self {
        let as_text = |(item, balance)| (item, SignedAmount(balance));
        Self {
            before: Id(position.before),
            balances: position
                .balances
                .map(|all| all.into_iter().map(as_text).collect()),
        }
    }
}

impl From<StatementCursor> for store::HistoryPosition {
    fn from(cursor: StatementCursor) -> Self {
        let as_number = |(item, SignedAmount(balance))| (item, balance);
        Self {
            before: cursor.before.0,
            balances: cursor
                .balances
                .map(|all| all.into_iter().map(as_number).collect()),
        }
    }
}

objects! {
    #[derive(Deserialize)]
    struct Statement from page: ledger::Statement {
        /// The newest is first
        entries: Vec<StatementEntry> = all(&page.entries),
        /// Pass it as after until it is null. With a filter, a page may be short or empty, and not be the last
        #[schema(required)]
        next: Option<StatementCursor> = page.next.map(Into::into),
    }

    /// One grant, spend, partial refund or reversal, with all of its items
    #[derive(Deserialize)]
    struct StatementEntry from entry: &ledger::StatementEntry {
        id: Id = Id(entry.id),
        recorded_at_ms: Millis = Millis(entry.recorded_at),
        #[schema(schema_with = entry_kinds)]
        kind: EntryKind = entry.kind,
        reward_event_id: String = entry.event.clone(),
        /// The change of each balance, as a signed decimal string
        items: BTreeMap<String, String> = as_text(entry.items.clone()),
        /// The balances of those items after the entry; only in a statement of a ledger that keeps them
        balances: Option<BTreeMap<String, String>> = entry.balances.clone().map(as_text),
        /// The items whose change has not reached the balance
        unapplied: Vec<String> = unconfirmed(entry, |it| it.doubt == Doubt::NotDone),
        /// The items whose delivery has an unknown outcome
        in_doubt: Vec<String> = unconfirmed(entry, |it| it.doubt == Doubt::Unknown),
        /// Those items of unapplied and in_doubt whose delivery was discarded, so that nothing more is sent or owed
        #[serde(default)]
        discarded: Vec<String> = unconfirmed(entry, |it| it.is_discarded),
        source_key: Option<String> = entry.source_key.clone(),
        reason: Option<String> = entry.reason.clone(),
        metadata: BTreeMap<String, String> = entry.metadata.clone(),
    }

    #[derive(Deserialize)]
    struct PurchaseChains from chains: Vec<Vec<ledger::Purchase>> {
        /// In the order of the keys
        chains: Vec<PurchaseChain> = chains.into_iter().map(Into::into).collect(),
    }

    #[derive(Deserialize)]
    struct PurchaseChain from chain: Vec<ledger::Purchase> {
        /// The first purchase, and then those with :v2, :v3 and so on appended, as far as they were granted or voided
        purchases: Vec<Purchase> = all(&chain),
    }

    #[derive(Deserialize)]
    struct Purchase from purchase: &ledger::Purchase {
        source_key: SourceKey = SourceKey(purchase.source_key.clone()),
        /// Null if the key was voided before any grant
        player_id: Option<Player> = purchase.player.map(Player),
        /// Whether the key was voided, or all that it paid was reversed
        voided: bool = purchase.void_reason.is_some(),
        void_reason: Option<String> = purchase.void_reason.clone(),
        /// The grant, its partial refunds and its reversal, oldest first
        entries: Vec<StatementEntry> = all(&purchase.entries),
        /// What dead letters have not taken back
        owed: Vec<Owed> = purchase.owed.iter().map(|(id, owed)| Owed::from((*id, owed))).collect(),
    }
}

fn unconfirmed(entry: &ledger::StatementEntry, is_wanted: fn(&Unconfirmed) -> bool) -> Vec<String> {
    let items = entry.unconfirmed.iter().filter(|(_, it)| is_wanted(it));
    items.map(|(item, _)| item.clone()).collect()
}
