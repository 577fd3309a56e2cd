//! The requests and results of [`Rewards`](crate::Rewards) in the HTTP API's JSON, which `ledger_call` uses too.
//!
//! Unknown fields of a result are ignored, so that the service or the schema can be newer.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize};

use crate::types::{
    self, Amounts, Authority, ClaimId, EntryKind, HistoryEntry, HistoryPage, PartialRefundResult, Reason,
    RefundOutcome, RewardDelivery, RewardOutcome, RewardRecord, RewardResult, UnixMillis, VoidResult,
    VoidSubject,
};

/// The fields of a request.
pub(crate) type Fields = Vec<(&'static str, String)>;

pub(crate) fn subject_fields(subject: &VoidSubject) -> Fields {
    match subject {
        VoidSubject::Event(player, event) => vec![
            ("player_id", player.to_string()),
            ("reward_event_id", event.to_string()),
        ],
        VoidSubject::SourceKey(key) => vec![("source_key", key.clone())],
    }
}

pub(crate) fn void_fields(subject: &VoidSubject, reason: &Reason) -> Fields {
    let mut fields = subject_fields(subject);
    fields.push(("reason", reason.to_string()));
    fields
}

pub(crate) fn refund_fields(refund: &types::PartialRefund) -> Fields {
    vec![
        ("source_key", refund.source_key.clone()),
        ("refunded", refund.refunded.to_string()),
        ("price", refund.price.to_string()),
        ("reason", refund.reason.to_string()),
    ]
}

/// A call of `ledger_call`, or its route.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CallName {
    Void,
    RefundPart,
    RetryOwed,
    Get,
    Balance,
    Balances,
    History,
}

impl CallName {
    pub(crate) const fn writes(self) -> bool {
        matches!(self, Self::Void | Self::RefundPart | Self::RetryOwed)
    }
}

/// An integer in a string.
struct Decimal<T>(T);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Decimal<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map(Self).map_err(serde::de::Error::custom)
    }
}

type DecimalAmounts = BTreeMap<String, Decimal<i64>>;

fn amounts(amounts: DecimalAmounts) -> Amounts {
    amounts
        .into_iter()
        .map(|(item, amount)| (item, amount.0))
        .collect()
}

const fn claim_id(id: Decimal<u64>) -> ClaimId {
    ClaimId::new(id.0)
}

#[derive(Deserialize)]
pub(crate) struct Reward {
    outcome: RewardOutcome,
    claim_id: Option<Decimal<u64>>,
    delivery: Option<RewardDelivery>,
    balances: DecimalAmounts,
    #[serde(default)]
    split: DecimalAmounts,
}

impl Reward {
    pub(crate) fn into_result(self, authority: &Authority) -> RewardResult {
        RewardResult {
            outcome: self.outcome,
            claim_id: self.claim_id.map(claim_id),
            delivery: self.delivery,
            balances: amounts(self.balances),
            fenced: *authority != Authority::Unfenced,
            split: amounts(self.split),
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct Refund {
    outcome: RefundOutcome,
    was_granted: bool,
    player_id: Option<String>,
    reward_event_id: Option<String>,
    events: Vec<String>,
    reversals: Decimal<u64>,
    delivery: Option<RewardDelivery>,
    balances: DecimalAmounts,
    owed: DecimalAmounts,
    problem: Option<String>,
}

impl From<Refund> for VoidResult {
    fn from(reply: Refund) -> Self {
        Self {
            outcome: reply.outcome,
            was_granted: reply.was_granted,
            player: reply.player_id,
            event: reply.reward_event_id,
            events: reply.events,
            reversals: reply.reversals.0,
            delivery: reply.delivery,
            balances: amounts(reply.balances),
            owed: amounts(reply.owed),
            problem: reply.problem,
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct PartialRefund {
    outcome: RewardOutcome,
    player_id: Option<String>,
    reward_event_id: Option<String>,
    #[serde(default)]
    events: Vec<String>,
    delivery: Option<RewardDelivery>,
    balances: DecimalAmounts,
    owed: DecimalAmounts,
    problem: Option<String>,
}

impl From<PartialRefund> for PartialRefundResult {
    fn from(reply: PartialRefund) -> Self {
        Self {
            outcome: reply.outcome,
            player: reply.player_id,
            event: reply.reward_event_id,
            events: reply.events,
            delivery: reply.delivery,
            balances: amounts(reply.balances),
            owed: amounts(reply.owed),
            problem: reply.problem,
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct Record {
    voided: bool,
    player_id: Option<String>,
    reward_event_id: Option<String>,
    claim_id: Option<Decimal<u64>>,
    items: DecimalAmounts,
    cost: DecimalAmounts,
    #[serde(default)]
    refunded: DecimalAmounts,
    source_key: Option<String>,
    metadata: BTreeMap<String, String>,
    granted_at_ms: Option<Decimal<u64>>,
    delivery: Option<RewardDelivery>,
    reason: Option<String>,
    owed: DecimalAmounts,
}

impl From<Record> for RewardRecord {
    fn from(reply: Record) -> Self {
        Self {
            voided: reply.voided,
            player: reply.player_id,
            event: reply.reward_event_id,
            claim_id: reply.claim_id.map(claim_id),
            items: amounts(reply.items),
            cost: amounts(reply.cost),
            refunded: amounts(reply.refunded),
            source_key: reply.source_key,
            metadata: reply.metadata,
            granted_at: reply.granted_at_ms.map(|at| UnixMillis::new(at.0)),
            delivery: reply.delivery,
            reason: reply.reason,
            owed: amounts(reply.owed),
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct Balance {
    balance: Decimal<i64>,
}

impl From<Balance> for i64 {
    fn from(reply: Balance) -> Self {
        reply.balance.0
    }
}

#[derive(Deserialize)]
pub(crate) struct Balances {
    balances: DecimalAmounts,
}

impl From<Balances> for Amounts {
    fn from(reply: Balances) -> Self {
        amounts(reply.balances)
    }
}

#[derive(Deserialize)]
pub(crate) struct History {
    entries: Vec<Entry>,
    next: Option<Decimal<u64>>,
}

#[derive(Deserialize)]
struct Entry {
    id: Decimal<u64>,
    kind: EntryKind,
    reward_event_id: String,
    item: String,
    amount: Decimal<i64>,
    recorded_at_ms: Decimal<u64>,
    reverses: Option<Decimal<u64>>,
    reason: Option<String>,
}

impl From<History> for HistoryPage {
    fn from(reply: History) -> Self {
        let entries = reply.entries.into_iter().map(|entry| HistoryEntry {
            id: claim_id(entry.id),
            kind: entry.kind,
            event: entry.reward_event_id,
            item: entry.item,
            amount: entry.amount.0,
            recorded_at: UnixMillis::new(entry.recorded_at_ms.0),
            reverses: entry.reverses.map(claim_id),
            reason: entry.reason,
        });
        Self {
            entries: entries.collect(),
            next: reply.next.map(claim_id),
        }
    }
}
