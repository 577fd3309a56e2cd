//! Why a token is over, for the holder who asks later.
//!
//! A memory for messages, not for safety: it drops its oldest when it is full, and the answer is then `unknown`.

use std::collections::VecDeque;

use super::LeaseKey;
use super::index::Index;
use super::outcome::EndReason;
use super::slab::{Slab, SlabView, Slot, pop_oldest};
use crate::types::{Database, FenceToken, LeaseName, Timestamp};

/// One grant that is over.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Ending {
    pub(super) key: LeaseKey,
    pub(super) token: FenceToken,
    pub(super) reason: EndReason,
    pub(super) at: Timestamp,
    /// Counts the endings, so that replicas forget in the same order.
    pub(super) sequence: u64,
}

/// An [`Ending`] as it is kept in memory.
#[derive(Debug, Clone)]
pub(super) enum Packed {
    Plain {
        name: LeaseName,
        database: Database,
        token: FenceToken,
        /// An index into [`PLAIN_REASONS`].
        reason: u8,
        at: Timestamp,
        sequence: [u8; 6],
    },
    /// An ending whose reason or sequence number does not fit.
    Whole(Box<Ending>),
}

static PLAIN_REASONS: [EndReason; 5] = [
    EndReason::Released,
    EndReason::Expired,
    EndReason::Overridden,
    EndReason::Superseded,
    EndReason::Orphaned,
];

impl Packed {
    fn new(ending: Ending) -> Self {
        let plain = PLAIN_REASONS
            .iter()
            .zip(0..)
            .find(|(plain, _)| **plain == ending.reason);
        match (plain, ending.sequence.to_le_bytes()) {
            (Some((_, reason)), [sequence @ .., 0, 0]) => Self::Plain {
                name: ending.key.name,
                database: ending.key.database,
                token: ending.token,
                reason,
                at: ending.at,
                sequence,
            },
            _ => Self::Whole(Box::new(ending)),
        }
    }

    pub(super) fn unpack(self) -> Ending {
        match self {
            Self::Plain {
                name,
                database,
                token,
                reason,
                at,
                sequence: [a, b, c, d, e, f],
            } => Ending {
                key: LeaseKey::new(database, name),
                token,
                reason: PLAIN_REASONS
                    .get(usize::from(reason))
                    .cloned()
                    .unwrap_or(EndReason::Unknown),
                at,
                sequence: u64::from_le_bytes([a, b, c, d, e, f, 0, 0]),
            },
            Self::Whole(ending) => *ending,
        }
    }

    fn at(&self) -> Timestamp {
        match self {
            Self::Plain { at, .. } => *at,
            Self::Whole(ending) => ending.at,
        }
    }
}

/// The grants that are over, oldest first.
#[derive(Debug, Clone)]
pub(super) struct Endings {
    endings: Slab<Packed>,
    by_token: Index,
    order: VecDeque<Slot>,
    last_sequence: u64,
    bytes: usize,
}

impl Ending {
    /// Bytes of the name and of the operator's words.
    pub(super) fn bytes(&self) -> usize {
        let reason = match &self.reason {
            EndReason::Forced { reason } => reason.len(),
            EndReason::Expired
            | EndReason::Released
            | EndReason::Superseded
            | EndReason::Overridden
            | EndReason::Orphaned
            | EndReason::Cancelled
            | EndReason::Unknown => 0,
        };
        self.key.name.as_bytes().len().saturating_add(reason)
    }
}

impl Endings {
    pub(super) fn new(secret: u64) -> Self {
        Self {
            endings: Slab::new(),
            by_token: Index::new(secret),
            order: VecDeque::new(),
            last_sequence: 0,
            bytes: 0,
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.endings.len()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn reason(&self, key: &LeaseKey, token: FenceToken) -> Option<EndReason> {
        let get = |slot| self.endings.get(slot).cloned().map(Packed::unpack);
        let is_it = |slot| get(slot).is_some_and(|ending| ending.token == token && ending.key == *key);
        Some(get(self.by_token.find(self.by_token.hash(token), is_it)?)?.reason)
    }

    /// The time of the ending at `place`, counted from the oldest.
    pub(super) fn ended_at(&self, place: usize) -> Option<Timestamp> {
        self.endings.get(*self.order.get(place)?).map(Packed::at)
    }

    pub(super) fn record(&mut self, key: LeaseKey, token: FenceToken, reason: EndReason, at: Timestamp) {
        let sequence = self.last_sequence.saturating_add(1);
        self.restore(Ending {
            key,
            token,
            reason,
            at,
            sequence,
        });
    }

    /// Puts back what a snapshot held, in the order of the endings.
    pub(super) fn restore(&mut self, ending: Ending) {
        self.last_sequence = self.last_sequence.max(ending.sequence);
        self.bytes = self.bytes.saturating_add(ending.bytes());
        let hash = self.by_token.hash(ending.token);
        let slot = self.endings.insert(Packed::new(ending));
        self.by_token.insert(hash, slot);
        self.order.push_back(slot);
    }

    /// Forgets at most `most` endings before `horizon`.
    pub(super) fn prune(&mut self, horizon: Timestamp, most: usize) {
        for _ in 0..most {
            if self.ended_at(0).is_none_or(|at| at >= horizon) {
                return;
            }
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        let Some(slot) = pop_oldest(&mut self.order) else {
            return;
        };
        if let Some(ending) = self.endings.remove(slot).map(Packed::unpack) {
            let hash = self.by_token.hash(ending.token);
            self.by_token.remove(hash, slot);
            self.bytes = self.bytes.saturating_sub(ending.bytes());
        }
    }

    /// Forgets at most `most` of the oldest endings above `keep` endings or `keep_bytes` bytes.
    pub(super) fn prune_to(&mut self, keep: usize, keep_bytes: usize, most: usize) {
        for _ in 0..most {
            if self.endings.len() <= keep && self.bytes <= keep_bytes {
                return;
            }
            self.forget_oldest();
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Ending> {
        self.endings.iter().map(|(_, ending)| ending.clone().unpack())
    }

    pub(super) const fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    pub(super) fn restore_last_sequence(&mut self, sequence: u64) {
        self.last_sequence = self.last_sequence.max(sequence);
    }

    pub(super) fn index_lens(&self) -> (usize, usize) {
        (self.by_token.len(), self.order.len())
    }

    pub(super) fn view(&self) -> SlabView<Packed> {
        self.endings.view()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packing_loses_nothing_and_takes_56_bytes() {
        assert!(size_of::<Option<Packed>>() <= 56);
        let forced = EndReason::Forced { reason: "why".into() };
        for reason in PLAIN_REASONS.iter().chain([&forced, &EndReason::Cancelled]) {
            for sequence in [1, 0xa1a2_a3a4_a5a6, 1 << 48, u64::MAX] {
                let ending = Ending {
                    key: LeaseKey::new(Database::new(3).unwrap(), LeaseName::new("name").unwrap()),
                    token: FenceToken::new(9).unwrap(),
                    reason: reason.clone(),
                    at: Timestamp::from_millis(5),
                    sequence,
                };
                assert_eq!(Packed::new(ending.clone()).unpack(), ending);
            }
        }
    }
}
