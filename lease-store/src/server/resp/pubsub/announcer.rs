//! Tells subscribers what the log says: messages, and what becomes of leases.
//!
//! Owns: the feed of what was applied here. Asks: nobody. Asked by: nobody. Stops: when the server stops.
//!
//! Whoever applies entries never waits for it. If it falls behind, the feed says so, and everybody who listens is cut off.

use std::sync::Arc;

use lease_core::SharedBytes;
use tokio::sync::watch;

use super::topics::Pubsub;
use crate::api::service::loss_reason;
use crate::node::events::{Feed, LeaseEvent, LeaseEventKind, News};
use crate::runtime::{TimeSlice, Tokio};
use crate::server::resp::sentinel::is_reserved;

/// What stands before a lease's name in the name of its channel.
const LEASE_CHANNEL: &[u8] = b"lease:";

/// Messages after which subscribers get a turn to pass them on: a quarter of what may wait for one.
const TOLD_AT_ONCE: usize = 1_024;

/// The task that tells.
#[derive(Debug)]
pub(crate) struct Announcer {
    pub(in crate::server::resp) feed: Feed,
    pub(in crate::server::resp) pubsub: Arc<Pubsub>,
}

impl Announcer {
    /// Tells until `stop` is closed or set.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<()>) {
        loop {
            let news = tokio::select! {
                biased;
                // A change or a closed channel: the server stops.
                _ = stop.changed() => break,
                news = self.feed.next() => news,
            };
            match news {
                None => break,
                Some(Err(_)) => {
                    tracing::warn!("disconnecting subscribers: event delivery fell behind on this node");
                    self.pubsub.cut_all();
                }
                Some(Ok(batch)) => self.tell_all(&batch).await,
            }
        }
    }

    async fn tell_all(&self, batch: &[News]) {
        for some in batch.chunks(TOLD_AT_ONCE) {
            let mut slice = TimeSlice::<Tokio>::begin();
            for news in some {
                self.tell(news);
                slice.yield_if_over().await;
            }
            tokio::task::yield_now().await;
        }
    }

    fn tell(&self, news: &News) {
        match news {
            // Filtered here and not in the state machine, which must replay old logs unchanged.
            News::Said { channel, .. } if is_reserved(channel.as_slice()) => {}
            News::Said { channel, message } => self.pubsub.tell(channel, message),
            News::Lease(event) => self.pubsub.tell(&channel_of(event), &payload_of(event)),
        }
    }
}

fn channel_of(event: &LeaseEvent) -> SharedBytes {
    SharedBytes::from([LEASE_CHANNEL, event.key.name.as_bytes()].concat())
}

/// `granted TOKEN DATABASE` or `ended TOKEN DATABASE REASON`. The owner is left out: whoever knows it can release the key.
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
