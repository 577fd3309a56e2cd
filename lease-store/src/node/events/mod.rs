//! The recent lease events of this node, in a bounded ring that is filled as entries are applied.
//!
//! The history is for operators. It is not replicated, is lost at a restart, and may be incomplete. The same events go
//! to subscribers ([`feed`]) and embedded clients ([`watchers`]), and wake blocked callers ([`blocked`]).

mod blocked;
mod feed;
mod watchers;

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, EndReason, LeaseKey};
use lease_core::{FenceToken, OwnerId, SharedBytes, Timestamp};

use self::blocked::Blocked;
use self::feed::Source;
pub(crate) use self::feed::{Feed, Listened};
use self::watchers::Watchers;

/// The ring's capacity: a few minutes on a busy store, at about 120 bytes for each event.
const EVENTS_MAX: usize = 65_536;
/// The maximum total size of the names, owners and reasons in the ring. Typical names never reach it, but `SET` stores
/// its key as a name and its value as an owner, and each can be a megabyte.
const EVENTS_BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// A change to a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeaseEvent {
    /// The lease.
    pub key: LeaseKey,
    /// The current or former holder.
    pub owner: OwnerId,
    /// The token of the grant.
    pub token: FenceToken,
    /// The time of the event, in cluster time.
    pub at: Timestamp,
    /// The event type.
    pub kind: LeaseEventKind,
}

/// The type of a lease event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeaseEventKind {
    /// The lease was granted.
    Granted,
    /// The lease ended.
    Ended {
        /// The cause.
        reason: EndReason,
    },
}

impl LeaseEvent {
    /// The total size of the name, the owner and the reason for a forced release.
    fn bytes(&self) -> usize {
        let words = match &self.kind {
            LeaseEventKind::Ended {
                reason: EndReason::Forced { reason },
            } => reason.len(),
            LeaseEventKind::Granted | LeaseEventKind::Ended { .. } => 0,
        };
        let named = self
            .key
            .name
            .as_bytes()
            .len()
            .saturating_add(self.owner.as_bytes().len());
        named.saturating_add(words)
    }
}

/// An event of an applied entry, for subscribers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum News {
    /// A lease was granted or ended.
    Lease(LeaseEvent),
    /// A message was published on a channel.
    Published {
        channel: SharedBytes,
        message: SharedBytes,
    },
}

impl News {
    fn bytes(&self) -> usize {
        match self {
            Self::Lease(event) => event.bytes(),
            Self::Published { channel, message } => channel.len().saturating_add(message.len()),
        }
    }
}

/// Distributes the effects of applied entries to the ring, the feed, the watchers and the blocked callers.
#[derive(Debug, Default)]
pub(crate) struct Events {
    ring: Mutex<Ring>,
    source: Source,
    pub(crate) watchers: Watchers,
    pub(crate) blocked: Blocked,
}

#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<LeaseEvent>,
    bytes: usize,
}

impl Ring {
    /// Appends an event, and drops the oldest ones to stay within both limits.
    fn push(&mut self, event: LeaseEvent) {
        self.bytes = self.bytes.saturating_add(event.bytes());
        while (self.events.len() >= EVENTS_MAX || self.bytes > EVENTS_BYTES_MAX)
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(oldest.bytes());
        }
        // Pushing first would double the capacity.
        self.events.push_back(event);
    }
}

impl Events {
    /// Records the effects of an entry. It waits only for readers that are copying from the ring.
    pub(crate) fn record(&self, effects: &[Effect]) {
        let mut ring = self.lock();
        effects
            .iter()
            .filter_map(event)
            .for_each(|event| ring.push(event));
        drop(ring);
        self.source.send(effects);
        self.watchers.send(effects);
        self.blocked.wake(effects);
    }

    /// Records that a snapshot replaced entries, whose events this node will never see.
    pub(crate) fn skip(&self) {
        self.source.lose();
        self.watchers.disconnect_all();
        self.blocked.wake_all();
    }

    /// Creates a feed of future events, and closes the previous one.
    pub(crate) fn feed(&self) -> (Feed, Listened) {
        self.source.feed()
    }

    /// The events of one lease, newest first, at most `count`.
    pub(crate) fn of(&self, key: &LeaseKey, count: usize) -> Vec<LeaseEvent> {
        self.lock()
            .events
            .iter()
            .rev()
            .filter(|event| event.key == *key)
            .take(count)
            .cloned()
            .collect()
    }

    /// Ignores poisoning, because no update under this lock can panic halfway.
    fn lock(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn event(effect: &Effect) -> Option<LeaseEvent> {
    match effect {
        Effect::Woken { .. } | Effect::Published { .. } => None,
        Effect::Granted {
            key,
            owner,
            token,
            at,
        } => Some(LeaseEvent {
            key: key.clone(),
            owner: owner.clone(),
            token: *token,
            at: *at,
            kind: LeaseEventKind::Granted,
        }),
        Effect::Ended {
            key,
            owner,
            token,
            at,
            reason,
        } => Some(LeaseEvent {
            key: key.clone(),
            owner: owner.clone(),
            token: *token,
            at: *at,
            kind: LeaseEventKind::Ended {
                reason: reason.clone(),
            },
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lease_core::{Database, LeaseName};

    fn granted(name: &str, token: u64) -> Effect {
        Effect::Granted {
            key: LeaseKey::new(Database::ZERO, LeaseName::new(name).unwrap()),
            owner: OwnerId::new("a").unwrap(),
            token: FenceToken::new(token).unwrap(),
            at: Timestamp::from_millis(token),
        }
    }

    #[test]
    fn the_newest_come_first_and_the_oldest_are_forgotten() {
        let events = Events::default();
        let effects: Vec<Effect> = (1..=EVENTS_MAX as u64 + 10)
            .map(|token| granted("a", token))
            .collect();
        events.record(&effects);
        events.record(&[granted("b", 9_000_000)]);
        let key = LeaseKey::new(Database::ZERO, LeaseName::new("a").unwrap());
        let of_a = events.of(&key, usize::MAX);
        assert_eq!(of_a.len(), EVENTS_MAX - 1);
        assert_eq!(of_a[0].token.get(), EVENTS_MAX as u64 + 10);
        assert_eq!(of_a.last().unwrap().token.get(), 12);
        assert_eq!(events.of(&key, 2).len(), 2);
    }

    #[test]
    fn large_values_do_not_fill_the_memory() {
        const VALUE_BYTES: usize = 1_024 * 1_024;
        let events = Events::default();
        let key = LeaseKey::new(Database::ZERO, LeaseName::new("a").unwrap());
        // The events share one value, but the ring counts its size for each of them.
        let owner = OwnerId::redis_value(vec![b'v'; VALUE_BYTES]).unwrap();
        let grants: Vec<Effect> = (1..=200)
            .map(|token| Effect::Granted {
                key: key.clone(),
                owner: owner.clone(),
                token: FenceToken::new(token).unwrap(),
                at: Timestamp::from_millis(token),
            })
            .collect();
        events.record(&grants);
        let kept = events.of(&key, usize::MAX);
        assert_eq!(kept.len(), EVENTS_BYTES_MAX / (VALUE_BYTES + 1));
        assert_eq!(kept[0].token.get(), 200, "the newest stay");
    }
}
