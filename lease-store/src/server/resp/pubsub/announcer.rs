//! Delivers published messages and lease events from applied entries to this node's subscribers.
//!
//! The applier never waits for this task. If the task falls behind, its feed reports a gap, and it disconnects every
//! subscriber. It ends when the server stops.

use std::sync::Arc;

use lease_core::machine::EndReason;
use lease_core::{LeaseName, SharedBytes};
use tokio::sync::watch;

use super::redisson::wake_waiters;
use super::topics::Pubsub;
use crate::api::service::loss_reason;
use crate::node::events::{Feed, LeaseEvent, LeaseEventKind, News};
use crate::runtime::{TimeSlice, Tokio};
use crate::server::resp::sentinel::is_reserved;

/// The prefix of the channel that carries a lease's events.
const LEASE_CHANNEL: &[u8] = b"lease:";

/// The task yields after this many messages, so that connections can write them. It is a quarter of a subscriber's
/// queue.
const MESSAGES_PER_YIELD: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Announcer {
    pub(in crate::server::resp) feed: Feed,
    pub(in crate::server::resp) pubsub: Arc<Pubsub>,
}

impl Announcer {
    /// Delivers events until `stop` is set or closed.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<()>) {
        loop {
            let news = tokio::select! {
                biased;
                _ = stop.changed() => break,
                news = self.feed.next() => news,
            };
            match news {
                None => break,
                Some(Err(_)) => {
                    tracing::warn!("disconnecting subscribers: event delivery fell behind on this node");
                    self.pubsub.cut_all();
                }
                Some(Ok(batch)) => self.announce_all(&batch).await,
            }
        }
    }

    async fn announce_all(&self, batch: &[News]) {
        for some in batch.chunks(MESSAGES_PER_YIELD) {
            let mut slice = TimeSlice::<Tokio>::begin();
            for news in some {
                self.announce(news);
                slice.yield_if_over().await;
            }
            // A force has an event for each holder.
            let mut forced = Vec::from_iter(some.iter().filter_map(forced_name));
            forced.dedup();
            for name in forced {
                wake_waiters(&self.pubsub, name);
                slice.yield_if_over().await;
            }
            tokio::task::yield_now().await;
        }
    }

    fn announce(&self, news: &News) {
        match news {
            // Filtered here and not in the state machine, which must replay old logs unchanged.
            News::Published { channel, .. } if is_reserved(channel.as_slice()) => {}
            News::Published { channel, message } => self.pubsub.publish(channel, message),
            News::Lease(event) => self.pubsub.publish(&channel_of(event), &payload_of(event)),
        }
    }
}

const fn forced_name(news: &News) -> Option<&LeaseName> {
    match news {
        News::Lease(LeaseEvent {
            key,
            kind: LeaseEventKind::Ended {
                reason: EndReason::Forced { .. },
            },
            ..
        }) => Some(&key.name),
        News::Lease(_) | News::Published { .. } => None,
    }
}

fn channel_of(event: &LeaseEvent) -> SharedBytes {
    SharedBytes::from([LEASE_CHANNEL, event.key.name.as_bytes()].concat())
}

/// `granted TOKEN DATABASE` or `ended TOKEN DATABASE REASON`. The owner is omitted, because a client that knows it can
/// release the key.
fn payload_of(event: &LeaseEvent) -> SharedBytes {
    let (token, database) = (event.token, event.key.database);
    match &event.kind {
        LeaseEventKind::Granted => SharedBytes::from(format!("granted {token} {database}").as_str()),
        LeaseEventKind::Ended { reason } => {
            let mut text = format!("ended {token} {database} ").into_bytes();
            text.extend_from_slice(&loss_reason(reason.clone()).to_bytes());
            SharedBytes::from(text)
        }
    }
}
