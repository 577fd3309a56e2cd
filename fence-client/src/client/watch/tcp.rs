//! Receives lease events over a dedicated connection.

use std::io;
use std::time::Duration;

use lease_core::wire::{ErrorReply, ErrorWord, HistoryEvent, LeaderReply, LossReason as EndReason, Reply};
use lease_core::{Database, Fence, FenceToken, LeaseName, SharedBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use super::{LeaseEvent, Names};
use crate::runtime::clock::timer_now;
use crate::transport::error::CallError;
use crate::transport::tcp::failover::Choice;
use crate::transport::tcp::link::{Dialer, Greeted};

/// What stands before a lease's name in the name of its channel.
const CHANNEL_PREFIX: &[u8] = b"lease:";
/// A node that is paused or partitioned keeps its connections open, so an idle connection is probed.
const PROBE_AFTER: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE: &[u8] = b"*1\r\n$12\r\nLEASE.LEADER\r\n";
/// Consecutive probes without a leader after which a node is abandoned. An ordinary election takes less time.
const LEADERLESS_MAX: u8 = 3;
const NO_LEADER: &str = "the node has no contact with a leader";

#[derive(Debug)]
pub(super) struct TcpWatch {
    dialer: Dialer,
    listening: Option<(Subscription, Choice)>,
    /// Set once a node was abandoned for having no leader. Reconnecting to such a node would only repeat the error.
    needs_leader: bool,
}

#[derive(Debug)]
struct Subscription {
    greeted: Greeted,
    /// When to send a probe, or to give up on the one in flight. Stored here so that it survives cancellation.
    deadline: Instant,
    probing: bool,
    leaderless: u8,
    /// The result of the first probe, or an event that overtook it. A failure is a gap, so the caller must see it too.
    pending: Option<io::Result<Reply>>,
}

impl TcpWatch {
    pub(super) fn new(mut dialer: Dialer, names: &Names) -> Self {
        dialer.handshake.subscription = Some(subscription(names));
        Self {
            dialer,
            listening: None,
            needs_leader: false,
        }
    }

    pub(super) async fn begin(&mut self) -> Result<(), CallError> {
        self.listening = None;
        self.listening = Some(self.subscribe().await?);
        Ok(())
    }

    async fn subscribe(&self) -> Result<(Subscription, Choice), CallError> {
        // DNS may be down by the time another server is needed.
        self.dialer
            .resolvers
            .iter()
            .for_each(|(resolver, _)| resolver.refresh());
        let failover = &self.dialer.failover;
        let mut result = Err(CallError::Stopped);
        for _ in 0..failover.len() {
            let (greeted, choice) = self.dialer.greet().await?;
            let endpoint = failover
                .endpoint(choice.index)
                .map(ToString::to_string)
                .unwrap_or_default();
            result = match Subscription::open(greeted).await {
                subscription if subscription.leaderless == 0 => return Ok((subscription, choice)),
                subscription if !self.needs_leader => Ok((subscription, choice)),
                _ => Err(CallError::Greeting {
                    endpoint,
                    reply: ErrorReply::new(ErrorWord::ClusterDown, NO_LEADER),
                }),
            };
            failover.leave(choice);
        }
        result
    }

    pub(super) async fn next(&mut self) -> io::Result<LeaseEvent> {
        let database = self.dialer.handshake.database.unwrap_or(Database::ZERO);
        let listening = self.listening.as_mut();
        let (subscription, choice) = listening.ok_or(io::ErrorKind::NotConnected)?;
        loop {
            match subscription.next().await {
                Ok(reply) => {
                    if let Some(event) = read_event(&reply, database) {
                        return Ok(event);
                    }
                }
                Err(error) => {
                    self.needs_leader |= subscription.leaderless > 0;
                    self.dialer.failover.leave(*choice);
                    self.listening = None;
                    return Err(error);
                }
            }
        }
    }
}

/// The command that subscribes to the channels of these leases, and its argument.
fn subscription(names: &Names) -> (&'static str, SharedBytes) {
    let start = match names {
        Names::One(name) => return ("SUBSCRIBE", [CHANNEL_PREFIX, name].concat().into()),
        Names::Prefix(start) => start,
    };
    let mut pattern = CHANNEL_PREFIX.to_vec();
    for byte in start {
        if matches!(byte, b'*' | b'?' | b'[' | b'\\') {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    ("PSUBSCRIBE", SharedBytes::from(pattern))
}

impl Subscription {
    /// Probes the node at once.
    async fn open(greeted: Greeted) -> Self {
        let mut subscription = Self {
            greeted,
            deadline: timer_now(),
            probing: false,
            leaderless: 0,
            pending: None,
        };
        subscription.pending = Some(subscription.next().await);
        subscription
    }

    /// Returns the next message or probe reply.
    async fn next(&mut self) -> io::Result<Reply> {
        if let Some(reply) = self.pending.take() {
            return reply;
        }
        let reply = loop {
            match self.greeted.decoder.next_reply() {
                Ok(None) => self.read().await?,
                // The server is about to close the connection. One that does not know the probe is merely alive.
                Ok(Some(Reply::Error(reply))) if !reply.as_bytes().starts_with(b"ERR unknown command") => {
                    return Err(io::Error::other(reply));
                }
                Ok(Some(reply)) => break reply,
                Err(garbled) => return Err(io::Error::new(io::ErrorKind::InvalidData, garbled)),
            }
        };
        (self.deadline, self.probing) = (timer_now() + PROBE_AFTER, false);
        let leaderless = matches!(reply, Reply::Array(_))
            && LeaderReply::from_reply(reply.clone()).is_ok_and(|reply| reply.leader.is_none());
        self.leaderless = if leaderless {
            self.leaderless.saturating_add(1)
        } else {
            0
        };
        if self.leaderless >= LEADERLESS_MAX {
            return Err(io::Error::other(NO_LEADER));
        }
        Ok(reply)
    }

    /// Reads more bytes, or sends a probe if none arrive in time.
    async fn read(&mut self) -> io::Result<()> {
        let Greeted { stream, decoder, .. } = &mut self.greeted;
        let read = timeout_at(self.deadline, stream.read_buf(&mut decoder.space())).await;
        match read {
            Ok(Ok(0)) => Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(read) => read.map(drop),
            Err(_) if self.probing => Err(io::ErrorKind::TimedOut.into()),
            Err(_) => {
                (self.deadline, self.probing) = (timer_now() + PROBE_TIMEOUT, true);
                stream.write_all(PROBE).await?;
                stream.flush().await
            }
        }
    }
}

/// The event in a message, which ends with the channel and the text; `None` for anything else, and for
/// leases of other databases.
fn read_event(reply: &Reply, database: Database) -> Option<LeaseEvent> {
    let Reply::Push(parts) = reply else {
        return None;
    };
    let [.., Reply::Bulk(channel), Reply::Bulk(text)] = parts.as_slice() else {
        return None;
    };
    let name = LeaseName::redis_key(channel.strip_prefix(CHANNEL_PREFIX)?).ok()?;
    let number = |word: &[u8]| std::str::from_utf8(word).ok()?.parse::<u64>().ok();
    // The reason may hold spaces.
    let mut words = text.splitn(4, |byte| *byte == b' ');
    let event = HistoryEvent::parse(words.next()?);
    let token = FenceToken::new(number(words.next()?)?).ok()?;
    let is_ours = number(words.next()?)? == u64::from(database);
    is_ours.then(|| LeaseEvent {
        fence: Fence::new(name, token),
        event,
        reason: words.next().map(EndReason::parse),
    })
}

#[cfg(test)]
mod tests {
    use lease_core::redis::matches;

    use super::*;

    fn event_in(parts: &[&str]) -> Option<LeaseEvent> {
        let parts = parts.iter().map(Reply::bulk).collect();
        read_event(&Reply::Push(parts), Database::ZERO)
    }

    #[test]
    fn events_are_read_from_messages_by_name_and_by_pattern() {
        let fence = Fence::new(LeaseName::new("a:b").unwrap(), FenceToken::new(7).unwrap());
        let granted = event_in(&["message", "lease:a:b", "granted 7 0"]).unwrap();
        assert_eq!((granted.event, &granted.fence), (HistoryEvent::Granted, &fence));
        assert_eq!(granted.reason, None);
        let ended = event_in(&["pmessage", "lease:*", "lease:a:b", "ended 7 0 forced:a b"]).unwrap();
        assert_eq!((ended.event, ended.fence), (HistoryEvent::Ended, fence));
        assert_eq!(ended.reason.unwrap().to_string(), "forced: a b");
    }

    #[test]
    fn whatever_else_is_said_is_no_event() {
        assert_eq!(event_in(&["message", "lease:a", "granted 7 1"]), None);
        assert_eq!(event_in(&["message", "lease:a", "granted"]), None);
        assert_eq!(event_in(&["message", "news", "granted 7 0"]), None);
        assert_eq!(event_in(&["pong", ""]), None);
        assert_eq!(read_event(&Reply::OK, Database::ZERO), None);
    }

    #[test]
    fn a_prefix_means_itself_and_a_name_only_one_channel() {
        let one = ("SUBSCRIBE", SharedBytes::from("lease:a?"));
        assert_eq!(subscription(&Names::parse(b"a?")), one);
        let (command, pattern) = subscription(&Names::parse(br"a[*]?\*"));
        assert_eq!(command, "PSUBSCRIBE");
        assert!(matches(pattern.as_slice(), br"lease:a[*]?\ and so on"));
        assert!(!matches(pattern.as_slice(), br"lease:a*b\"));
        assert_eq!(subscription(&Names::parse(b"*")).1, SharedBytes::from("lease:*"));
    }
}
