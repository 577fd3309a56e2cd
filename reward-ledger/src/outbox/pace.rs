//! How many deliveries a publisher may start. Pure: time is an argument.
//!
//! If no more requests are in flight than the target has confirmed within some span, each is answered within about that
//! span (Little's law). A span well below the request timeout keeps a slow target from queueing requests until they time
//! out, and lets the number grow for one that is only far away.

use std::collections::VecDeque;
use std::time::Duration;

use super::policy::PublishPolicy;
use super::run::is_within;
use crate::limits::LEASED_ROWS_MAX;
use crate::types::{Doubt, Settlement, UnixMillis, Verdict};

/// Deliveries in flight before the target has confirmed any. As many retries may be in flight besides, so that rows that
/// keep timing out do not take the places of the others.
const BASE: usize = 16;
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

#[derive(Debug)]
pub(super) struct Pace {
    fixed: Option<usize>,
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
            confirmed: recent(policy.request_timeout / 5 * 2),
            recovered: recent(BUSY_FOR),
            busy: recent(BUSY_FOR),
            spared: Duration::ZERO,
            unauthorized: recent(Duration::from_secs(1)),
        }
    }

    /// Takes note of how a player's run ended. It counts once, because its rows were sent one at a time.
    pub(super) fn ended(&mut self, tried: Try, settlement: &Settlement, now: UnixMillis) {
        let is_busy = matches!(settlement.verdict, Verdict::Again { doubt, .. } if doubt == Doubt::NotDone);
        if settlement.verdict == Verdict::Delivered {
            self.confirmed.push(now);
            self.unauthorized.1.clear();
            if tried == Try::Repeated {
                self.recovered.push(now);
            }
        } else if settlement.unauthorized {
            self.unauthorized.push(now);
        } else if is_busy && (tried == Try::First || self.recovered.count(now) > 0) {
            self.spared = self.spared.checked_sub(BUSY_FOR / 16).unwrap_or(BUSY_FOR);
            self.busy.push(now.before(self.spared));
        }
    }

    /// How many runs may start besides those in flight.
    pub(super) fn room(&self, in_flight: impl ExactSizeIterator<Item = Try>, now: UnixMillis) -> usize {
        let all = in_flight.len();
        let retries = in_flight
            .filter(|tried| *tried == Try::Repeated)
            .count()
            .min(BASE);
        let limit = match (self.fixed, self.busy.count(now)) {
            _ if self.unauthorized.count(now) >= UNAUTHORIZED_MAX => 0,
            (Some(fixed), _) => fixed,
            (None, 0) => self.confirmed.count(now).max(BASE) + retries,
            (None, busy) => (BASE + retries).saturating_sub(busy),
        };
        limit.saturating_sub(all)
    }
}

impl Recent {
    fn push(&mut self, now: UnixMillis) {
        self.1.truncate(LEASED_ROWS_MAX);
        self.1.push_front(now);
    }

    fn count(&self, now: UnixMillis) -> usize {
        self.1
            .iter()
            .filter(|at| is_within(Some(**at), self.0, now))
            .count()
    }
}
