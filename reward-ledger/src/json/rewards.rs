//! The results of grants, spends and refunds. They have the fields and outcomes of the SQL functions.

use std::collections::BTreeMap;

use utoipa::openapi::ObjectBuilder;

use super::objects::objects;
use super::scalars::{Count, Id, Millis};
use super::shapes::one_of;
use crate::types::{self, Amounts, EntryKind, RefundOutcome, RewardDelivery, RewardOutcome};

objects! {
    struct RewardResult from result: types::RewardResult {
        #[schema(schema_with = outcomes)]
        outcome: RewardOutcome = result.outcome,
        /// The event's first claim, unless it was voided before any grant
        claim_id: Option<Id> = result.claim_id.map(Id),
        /// wallet or outbox, if this request applied the entries
        #[schema(value_type = Option<String>)]
        delivery: Option<RewardDelivery> = result.delivery,
        /// The balances that this request changed
        balances: BTreeMap<String, String> = as_text(result.balances),
        /// What each item paid of an ordered cost, also in a replay
        split?: BTreeMap<String, String> = unless_empty(result.split),
    }

    struct PartialRefundResult from result: types::PartialRefundResult {
        #[schema(schema_with = outcomes)]
        outcome: RewardOutcome = result.outcome,
        /// The player who was granted the purchase
        player_id: Option<String> = result.player,
        /// The event id as it was granted
        reward_event_id: Option<String> = result.event,
        /// The events that this request reversed, after a refund of the whole price
        events: Vec<String> = result.events,
        /// Where the entries are
        #[schema(value_type = Option<String>)]
        delivery: Option<RewardDelivery> = result.delivery,
        /// The balances that this request changed
        balances: BTreeMap<String, String> = as_text(result.balances),
        /// What dead letters have not taken back, after a refund of the whole price
        owed: BTreeMap<String, String> = as_text(result.owed),
        /// Why a reversal is a dead letter
        problem: Option<String> = result.problem,
    }

    struct RefundResult from result: types::VoidResult {
        /// Of a void: reversed if this request reversed an entry, and otherwise voided. Of a retry: retried
        #[schema(value_type = String)]
        outcome: RefundOutcome = result.outcome,
        /// False if nothing was ever granted under the event or key
        was_granted: bool = result.was_granted,
        /// The player who was granted the event or key
        player_id: Option<String> = result.player,
        /// The event id as it was granted; of a shared source key, the first
        reward_event_id: Option<String> = result.event,
        /// The events that this request reversed, oldest first
        events: Vec<String> = result.events,
        reversals: Count = Count(result.reversals),
        /// Where the reversals are, including those of earlier requests
        #[schema(value_type = Option<String>)]
        delivery: Option<RewardDelivery> = result.delivery,
        /// The balances that this request changed
        balances: BTreeMap<String, String> = as_text(result.balances),
        /// What dead letters have not taken back
        owed: BTreeMap<String, String> = as_text(result.owed),
        /// Why a reversal is a dead letter
        problem: Option<String> = result.problem,
    }

    struct RewardRecord from record: types::RewardRecord {
        voided: bool = record.voided,
        /// The player who was granted the event
        player_id: Option<String> = record.player,
        /// The event id as it was granted
        reward_event_id: Option<String> = record.event,
        claim_id: Option<Id> = record.claim_id.map(Id),
        items: BTreeMap<String, String> = as_text(record.items),
        cost: BTreeMap<String, String> = as_text(record.cost),
        /// What partial refunds have taken back of the items that are not reversed; omitted if nothing
        refunded?: BTreeMap<String, String> = unless_empty(record.refunded),
        source_key: Option<String> = record.source_key,
        metadata: BTreeMap<String, String> = record.metadata,
        granted_at_ms: Option<Millis> = record.granted_at.map(Millis),
        #[schema(value_type = Option<String>)]
        delivery: Option<RewardDelivery> = record.delivery,
        /// The reason for the void or reversal
        reason: Option<String> = record.reason,
        /// What dead letters have not taken back
        owed: BTreeMap<String, String> = as_text(record.owed),
    }

    struct Balance from balance: i64 {
        /// A signed 64-bit integer as a decimal string
        balance: String = balance.to_string(),
    }

    struct Balances from balances: Amounts {
        /// Signed 64-bit integers as decimal strings, by item
        balances: BTreeMap<String, String> = as_text(balances),
    }

    struct HistoryPage from page: types::HistoryPage {
        /// The newest is first
        entries: Vec<HistoryEntry> = page.entries.into_iter().map(HistoryEntry::from).collect(),
        /// If older entries exist, pass this as before to read them
        next: Option<Id> = page.next.map(Id),
    }

    struct HistoryEntry from entry: types::HistoryEntry {
        id: Id = Id(entry.id),
        #[schema(schema_with = entry_kinds)]
        kind: EntryKind = entry.kind,
        reward_event_id: String = entry.event,
        item: String = entry.item,
        /// The change of the balance: a signed 64-bit integer as a decimal string
        amount: String = entry.amount.to_string(),
        recorded_at_ms: Millis = Millis(entry.recorded_at),
        /// The entry that this one takes back, if it is a reversal
        reverses: Option<Id> = entry.reverses.map(Id),
        reason: Option<String> = entry.reason,
    }
}

fn outcomes() -> ObjectBuilder {
    one_of(["applied", "replayed", "voided"])
}

pub(super) fn entry_kinds() -> ObjectBuilder {
    one_of(["grant", "spend", "partial_refund", "reversal", "spend_reversal"])
}

fn unless_empty(amounts: Amounts) -> Option<BTreeMap<String, String>> {
    (!amounts.is_empty()).then(|| as_text(amounts))
}

pub(super) fn as_text(amounts: Amounts) -> BTreeMap<String, String> {
    amounts
        .into_iter()
        .map(|(item, amount)| (item, amount.to_string()))
        .collect()
}
