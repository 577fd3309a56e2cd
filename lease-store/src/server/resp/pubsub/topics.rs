//! The table of this node's subscriptions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::SharedBytes;
use lease_core::redis::{matches, searched_bytes};

use super::outlet::{Message, Outlet};
use crate::node::events::Listened;
use crate::server::resp::sentinel::{is_reserved, matches_only_reserved};

/// The maximum number of subscriptions of all connections. Each takes about 200 bytes.
const SUBSCRIPTIONS_MAX: usize = 200_000;
/// The maximum total size of the subscribed names. One name can be a megabyte.
const NAMES_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// The maximum number of distinct patterns. Every message is matched against all of them.
const PATTERNS_MAX: usize = 1_024;
/// The maximum total size of the parts of all patterns after their first `*`. Each of those bytes may be compared with
/// each byte of a channel name, which costs a few milliseconds per message at worst.
const SEARCHED_BYTES_MAX: usize = 2_048;

/// The kind of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server::resp) enum Topic {
    /// One channel.
    Channel,
    /// Every channel that matches a pattern.
    Pattern,
}

impl Topic {
    /// Sentinel events do not come from the log, so their subscribers add no cost to applying it.
    fn needs_feed(self, name: &SharedBytes) -> bool {
        !match self {
            Self::Channel => is_reserved(name.as_slice()),
            Self::Pattern => matches_only_reserved(name.as_slice()),
        }
    }
}

/// A subscription would exceed a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TooMany;

type Listeners = BTreeMap<SharedBytes, BTreeMap<u64, Arc<Outlet>>>;

/// The subscriptions of one listener's connections.
#[derive(Debug)]
pub(in crate::server::resp) struct Pubsub {
    topics: Mutex<Topics>,
    /// `None` on the Sentinel listener, which delivers nothing from the log.
    listened: Option<Listened>,
}

#[derive(Debug, Default)]
struct Topics {
    channels: Listeners,
    patterns: Listeners,
    subscriptions: usize,
    /// The number of subscriptions that need the feed.
    fed: usize,
    bytes: usize,
    searched: usize,
}

impl Topics {
    const fn of(&mut self, topic: Topic) -> &mut Listeners {
        match topic {
            Topic::Channel => &mut self.channels,
            Topic::Pattern => &mut self.patterns,
        }
    }

    fn admits(&self, topic: Topic, name: &SharedBytes) -> bool {
        let is_new = !self.patterns.contains_key(name);
        let searched = self.searched.saturating_add(searched_bytes(name.as_slice()));
        let pattern_fits = topic == Topic::Channel
            || !is_new
            || (self.patterns.len() < PATTERNS_MAX && searched <= SEARCHED_BYTES_MAX);
        pattern_fits
            && self.subscriptions < SUBSCRIPTIONS_MAX
            && self.bytes.saturating_add(name.len()) <= NAMES_BYTES_MAX
    }
}

impl Pubsub {
    pub(in crate::server::resp) fn new(listened: Option<Listened>) -> Self {
        Self {
            topics: Mutex::new(Topics::default()),
            listened,
        }
    }

    pub(super) fn add(
        &self,
        topic: Topic,
        name: &SharedBytes,
        id: u64,
        outlet: &Arc<Outlet>,
    ) -> Result<(), TooMany> {
        let mut topics = self.lock();
        if !topics.admits(topic, name) {
            return Err(TooMany);
        }
        topics.subscriptions = topics.subscriptions.saturating_add(1);
        topics.bytes = topics.bytes.saturating_add(name.len());
        if topic == Topic::Pattern && !topics.patterns.contains_key(name) {
            topics.searched = topics.searched.saturating_add(searched_bytes(name.as_slice()));
        }
        let listeners = topics.of(topic).entry(name.clone()).or_default();
        listeners.insert(id, Arc::clone(outlet));
        if let Some(listened) = self.listened.as_ref().filter(|_| topic.needs_feed(name)) {
            topics.fed = topics.fed.saturating_add(1);
            listened.begin();
        }
        Ok(())
    }

    pub(super) fn remove(&self, topic: Topic, name: &SharedBytes, id: u64) {
        let mut topics = self.lock();
        topics.subscriptions = topics.subscriptions.saturating_sub(1);
        topics.bytes = topics.bytes.saturating_sub(name.len());
        let all = topics.of(topic);
        if let Some(listeners) = all.get_mut(name) {
            listeners.remove(&id);
            if listeners.is_empty() {
                all.remove(name);
            }
        }
        if topic == Topic::Pattern && !topics.patterns.contains_key(name) {
            topics.searched = topics.searched.saturating_sub(searched_bytes(name.as_slice()));
        }
        if let Some(listened) = self.listened.as_ref().filter(|_| topic.needs_feed(name)) {
            topics.fed = topics.fed.saturating_sub(1);
            if topics.fed == 0 {
                listened.end();
            }
        }
    }

    /// Queues a message for every matching subscription, without waiting.
    pub(in crate::server::resp) fn publish(&self, channel: &SharedBytes, payload: &SharedBytes) {
        let topics = self.lock();
        let message = |pattern: Option<&SharedBytes>| Message {
            pattern: pattern.cloned(),
            channel: channel.clone(),
            payload: payload.clone(),
        };
        for outlet in topics
            .channels
            .get(channel)
            .into_iter()
            .flat_map(BTreeMap::values)
        {
            outlet.offer(message(None));
        }
        for (pattern, outlets) in &topics.patterns {
            if matches(pattern.as_slice(), channel.as_slice()) {
                for outlet in outlets.values() {
                    outlet.offer(message(Some(pattern)));
                }
            }
        }
    }

    /// Disconnects every subscriber, because messages were lost.
    pub(super) fn cut_all(&self) {
        let topics = self.lock();
        let all = topics.channels.values().chain(topics.patterns.values());
        for outlet in all.flat_map(BTreeMap::values) {
            outlet.cut_off();
        }
    }

    /// The number of subscriptions on this node that match `channel`. A connection counts once for each.
    pub(in crate::server::resp) fn receivers(&self, channel: &[u8]) -> u64 {
        let topics = self.lock();
        let exact = topics
            .channels
            .get(&SharedBytes::from(channel))
            .map_or(0, BTreeMap::len);
        let fitting = topics.patterns.iter();
        let fitting = fitting.filter(|(pattern, _)| matches(pattern.as_slice(), channel));
        fitting.fold(exact as u64, |sum, (_, outlets)| {
            sum.saturating_add(outlets.len() as u64)
        })
    }

    /// The channels that match `pattern` and have a subscriber by name.
    pub(super) fn channels(&self, pattern: &[u8]) -> Vec<SharedBytes> {
        let topics = self.lock();
        let fitting = topics
            .channels
            .keys()
            .filter(|name| matches(pattern, name.as_slice()));
        fitting.cloned().collect()
    }

    /// The channels that have a subscriber by name, and are `parent` or start with `parent` and a colon.
    pub(super) fn channels_from(&self, parent: &[u8]) -> Vec<SharedBytes> {
        let topics = self.lock();
        let own = topics.channels.get_key_value(&SharedBytes::from(parent));
        let prefix = SharedBytes::from([parent, b":"].concat());
        let below = topics.channels.range(&prefix..);
        let below = below.take_while(|(name, _)| name.as_slice().starts_with(prefix.as_slice()));
        let channels = own.into_iter().chain(below);
        channels.map(|(name, _)| name.clone()).collect()
    }

    /// The number of connections that subscribe to `channel` by name.
    pub(super) fn listeners(&self, channel: &[u8]) -> usize {
        let channel = SharedBytes::from(channel);
        self.lock().channels.get(&channel).map_or(0, BTreeMap::len)
    }

    /// The number of distinct subscribed patterns.
    pub(super) fn patterns(&self) -> usize {
        self.lock().patterns.len()
    }

    /// Ignores poisoning, because no update under this lock can panic halfway.
    fn lock(&self) -> MutexGuard<'_, Topics> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
