//! The rule that refuses a write which has waited through a pause or a partition.
//!
//! Its client may have timed out and continued on another node, so applying it could undo that client's later writes.
//! A node is *stalled* while it does not run, or cannot reach a leader that has a quorum. A write may wait through a
//! stall for a fixed time. Waiting behind other requests does not count, because it happens on healthy nodes too.
//!
//! [`Stalls`] is the pure record, [`Detector`] keeps it current, and the proposer applies it to every batch.

mod detector;
#[cfg(test)]
mod tests;

use std::time::Duration;

use tokio::sync::watch;

pub(crate) use self::detector::Detector;
use crate::node::clock::ClusterClock;
use crate::node::forward::LeaderTime;
use crate::runtime::Instant;

/// `None` on a node without peers, whose clients have nowhere else to retry. Receivers are notified only of a new leader.
pub(crate) type SharedStalls<I> = watch::Sender<Option<Stalls<I>>>;

/// What a node knows about its stalls and its leader's clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stalls<I> {
    /// How long a write may wait through a stall.
    limit: Duration,
    /// The last two ticks of a timer, oldest first.
    ticks: [I; 2],
    /// When the latest successful round trip to the leader, or from the leader to a quorum, began.
    contact_at: I,
    /// Writes received before this time have exceeded the limit.
    cutoff: I,
    leader: Option<u64>,
    /// The leader's term and clock. A leader of an older release reports neither.
    clock: Option<(u64, ClusterClock<I>)>,
}

/// A successful round trip.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Contact<I> {
    pub(crate) leader: u64,
    pub(crate) began: I,
    /// Read between `began` and the end of the round trip.
    pub(crate) time: Option<LeaderTime>,
}

impl<I: Instant> Stalls<I> {
    pub(crate) fn new(limit: Duration, now: I) -> Self {
        Self {
            limit,
            ticks: [now; 2],
            contact_at: now,
            cutoff: now - limit,
            leader: None,
            clock: None,
        }
    }

    /// The earliest arrival of input that a waiting reader sees now.
    ///
    /// After a pause, the timer can fire before the sockets are polled, so only its second tick proves that they were.
    pub(crate) const fn earliest_arrival(&self) -> I {
        self.ticks[0]
    }

    /// The time until which a write may be sent to the leader or proposed. It advances while the node is not stalled.
    pub(crate) fn deadline(&self, received_at: I) -> I {
        match received_at < self.cutoff {
            true => received_at,
            false => received_at.max(self.contact_at) + self.limit,
        }
    }

    /// Whether a stall has lasted for the limit and is not over.
    pub(crate) fn is_stalled(&self, now: I) -> bool {
        now >= self.contact_at + self.limit
    }

    /// The time at which a write with this deadline counts as received.
    pub(crate) fn received_at(&self, deadline: I) -> I {
        deadline - self.limit
    }

    /// Whether `leader` was the last to answer, so that deadlines can be given on its clock.
    pub(crate) fn knows(&self, leader: u64) -> bool {
        self.leader == Some(leader)
    }

    /// Converts a local time to the leader's clock, to within one round trip.
    pub(crate) fn leader_time(&self, at: I) -> Option<LeaderTime> {
        let (term, clock) = self.clock?;
        let time = clock.at(at);
        Some(LeaderTime { term, time })
    }

    const fn tick(&mut self, now: I) {
        self.ticks = [self.ticks[1], now];
    }

    /// Records a round trip that ended at `now`. Returns the length of the stall that it ends, if that exceeded the limit.
    fn note_contact(&mut self, contact: Contact<I>, now: I) -> Option<Duration> {
        let stalled = now.saturating_duration_since(self.contact_at);
        self.contact_at = self.contact_at.max(contact.began);
        if stalled > self.limit {
            self.cutoff = self.cutoff.max(now - self.limit);
        }
        self.clock = contact.time.map(|reported| {
            let estimate = self.leader_time(now).unwrap_or(reported);
            let round_trip = ClusterClock::new(reported.time, contact.began);
            // The local clock stops while the host is suspended, and then only the leader's shows the stall.
            if Duration::from_millis(reported.time.millis_since(estimate.time)) > self.limit {
                self.cutoff = now;
            }
            // A delayed reply must not set the estimate back, or it would shorten the deadlines of new writes.
            let time = match estimate.term == reported.term {
                true => estimate.time.clamp(reported.time, round_trip.at(now)),
                false => reported.time,
            };
            (reported.term, ClusterClock::new(time, now))
        });
        let is_first = self.leader.replace(contact.leader).is_none();
        (!is_first && stalled > self.limit && !self.is_stalled(now)).then_some(stalled)
    }

    /// Records the end of a batch. One that took twice the limit was a stall, such as a hung disk or a lost message.
    pub(crate) fn note_batch(&mut self, sent_at: I, now: I) {
        if now > sent_at + self.limit.saturating_mul(2) {
            self.cutoff = self.cutoff.max(now - self.limit);
        }
    }
}
