use serde::{Deserialize, Serialize};

use super::{PlayerId, Reason, UnixMillis};
use crate::event_id::RewardEventId;

/// What a void cancels.
#[derive(Debug, Clone)]
pub enum VoidSubject {
    /// An event of a player.
    Event(PlayerId, RewardEventId),
    /// Every grant with this source key.
    SourceKey(String),
}

/// An event that was cancelled before it was granted. It can never be granted to this player.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Void {
    /// The player.
    pub player: PlayerId,
    /// The reward event id.
    pub event: RewardEventId,
    /// The time, by the ledger's wall clock.
    pub recorded_at: UnixMillis,
    /// The operator-supplied reason.
    pub reason: Reason,
}

impl Void {
    pub(crate) fn new(
        player: PlayerId,
        event: &RewardEventId,
        recorded_at: UnixMillis,
        reason: Reason,
    ) -> Self {
        Self {
            player,
            event: event.of(player),
            recorded_at,
            reason,
        }
    }
}

/// A source key that was cancelled. No claim with this key is granted again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceVoid {
    /// The source key.
    pub source_key: String,
    /// The time, by the ledger's wall clock.
    pub recorded_at: UnixMillis,
    /// The caller's reason.
    pub reason: Reason,
}
