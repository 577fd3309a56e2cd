//! Commits a tick at each deadline. Leases expire only through committed entries, so the leader must propose one.
//!
//! While any lease is held, and during a hold-off, the leader also commits a tick at least once a second. The last
//! timestamp in the log is then at most a second old at a restart or a leader change. If overdue work remains after a
//! tick, the next tick follows at once.
//!
//! The task stops when the role or the state machine's schedule is no longer published.

use std::future::pending;
use std::time::Duration;

use lease_core::machine::codec::EncodedCommand;
use tokio::sync::watch;

use crate::node::proposer::{ProposerHandle, Request};
use crate::node::replica::Schedule;
use crate::node::role::Role;
use crate::runtime::Rt;

/// The longest time between ticks while any lease is held, and during a hold-off.
const TICK_AT_LEAST_EVERY: Duration = Duration::from_secs(1);
/// The delay after a failed tick, which usually means that the leadership has ended.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(50);

/// The timer task and its dependencies.
pub(crate) struct Timers<R: Rt> {
    role: watch::Receiver<Role<R::Instant>>,
    schedule: watch::Receiver<Schedule>,
    proposer: ProposerHandle<R::Instant>,
}

impl<R: Rt> Timers<R> {
    pub(crate) fn new(
        role: watch::Receiver<Role<R::Instant>>,
        schedule: watch::Receiver<Schedule>,
        proposer: ProposerHandle<R::Instant>,
    ) -> Self {
        Self {
            role,
            schedule,
            proposer,
        }
    }

    pub(crate) async fn run(mut self) {
        loop {
            let wait = self.next_wait();
            tokio::select! {
                biased;
                changed = self.role.changed() => if changed.is_err() { break },
                changed = self.schedule.changed() => if changed.is_err() { break },
                () = sleep::<R>(wait) => self.on_due().await,
            }
        }
    }

    /// The time until the next tick. Returns `None` if this node is not the leader, or if nothing is held or scheduled.
    fn next_wait(&mut self) -> Option<Duration> {
        let leading = *self.role.borrow_and_update().leading()?;
        let schedule = *self.schedule.borrow_and_update();
        let due = schedule.next_due.map(|due| leading.clock.until(due, R::now()));
        let regular = schedule.needs_ticks.then_some(TICK_AT_LEAST_EVERY);
        due.into_iter().chain(regular).min()
    }

    async fn on_due(&self) {
        if let Err(error) = self
            .proposer
            .propose::<R>(Request::idempotent(EncodedCommand::tick()))
            .await
        {
            tracing::debug!(%error, "a tick was not committed");
            R::sleep(PAUSE_AFTER_FAILURE).await;
        }
    }
}

/// Sleeps for `wait`, or forever if it is `None`.
async fn sleep<R: Rt>(wait: Option<Duration>) {
    match wait {
        Some(wait) => R::sleep(wait).await,
        None => pending().await,
    }
}
