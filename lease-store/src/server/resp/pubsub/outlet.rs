//! The bounded queue of messages for one subscriber. If it overflows, the subscriber is disconnected.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lease_core::SharedBytes;
use lease_core::wire::Reply;
use tokio::sync::{Notify, mpsc};

use super::topics::{Pubsub, TooMany, Topic};

/// The maximum number of queued messages for one connection: about a second's worth under load.
const WAITING_MAX: usize = 4_096;
/// The maximum total size of the queued messages for one connection, equal to Redis's soft limit.
const WAITING_BYTES_MAX: usize = 8 * 1_024 * 1_024;

/// One message to one subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server::resp) struct Message {
    /// The matching pattern, if the subscription is to a pattern.
    pub(super) pattern: Option<SharedBytes>,
    pub(super) channel: SharedBytes,
    pub(super) payload: SharedBytes,
}

impl Message {
    fn bytes(&self) -> usize {
        self.channel.len().saturating_add(self.payload.len())
    }

    pub(in crate::server::resp) fn to_reply(&self) -> Reply {
        let bulk = |bytes: &SharedBytes| Reply::bulk(bytes.as_slice());
        let (channel, payload) = (bulk(&self.channel), bulk(&self.payload));
        Reply::Push(match &self.pattern {
            None => vec![Reply::word("message"), channel, payload],
            Some(pattern) => vec![Reply::word("pmessage"), bulk(pattern), channel, payload],
        })
    }
}

/// The sending end of a subscriber's queue.
#[derive(Debug)]
pub(super) struct Outlet {
    mailbox: mpsc::Sender<Message>,
    bytes: AtomicUsize,
    cut: Notify,
}

impl Outlet {
    /// Queues a message, or disconnects the subscriber if its queue is full.
    pub(super) fn offer(&self, message: Message) {
        let size = message.bytes();
        let waiting = self.bytes.fetch_add(size, Ordering::Relaxed).saturating_add(size);
        if waiting > WAITING_BYTES_MAX || self.mailbox.try_send(message).is_err() {
            self.bytes.fetch_sub(size, Ordering::Relaxed);
            self.cut_off();
        }
    }

    /// Signals the connection to close, because it may have missed a message.
    pub(super) fn cut_off(&self) {
        self.cut.notify_one();
    }
}

/// A connection's subscriptions, and the receiving end of its queue. Dropping it unsubscribes from everything.
#[derive(Debug)]
pub(in crate::server::resp) struct Subscriber {
    id: u64,
    pubsub: Arc<Pubsub>,
    outlet: Arc<Outlet>,
    inbox: mpsc::Receiver<Message>,
    channels: BTreeSet<SharedBytes>,
    patterns: BTreeSet<SharedBytes>,
}

impl Subscriber {
    pub(super) fn new(id: u64, pubsub: Arc<Pubsub>) -> Self {
        let (mailbox, inbox) = mpsc::channel(WAITING_MAX);
        let outlet = Outlet {
            mailbox,
            bytes: AtomicUsize::new(0),
            cut: Notify::new(),
        };
        Self {
            id,
            pubsub,
            outlet: Arc::new(outlet),
            inbox,
            channels: BTreeSet::new(),
            patterns: BTreeSet::new(),
        }
    }

    /// Waits for the next message. Returns `None` if the subscriber must be disconnected.
    ///
    /// # Cancel safety
    /// Cancel safe: no message is lost.
    pub(in crate::server::resp) async fn next(&mut self) -> Option<Message> {
        tokio::select! {
            biased;
            () = self.outlet.cut.notified() => None,
            message = self.inbox.recv() => {
                let message = message?;
                self.taken(&message);
                Some(message)
            }
        }
    }

    /// Returns the next message, if one is already queued.
    pub(in crate::server::resp) fn waiting(&mut self) -> Option<Message> {
        let message = self.inbox.try_recv().ok()?;
        self.taken(&message);
        Some(message)
    }

    /// Waits until the subscriber must be disconnected.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(in crate::server::resp) async fn cut_off(&self) {
        self.outlet.cut.notified().await;
        // Restore the notification, so that the next check sees it too.
        self.outlet.cut.notify_one();
    }

    /// The number of subscribed channels and patterns.
    pub(in crate::server::resp) fn count(&self) -> usize {
        self.channels.len().saturating_add(self.patterns.len())
    }

    pub(super) fn names(&mut self, topic: Topic) -> Vec<SharedBytes> {
        self.set(topic).iter().cloned().collect()
    }

    pub(super) fn add(&mut self, topic: Topic, name: &SharedBytes) -> Result<(), TooMany> {
        if self.set(topic).contains(name) {
            return Ok(());
        }
        self.pubsub.add(topic, name, self.id, &self.outlet)?;
        self.set(topic).insert(name.clone());
        Ok(())
    }

    pub(super) fn remove(&mut self, topic: Topic, name: &SharedBytes) {
        if self.set(topic).remove(name) {
            self.pubsub.remove(topic, name, self.id);
        }
    }

    const fn set(&mut self, topic: Topic) -> &mut BTreeSet<SharedBytes> {
        match topic {
            Topic::Channel => &mut self.channels,
            Topic::Pattern => &mut self.patterns,
        }
    }

    fn taken(&self, message: &Message) {
        self.outlet.bytes.fetch_sub(message.bytes(), Ordering::Relaxed);
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for topic in [Topic::Channel, Topic::Pattern] {
            for name in self.names(topic) {
                self.remove(topic, &name);
            }
        }
    }
}
