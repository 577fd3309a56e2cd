use lease_core::{Fence, FenceToken, LeaseName};
use serde::{Deserialize, Serialize};

use super::{Amount, AttemptId, ClaimBuilder, Extras, Item, PlayerId, SpendPart};
use crate::event_id::RewardEventId;
use crate::types::InvalidField;

/// Whether a claim is fenced by a lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Authority {
    /// Under a lease: the ledger compares the token with the highest it has seen for the resource.
    Fenced(Fence),
    /// Without a lease: only the unique event key protects the claim. It must be requested explicitly and allowed by
    /// the ledger.
    Unfenced,
}

/// An attempt to grant one reward to one player. A clone is the same attempt: keep it and resend it while the outcome
/// is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub(crate) authority: Authority,
    pub(crate) player: PlayerId,
    pub(crate) event: RewardEventId,
    pub(crate) item: Item,
    pub(crate) amount: Amount,
    pub(crate) attempt: AttemptId,
    pub(crate) extras: Extras,
}

impl Claim {
    /// Starts building a claim that grants `amount` to `player` for `event`, fenced by `fence`.
    pub fn builder(
        fence: Fence,
        player: impl Into<PlayerId>,
        event: RewardEventId,
        amount: impl TryInto<Amount, Error: Into<InvalidField>>,
    ) -> ClaimBuilder {
        ClaimBuilder::new(Authority::Fenced(fence), player.into(), event, amount)
    }

    /// Starts building a claim without a lease, protected only by its event key. The ledger must be opened with
    /// [`allow_unfenced`](crate::LedgerBuilder::allow_unfenced).
    pub fn unfenced_builder(
        player: impl Into<PlayerId>,
        event: RewardEventId,
        amount: impl TryInto<Amount, Error: Into<InvalidField>>,
    ) -> ClaimBuilder {
        ClaimBuilder::new(Authority::Unfenced, player.into(), event, amount)
    }

    /// Returns whether and how the claim is fenced.
    #[must_use]
    pub const fn authority(&self) -> &Authority {
        &self.authority
    }

    /// The fencing token, if any.
    #[must_use]
    pub const fn token(&self) -> Option<FenceToken> {
        match &self.authority {
            Authority::Fenced(fence) => Some(fence.token),
            Authority::Unfenced => None,
        }
    }

    /// The fenced resource, if any.
    #[must_use]
    pub const fn resource(&self) -> Option<&LeaseName> {
        match &self.authority {
            Authority::Fenced(fence) => Some(&fence.resource),
            Authority::Unfenced => None,
        }
    }

    /// The player who receives the reward.
    #[must_use]
    pub const fn player(&self) -> PlayerId {
        self.player
    }

    /// The reward event id.
    #[must_use]
    pub const fn event(&self) -> &RewardEventId {
        &self.event
    }

    /// The item, which may be empty.
    #[must_use]
    pub const fn item(&self) -> &Item {
        &self.item
    }

    /// The amount.
    #[must_use]
    pub const fn amount(&self) -> Amount {
        self.amount
    }

    /// The attempt id.
    #[must_use]
    pub const fn attempt(&self) -> &AttemptId {
        &self.attempt
    }

    pub(crate) fn is_cost(&self) -> bool {
        matches!(self.extras.spend, Some(SpendPart::Cost | SpendPart::Refund))
    }

    /// The item's name in ledger rows and attempts, which distinguishes a cost from a grant.
    pub(crate) fn stored_item(&self) -> Item {
        match self.is_cost() {
            true => self.item.to_cost(),
            false => self.item.clone(),
        }
    }

    /// What an attempt id is bound to.
    pub(crate) fn body(&self) -> ClaimBody {
        ClaimBody {
            resource: self.resource().cloned(),
            player: self.player.keyed(),
            event: self.event.clone(),
            item: self.stored_item(),
            amount: self.amount,
        }
    }
}

/// What an attempt id is bound to: everything but the token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClaimBody {
    pub(crate) resource: Option<LeaseName>,
    /// Only its key.
    pub(crate) player: PlayerId,
    pub(crate) event: RewardEventId,
    /// See [`Claim::stored_item`].
    pub(crate) item: Item,
    pub(crate) amount: Amount,
}

impl ClaimBody {
    /// The fields in which `other` differs, in a fixed order.
    pub(crate) fn differences(&self, other: &Self) -> Vec<ClaimField> {
        [
            (self.resource != other.resource, ClaimField::Resource),
            (self.player != other.player, ClaimField::Player),
            (self.event != other.event, ClaimField::Event),
            (self.item != other.item, ClaimField::Item),
            (self.amount != other.amount, ClaimField::Amount),
        ]
        .into_iter()
        .filter_map(|(differs, field)| differs.then_some(field))
        .collect()
    }
}

/// A field in which two claims disagree.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display,
)]
#[display("{}", self.name())]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ClaimField {
    /// The fenced resource.
    Resource,
    /// The player who receives the reward.
    Player,
    /// The reward event id.
    Event,
    /// The item.
    Item,
    /// The amount.
    Amount,
    /// The source key.
    SourceKey,
    /// The size of the bundle, or the claim's position in it.
    Bundle,
}

impl ClaimField {
    /// A field's position is its bit in stored conflicts, so this list is append-only.
    pub(crate) const ALL: [Self; 7] = [
        Self::Resource,
        Self::Player,
        Self::Event,
        Self::Item,
        Self::Amount,
        Self::SourceKey,
        Self::Bundle,
    ];

    /// The field's name in JSON and SQL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Resource => "resource",
            Self::Player => "player_id",
            Self::Event => "reward_event_id",
            Self::Item => "item",
            Self::Amount => "amount",
            Self::SourceKey => "source_key",
            Self::Bundle => "items",
        }
    }
}
