//! What the client's recent calls predict about the next one. A wrong prediction changes only a call's cost.

use std::collections::VecDeque;
use std::time::Duration;

use lease_core::LeaseName;
use tokio::time::Instant;

use crate::transport::pending_releases::RELEASE_DELAY;

const CONTENDED_FOR: Duration = Duration::from_secs(1);
/// Forgetting a name costs its next call one round trip.
const CONTENDED_NAMES_MAX: usize = 64;
/// After a failed attempt on the shared connection, calls go straight to wait connections for this long.
const CAUTIOUS_FOR: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Traffic {
    busy_until: Option<Instant>,
    cautious_until: Option<Instant>,
    /// Each name with the time until which it counts as contended, the earliest first.
    contended: VecDeque<(LeaseName, Instant)>,
}

impl Traffic {
    pub(super) fn record_drop(&mut self, now: Instant) {
        self.busy_until = Some(now + RELEASE_DELAY);
    }

    pub(super) fn record_failure(&mut self, now: Instant) {
        self.cautious_until = Some(now + CAUTIOUS_FOR);
    }

    pub(super) fn record_contention(&mut self, name: &LeaseName, now: Instant) {
        self.contended.retain(|(other, _)| other != name);
        if self.contended.len() == CONTENDED_NAMES_MAX {
            self.contended.pop_front();
        }
        self.contended.push_back((name.clone(), now + CONTENDED_FOR));
    }

    /// Whether a call for `name` follows a dropped lease closely enough to carry its release, and is likely to be
    /// granted at once.
    pub(super) fn favors_shared_connection(&self, name: &LeaseName, now: Instant) -> bool {
        let lasts = |until: Option<Instant>| until.is_some_and(|until| now < until);
        lasts(self.busy_until) && !lasts(self.cautious_until) && !self.is_contended(name, now)
    }

    pub(super) fn is_contended(&self, name: &LeaseName, now: Instant) -> bool {
        let mut recent = self.contended.iter().rev().take_while(|(_, until)| now < *until);
        recent.any(|(other, _)| other == name)
    }
}
