//! The results of [`Rewards`](crate::Rewards). They mirror those of the SQL functions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ClaimId, DeliveryProgress, DeliveryState, Receipt, UnixMillis};

/// Amounts by item.
pub type Amounts = BTreeMap<String, i64>;

/// How a grant, a spend or a partial refund ended. Each outcome is final, so acknowledge the message that caused the call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RewardOutcome {
    /// This call applied it.
    Applied,
    /// An earlier call did. Nothing changed.
    Replayed,
    /// The reward was cancelled, before or after its grant. Nothing changed. For a spend, this is an error instead.
    Voided,
}

/// Where an event's entries are. If they differ, the first of these variants that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RewardDelivery {
    /// Not applied, and waiting for an operator.
    DeadLetter,
    /// Closed without being applied.
    Discarded,
    /// Left to a publisher.
    Outbox,
    /// Applied by a publisher's target.
    Delivered,
    /// Applied to the balance in the ledger's own commit.
    Wallet,
}

/// The result of a grant or a spend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RewardResult {
    /// Whether this call changed anything. Do not credit a balance based on it: the call that applied may have been dropped.
    pub outcome: RewardOutcome,
    /// The event's first claim, unless it was voided before any grant.
    pub claim_id: Option<ClaimId>,
    /// Where this call sent the entries, if it applied them.
    pub delivery: Option<RewardDelivery>,
    /// The balances that this call changed. It is empty when a call is repeated, so use `get`, not an index.
    pub balances: Amounts,
    /// Whether this call presented a fencing token.
    pub fenced: bool,
    /// What each item paid of an [ordered cost](crate::Rewards::spend_in_order), also when the call is repeated.
    #[serde(default)]
    pub split: Amounts,
}

/// How a void, or the retry of what it has left owed, ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefundOutcome {
    /// This call reversed a grant.
    Reversed,
    /// The void is in force, and this call found nothing to reverse.
    #[default]
    Voided,
    /// This call passed what was owed, if anything, to the wallet again.
    Retried,
}

/// The result of a void, which is now in force, or of [`Rewards::retry_owed_source`](crate::Rewards::retry_owed_source).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VoidResult {
    /// What this call did.
    #[serde(default)]
    pub outcome: RefundOutcome,
    /// False if nothing was ever granted under the event or key, as when it is mistyped or its grant is late.
    pub was_granted: bool,
    /// The player who was granted the event or key.
    pub player: Option<String>,
    /// The event id as it was granted. Of a [shared source key](crate::Grant::shared_source_key), it is the first.
    pub event: Option<String>,
    /// The events that this call reversed, oldest first. Undo your own writes for these, in the void's transaction.
    pub events: Vec<String>,
    /// The number of entries that this call reversed or retried.
    pub reversals: u64,
    /// Where the reversals are, including those of earlier calls: in the wallet, in the outbox, or dead letters.
    pub delivery: Option<RewardDelivery>,
    /// The balances that this call changed. It is empty when a call is repeated, so use `get`, not an index.
    pub balances: Amounts,
    /// What dead letters have not taken back.
    pub owed: Amounts,
    /// Why a reversal is a dead letter.
    pub problem: Option<String>,
}

/// The result of [`Rewards::refund_part`](crate::Rewards::refund_part).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartialRefundResult {
    /// `Applied` if this call took something back, `Voided` if the purchase is cancelled, and otherwise `Replayed`.
    pub outcome: RewardOutcome,
    /// The player who was granted the purchase.
    pub player: Option<String>,
    /// The event id as it was granted.
    pub event: Option<String>,
    /// As [`VoidResult::events`], after a refund of the whole price.
    #[serde(default)]
    pub events: Vec<String>,
    /// Where this call's entries are, or `DeadLetter` if any part was not taken. After a refund of the whole price, it is that of [`VoidResult`].
    pub delivery: Option<RewardDelivery>,
    /// The balances that this call changed. It is empty when a call is repeated, so use `get`, not an index.
    pub balances: Amounts,
    /// What dead letters have not taken back.
    pub owed: Amounts,
    /// Why an entry is a dead letter.
    pub problem: Option<String>,
}

impl PartialRefundResult {
    /// A result without entries or balances.
    pub(crate) fn new(outcome: RewardOutcome, purchase: Option<&Receipt>) -> Self {
        Self {
            outcome,
            player: purchase.map(|it| it.player().to_string()),
            event: purchase.map(|it| it.event().to_string()),
            events: Vec::new(),
            delivery: None,
            balances: Amounts::new(),
            owed: Amounts::new(),
            problem: None,
        }
    }

    /// The result of a refund of the whole price.
    pub(crate) fn of_void(void: VoidResult) -> Self {
        Self {
            outcome: match void.reversals {
                0 => RewardOutcome::Voided,
                _ => RewardOutcome::Applied,
            },
            player: void.player,
            event: void.event,
            events: void.events,
            delivery: void.delivery,
            balances: void.balances,
            owed: void.owed,
            problem: void.problem,
        }
    }
}

/// What the ledger knows about an event. One that was voided before any grant has only a reason.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RewardRecord {
    /// Whether all of the event is cancelled.
    pub voided: bool,
    /// The player who was granted the event.
    pub player: Option<String>,
    /// The event id as it was granted.
    pub event: Option<String>,
    /// The event's first claim.
    pub claim_id: Option<ClaimId>,
    /// What the player received.
    pub items: Amounts,
    /// What the player paid, if the event is a spend.
    pub cost: Amounts,
    /// What partial refunds have taken back of the items that are not reversed.
    #[serde(default)]
    pub refunded: Amounts,
    /// The source key of the grant.
    pub source_key: Option<String>,
    /// The metadata of the first call.
    pub metadata: BTreeMap<String, String>,
    /// When the event was recorded.
    pub granted_at: Option<UnixMillis>,
    /// Where its entries and their reversals are.
    pub delivery: Option<RewardDelivery>,
    /// The reason for the void or reversal.
    pub reason: Option<String>,
    /// What dead letters have not taken back.
    pub owed: Amounts,
}

impl RewardDelivery {
    pub(crate) fn of(progress: &DeliveryProgress) -> Self {
        match progress.state() {
            DeliveryState::Pending { .. } | DeliveryState::Leased { .. } => Self::Outbox,
            DeliveryState::Delivered { .. } if progress.is_credited() => Self::Wallet,
            DeliveryState::Delivered { .. } => Self::Delivered,
            DeliveryState::Dead { .. } => Self::DeadLetter,
            DeliveryState::Discarded { .. } => Self::Discarded,
        }
    }
}

impl RewardRecord {
    /// Adds an item, or a cost if the amount is negative.
    pub(crate) fn add_entry(&mut self, item: String, amount: i64) {
        let amounts = if amount < 0 {
            &mut self.cost
        } else {
            &mut self.items
        };
        amounts.insert(item, amount.saturating_abs());
    }
}
