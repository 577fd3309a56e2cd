//! How many deliveries a publisher may start. Pure: time is an argument.
//!
//! If no more requests are in flight than the target has confirmed within some span, each is answered within about that
//! span (Little's law). A span well below the request timeout keeps a slow target from queueing requests until they time
//! out, and lets the number grow for one that is only far away.
//!
//! A target may have room for only a few waiting requests, as a listen backlog has. Within that limit, the publisher therefore
//! sends twice what the target confirms in one unloaded round trip. That doubles until requests begin to queue.

use std::collections::VecDeque;
use std::time::Duration;

use super::policy::PublishPolicy;
use super::run::is_within;
use crate::limits::LEASED_ROWS_MAX;
use crate::types::{Doubt, Settlement, UnixMillis, Verdict};

/// Deliveries in flight at most before the target has confirmed any. As many stuck retries may be in flight besides, so that
/// rows that keep timing out do not take the places of the others.
const BASE: usize = 16;
/// So few deliveries in flight do not load the target, and measure the round trip.
const UNLOADED: usize = 2;
/// The shortest round trip that is assumed, so that jitter does not throttle a fast target.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(50);
/// After this many round trips, a delivery is taken to be stuck rather than queued.
const OVERDUE_ROUND_TRIPS: u32 = 4;
/// How long a try that the target was too busy for keeps its place at most.
const BUSY_FOR: Duration = Duration::from_secs(2);
/// Tries with rejected credentials in one second, if the target accepts no row in between.
const UNAUTHORIZED_MAX: usize = 256;

/// Whether a row of a player's run has been tried before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Try {
    First,
    Repeated,
}

/// A player's rows in flight.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    tried: Try,
    since: UnixMillis,
    is_unloaded: bool,
}

#[derive(Debug)]
pub(super) struct Pace {
    fixed: Option<usize>,
    /// A moving average of the unloaded runs that were confirmed.
    round_trip: Option<Duration>,
    confirmed: Recent,
    /// Retries that were confirmed. Without any, a retry that is refused again says nothing about the target's load.
    recovered: Recent,
    busy: Recent,
    /// The part of [`BUSY_FOR`] that the last refused try was spared. It varies, so that places become free one by one.
    spared: Duration,
    unauthorized: Recent,
}

/// The times of the events within a span.
#[derive(Debug)]
struct Recent(Duration, VecDeque<UnixMillis>);

impl Pace {
    pub(super) fn new(policy: &PublishPolicy) -> Self {
        let recent = |span| Recent(span, VecDeque::new());
        Self {
            fixed: policy.concurrency,
            round_trip: None,
            confirmed: recent(policy.request_timeout / 5 * 2),
            recovered: recent(BUSY_FOR),
            busy: recent(BUSY_FOR),
            spared: Duration::ZERO,
            unauthorized: recent(Duration::from_secs(1)),
        }
    }

    /// Describes a run that starts besides those in flight.
    pub(super) fn start(&self, tried: Try, in_flight: impl Iterator<Item = Run>, now: UnixMillis) -> Run {
        Run {
            tried,
            since: now,
            is_unloaded: in_flight.filter(self.is_queued(now)).take(UNLOADED).count() < UNLOADED,
        }
    }

    /// Whether retries are succeeding. A busy target is then limiting the rate, and not refusing particular rows.
    pub(super) fn is_recovering(&self, now: UnixMillis) -> bool {
        self.recovered.count(now) > 0
    }

    fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default().max(ROUND_TRIP_MIN)
    }

    /// Whether the target is presumably working on a run.
    fn is_queued(&self, now: UnixMillis) -> impl Fn(&Run) -> bool + use<> {
        let (overdue, is_recovering) = (self.round_trip() * OVERDUE_ROUND_TRIPS, self.is_recovering(now));
        move |run| is_within(Some(run.since), overdue, now) && (run.tried == Try::First || is_recovering)
    }

    /// Takes note of how a player's run ended. It counts once, because its rows were sent one at a time.
    pub(super) fn ended(&mut self, run: Run, settlement: &Settlement, now: UnixMillis) {
        let is_busy = matches!(settlement.verdict, Verdict::Again { doubt, .. } if doubt == Doubt::NotDone);
        if settlement.verdict == Verdict::Delivered {
            self.confirmed.push(now);
            self.unauthorized.1.clear();
            if run.is_unloaded {
                let took = Duration::from_millis(now.get().saturating_sub(run.since.get()));
                self.round_trip = Some((self.round_trip.unwrap_or(took) * 3 + took) / 4);
            }
            if run.tried == Try::Repeated {
                self.recovered.push(now);
            }
        } else if settlement.unauthorized {
            self.unauthorized.push(now);
        } else if is_busy && (run.tried == Try::First || self.is_recovering(now)) {
            self.spared = self.spared.checked_sub(BUSY_FOR / 16).unwrap_or(BUSY_FOR);
            self.busy.push(now.before(self.spared));
        }
    }

    /// How many runs may start besides those in flight.
    pub(super) fn room(&self, in_flight: impl Iterator<Item = Run>, now: UnixMillis) -> usize {
        let (queued, stuck): (Vec<_>, Vec<_>) = in_flight.partition(self.is_queued(now));
        let retries = stuck.iter().filter(|run| run.tried == Try::Repeated);
        let retries = retries.take(BASE).count();
        let limit = match (self.fixed, self.busy.count(now)) {
            _ if self.unauthorized.count(now) >= UNAUTHORIZED_MAX => 0,
            (Some(fixed), _) => fixed,
            (None, 0) => self.confirmed.count(now).max(BASE) + retries,
            (None, busy) => (BASE + retries).saturating_sub(busy),
        };
        let room = limit.saturating_sub(queued.len() + stuck.len());
        let useful = (2 * self.confirmed.latest(self.round_trip())).max(UNLOADED);
        match self.fixed {
            Some(_) => room,
            None => room.min(useful.saturating_sub(queued.len())),
        }
    }
}

impl Recent {
    fn push(&mut self, now: UnixMillis) {
        self.1.truncate(LEASED_ROWS_MAX);
        self.1.push_front(now);
    }

    /// The number of events in the `span` that ends with the latest one.
    fn latest(&self, span: Duration) -> usize {
        let is_recent = |at: &&UnixMillis| Some(&at.after(span)) > self.1.front();
        self.1.iter().take_while(is_recent).count()
    }

    fn count(&self, now: UnixMillis) -> usize {
        self.1
            .iter()
            .filter(|at| is_within(Some(**at), self.0, now))
            .count()
    }
}
