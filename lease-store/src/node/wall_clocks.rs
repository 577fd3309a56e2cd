//! The wall clocks of the voters, from which a new leader takes its [token floor](crate::config::token_floor).
//!
//! Pongs report them, so an election needs no extra round trip and still has the clock of a leader that has just died.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::raft::node::NodeStatus;
use crate::runtime::{Rt, unix_time};

/// Longer than an election. An older report may come from a clock that has been corrected since.
const REPORT_AGE_MAX: Duration = Duration::from_secs(3);
/// Two clocks confirm each other if they differ by less than this.
const TOLERANCE: Duration = Duration::from_millis(500);

/// The latest report of each peer.
pub(crate) struct WallClocks<R: Rt>(Mutex<BTreeMap<u64, Report<R::Instant>>>);

struct Report<I> {
    /// `None` from an older release.
    clock: Option<Duration>,
    received_at: I,
}

/// What the voters' clocks read at one moment.
#[derive(Debug)]
pub(crate) struct Readings {
    /// Times since 1970, including this node's.
    pub(crate) clocks: Vec<Duration>,
    pub(crate) voters: usize,
    /// The voters that have answered, with or without a clock.
    answers: usize,
}

impl<R: Rt> WallClocks<R> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn record(&self, peer: u64, clock: Option<Duration>) {
        let received_at = R::now();
        self.reports().insert(peer, Report { clock, received_at });
    }

    pub(crate) fn read(&self, status: &NodeStatus) -> Readings {
        let mut readings = Readings {
            clocks: vec![unix_time::<R>()],
            voters: status.quorum_members().count(),
            answers: 1,
        };
        let reports = self.reports();
        for report in status
            .quorum_members()
            .filter_map(|voter| reports.get(&voter.node))
        {
            let age = R::now() - report.received_at;
            if age <= REPORT_AGE_MAX {
                readings.answers += 1;
                readings.clocks.extend(report.clock.map(|clock| clock + age));
            }
        }
        readings
    }

    fn reports(&self) -> MutexGuard<'_, BTreeMap<u64, Report<R::Instant>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Readings {
    pub(crate) const fn has_majority(&self) -> bool {
        2 * self.answers > self.voters
    }

    /// Whether further answers are needless: these outvote one wrong clock, or there are no more.
    pub(crate) fn is_conclusive(&self) -> bool {
        match self.clocks[..] {
            [_, _, _, ..] => true,
            [own, other] if own.abs_diff(other) < TOLERANCE => true,
            _ => self.answers >= self.voters,
        }
    }
}
