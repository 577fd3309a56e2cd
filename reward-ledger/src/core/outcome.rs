use std::collections::BTreeSet;
use std::fmt;

use lease_core::FenceToken;
use serde::{Deserialize, Serialize};

use crate::event_id::RewardEventId;
use crate::types::{Claim, ClaimField, Receipt, Reversal, Void};

/// The result of a claim. A refusal is a result, not an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use = "the claim may have been refused"]
#[non_exhaustive]
pub enum ClaimOutcome {
    /// Granted now.
    Applied(Receipt),
    /// Already granted with the same item and amount. Contains the original receipt. The grant may since have
    /// been [reversed](Self::reversal).
    Replayed(Receipt),
    /// A higher token has been seen for the resource, so the lease has had a newer holder.
    Stale {
        /// The token of the request.
        presented: FenceToken,
        /// The highest token that had been seen.
        seen: FenceToken,
        /// The receipt, if the event had been granted under this spelling.
        applied: Option<Receipt>,
    },
    /// The attempt id or event id was used with different values. Retrying does not help.
    Conflict {
        /// The id that was reused.
        subject: ConflictSubject,
        /// The fields that differ from what is stored, in a fixed order; never empty.
        fields: Vec<ClaimField>,
    },
    /// The event was granted under another spelling of its id. Resend the claim with that id to get the receipt.
    SpellingConflict {
        /// The id under which the event was granted.
        earlier: RewardEventId,
    },
    /// The event or its source key was voided before the grant. Retrying does not help.
    Voided(Void),
    /// The ledger's wallet function rejected the claim, or one in its all-or-nothing batch. Nothing was stored, so the
    /// claim can be sent again once the cause is removed.
    Rejected {
        /// The function's error.
        reason: String,
    },
}

impl ClaimOutcome {
    /// Returns the receipt if the claim was applied or replayed.
    #[must_use]
    pub const fn receipt(&self) -> Option<&Receipt> {
        match self {
            Self::Applied(receipt) | Self::Replayed(receipt) => Some(receipt),
            Self::Stale { .. }
            | Self::Conflict { .. }
            | Self::SpellingConflict { .. }
            | Self::Voided(_)
            | Self::Rejected { .. } => None,
        }
    }

    /// Returns the reversal if the claim was replayed and its grant has been reversed.
    #[must_use]
    pub fn reversal(&self) -> Option<&Reversal> {
        self.receipt()?.reversal()
    }

    /// Whether the reward is granted, now or before.
    #[must_use]
    pub const fn is_accepted(&self) -> bool {
        self.receipt().is_some()
    }

    /// Returns `applied`, `replayed`, `stale-token`, `conflict`, `voided` or `rejected`, as in JSON.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Applied(_) => "applied",
            Self::Replayed(_) => "replayed",
            Self::Stale { .. } => "stale-token",
            Self::Conflict { .. } | Self::SpellingConflict { .. } => "conflict",
            Self::Voided(_) => "voided",
            Self::Rejected { .. } => "rejected",
        }
    }
}

/// The receipt, or the reason for the refusal.
impl fmt::Display for ClaimOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied(receipt) | Self::Replayed(receipt) => match self.reversal() {
                Some(reversal) => write!(f, "{receipt}; reversed: {}", reversal.reason),
                None => receipt.fmt(f),
            },
            Self::Stale { presented, seen, .. } => {
                write!(
                    f,
                    "token {presented} is below {seen}, the highest seen for this resource"
                )
            }
            Self::Conflict {
                subject: ConflictSubject::SourceKey,
                fields,
            } => f.write_str(match fields.contains(&ClaimField::Player) {
                true => "the source key was already redeemed by another player",
                false => "the source key has already paid this player under another event id",
            }),
            Self::Conflict { fields, .. } => {
                let names = Vec::from_iter(fields.iter().map(|field| field.name())).join(", ");
                write!(
                    f,
                    "the event id or attempt id was already used with a different {names}"
                )
            }
            Self::SpellingConflict { earlier } => {
                write!(
                    f,
                    "reward_event_id is another spelling of {earlier}, which was already granted; use that id"
                )
            }
            Self::Voided(void) => write!(f, "the event or its source key was voided: {}", void.reason),
            Self::Rejected { reason } => f.write_str(reason),
        }
    }
}

/// The id that a conflicting claim shares with a stored one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ConflictSubject {
    /// The attempt id: it was used for another claim.
    Attempt,
    /// Player and event: the reward was granted with another item or amount.
    Event,
    /// The source key: another player has redeemed it, or it pays once and has paid for another event.
    SourceKey,
}

impl ConflictSubject {
    /// The name of the id in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Attempt => "attempt_id",
            Self::Event => "reward_event_id",
            Self::SourceKey => "source_key",
        }
    }
}

/// The result of an all-or-nothing batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use = "the claim may have been refused"]
pub enum BatchOutcome {
    /// Every claim was granted, now or before; in the order of the batch.
    Accepted(Vec<ClaimOutcome>),
    /// Nothing was granted, because these claims were refused.
    Refused(Vec<RefusedClaim>),
}

impl BatchOutcome {
    /// The outcomes of all items of a bundle, or its first refusal.
    #[cfg(feature = "service")]
    pub(crate) fn into_bundle_outcomes(self) -> Vec<ClaimOutcome> {
        match self {
            Self::Accepted(outcomes) => outcomes,
            Self::Refused(refused) => refused.into_iter().take(1).map(|it| it.outcome).collect(),
        }
    }

    /// For each source key that pays once, the first of the batch's `claims` that was voided. Its void is older than the
    /// batch, so it can never be granted.
    pub(crate) fn first_voided_of_each_key(&self, claims: &[Claim]) -> Vec<Claim> {
        let Self::Refused(refused) = self else {
            return Vec::new();
        };
        let mut keys = BTreeSet::new();
        refused
            .iter()
            .filter(|it| matches!(it.outcome, ClaimOutcome::Voided(_)))
            .filter_map(|it| claims.get(it.index))
            .filter(|claim| claim.extras.source_once && keys.insert(claim.extras.source_key.clone()))
            .filter(|claim| !claim.extras.is_later_item())
            .cloned()
            .collect()
    }
}

/// A claim that caused its batch to be refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedClaim {
    /// Its zero-based position in the batch.
    pub index: usize,
    /// The refusal.
    pub outcome: ClaimOutcome,
}
