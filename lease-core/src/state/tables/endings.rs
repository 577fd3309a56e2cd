//! Why each recent grant ended, for a holder that renews or releases too late.
//!
//! Safety does not depend on it. When it is full it evicts the oldest, whose reason is then `unknown`.

use std::collections::VecDeque;

use super::index::Index;
use super::slab::{Slab, SlabView, Slot, pop_oldest};
use crate::format::EndReason;
use crate::format::snapshot::Ending;
use crate::types::{Database, FenceToken, LeaseKey, LeaseName, Timestamp};

/// An [`Ending`] as it is kept in memory.
#[derive(Debug, Clone)]
pub(crate) enum Packed {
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

    pub(crate) fn unpack(self) -> Ending {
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

/// The ended grants, oldest first.
#[derive(Debug, Clone)]
pub(crate) struct Endings {
    endings: Slab<Packed>,
    by_token: Index,
    order: VecDeque<Slot>,
    last_sequence: u64,
    bytes: usize,
}

impl Ending {
    /// Bytes of the name and of the operator's reason.
    pub(crate) fn bytes(&self) -> usize {
        let name = self.key.name.as_bytes().len();
        if let EndReason::Forced { reason } = &self.reason {
            return name.saturating_add(reason.len());
        }
        name
    }
}

impl Endings {
    pub(crate) fn new(secret: u64) -> Self {
        Self {
            endings: Slab::new(),
            by_token: Index::new(secret),
            order: VecDeque::new(),
            last_sequence: 0,
            bytes: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.endings.len()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn reason(&self, key: &LeaseKey, token: FenceToken) -> Option<EndReason> {
        let get = |slot| self.endings.get(slot).cloned().map(Packed::unpack);
        let is_match = |slot| get(slot).is_some_and(|ending| ending.token == token && ending.key == *key);
        Some(get(self.by_token.find(self.by_token.hash(token), is_match)?)?.reason)
    }

    /// The time of the ending at `position`, counted from the oldest.
    pub(crate) fn ended_at(&self, position: usize) -> Option<Timestamp> {
        self.endings.get(*self.order.get(position)?).map(Packed::at)
    }

    pub(crate) fn record(&mut self, key: LeaseKey, token: FenceToken, reason: EndReason, at: Timestamp) {
        let sequence = self.last_sequence.saturating_add(1);
        self.restore(Ending {
            key,
            token,
            reason,
            at,
            sequence,
        });
    }

    /// Appends an ending. A snapshot supplies them in order.
    pub(crate) fn restore(&mut self, ending: Ending) {
        self.last_sequence = self.last_sequence.max(ending.sequence);
        self.bytes = self.bytes.saturating_add(ending.bytes());
        let hash = self.by_token.hash(ending.token);
        let slot = self.endings.insert(Packed::new(ending));
        self.by_token.insert(hash, slot);
        self.order.push_back(slot);
    }

    /// Removes at most `most` endings before `horizon`.
    pub(crate) fn prune(&mut self, horizon: Timestamp, most: usize) {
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

    /// Removes at most `most` of the oldest endings above `keep` endings or `keep_bytes` bytes.
    pub(crate) fn prune_to(&mut self, keep: usize, keep_bytes: usize, most: usize) {
        for _ in 0..most {
            if self.endings.len() <= keep && self.bytes <= keep_bytes {
                return;
            }
            self.forget_oldest();
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Ending> {
        self.endings.iter().map(|(_, ending)| ending.clone().unpack())
    }

    pub(crate) const fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    pub(crate) fn restore_last_sequence(&mut self, sequence: u64) {
        self.last_sequence = self.last_sequence.max(sequence);
    }

    pub(crate) fn index_lens(&self) -> (usize, usize) {
        (self.by_token.len(), self.order.len())
    }

    pub(crate) fn view(&self) -> SlabView<Packed> {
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
