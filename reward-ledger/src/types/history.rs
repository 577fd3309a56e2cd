//! The result of [`Rewards::history`](crate::Rewards::history).

use serde::{Deserialize, Serialize};

use super::extras::SpendPart;
use super::{Bundle, ClaimId, PartialRefund, Receipt, Reversal, UnixMillis};

/// A page of a player's entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HistoryPage {
    /// The newest is first.
    pub entries: Vec<HistoryEntry>,
    /// If older entries exist, pass this to [`History::before`](crate::History::before) to read them.
    ///
    /// To pass it through a URL, use `to_string` and `parse`.
    pub next: Option<ClaimId>,
}

/// What caused an entry of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EntryKind {
    /// An item of a grant.
    Grant,
    /// A cost or an item of a spend.
    Spend,
    /// The share of an item that a partial refund took back.
    PartialRefund,
    /// The reversal of a grant, or of one of its partial refunds.
    Reversal,
    /// The reversal of a spend's cost or item.
    SpendReversal,
}

impl EntryKind {
    fn new(claim: &Receipt, reversal: Option<&Reversal>) -> Self {
        match (claim.extras().spend, reversal) {
            (None, None) => Self::Grant,
            (Some(SpendPart::Cost | SpendPart::Item), None) => Self::Spend,
            (Some(SpendPart::Refund), None) => Self::PartialRefund,
            (None | Some(SpendPart::Refund), Some(_)) => Self::Reversal,
            (Some(SpendPart::Cost | SpendPart::Item), Some(_)) => Self::SpendReversal,
        }
    }
}

/// One change of one balance. A grant or spend with several items has an entry for each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HistoryEntry {
    /// The id of the claim or reversal.
    pub id: ClaimId,
    /// What caused it.
    pub kind: EntryKind,
    /// The event id that was passed to the grant or spend. A partial refund has that of its purchase.
    pub event: String,
    /// The item.
    pub item: String,
    /// The change of the balance. It is negative for a cost, a partial refund, and the reversal of a grant.
    pub amount: i64,
    /// When it was recorded.
    pub recorded_at: UnixMillis,
    /// The entry that this one takes back, if it is a reversal.
    pub reverses: Option<ClaimId>,
    /// The reason, if it is a reversal or a partial refund.
    pub reason: Option<String>,
}

impl HistoryEntry {
    /// The entry `id`, which is either the claim or its reversal.
    pub(crate) fn new(id: ClaimId, claim: &Receipt, reversal: Option<&Reversal>) -> Self {
        let reversal = reversal.filter(|reversal| reversal.id == id);
        let amount = claim.signed_amount();
        let (purchase, refund_reason) = PartialRefund::event_and_reason(claim).unzip();
        let event = purchase.map_or(Bundle::event_of(claim.event(), claim.extras()), String::as_str);
        Self {
            id,
            kind: EntryKind::new(claim, reversal),
            event: event.to_owned(),
            item: claim.item().to_string(),
            amount: if reversal.is_some() { -amount } else { amount },
            recorded_at: reversal.map_or(claim.recorded_at(), |reversal| reversal.recorded_at),
            reverses: reversal.map(|reversal| reversal.claim_id),
            reason: reversal
                .map(|reversal| reversal.reason.to_string())
                .or_else(|| refund_reason.cloned()),
        }
    }
}
