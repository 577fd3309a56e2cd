use super::{ClaimId, PlayerId, Reason, Receipt, UnixMillis};
use crate::event_id::RewardEventId;

/// The reversal of a grant: a separate row linked to its claim, at most one per claim. The claim remains, so its event
/// is never granted again.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reversal {
    /// The reversal's id, from the same sequence as claim ids.
    pub id: ClaimId,
    /// The claim that it reverses.
    pub claim_id: ClaimId,
    /// The player.
    pub player: PlayerId,
    /// The reward event id.
    pub event: RewardEventId,
    /// The time, by the ledger's wall clock.
    pub recorded_at: UnixMillis,
    /// The operator-supplied reason.
    pub reason: Reason,
}

impl Reversal {
    pub(crate) fn new(claim: &Receipt, id: ClaimId, recorded_at: UnixMillis, reason: Reason) -> Self {
        Self {
            id,
            claim_id: claim.claim_id(),
            player: claim.player(),
            event: claim.event().clone(),
            recorded_at,
            reason,
        }
    }
}
