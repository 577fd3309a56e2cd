//! Delays a commit briefly, so that it serves more callers.
//!
//! Callers that have just been answered usually send their next command soon. If the next entry is closed without them,
//! they split into two groups that take turns, and each command waits for two syncs.

use std::collections::VecDeque;
use std::time::Duration;

use lease_core::limits::BATCH_COMMANDS_MAX;
use tokio::sync::mpsc;

use crate::runtime::{Instant, Rt};

/// The fewest concurrent callers for which a commit is delayed.
const CALLERS_MIN: usize = 8;
/// The shortest commit that is followed by a delay. Timers are too coarse for a shorter one.
const COMMIT_MIN: Duration = Duration::from_micros(500);
/// A standalone node delays commits only if even its fastest commit took this long. On a faster disk, it is better to
/// keep two entries in flight. The fastest commit is used because the others include time spent serving clients.
pub(super) const SLOW_DISK: Duration = Duration::from_micros(1_500);
/// About the CPU time to serve one caller. If all of them take longer than a commit, two groups that take turns are
/// faster, because one is served while the other is synced.
const SERVICE_TIME: Duration = Duration::from_micros(10);
const DELAY_MAX: Duration = Duration::from_millis(2);
/// After a delay whose callers did not return, this many commits are not delayed. Callers that send independently of
/// each other therefore seldom pay for a delay.
const COMMITS_SKIPPED: u8 = 8;

#[derive(Debug)]
pub(super) struct CommitDelay<I> {
    /// How many commands the next entry waits for, and until when.
    plan: Option<(usize, I)>,
    skipped: u8,
    fastest: Duration,
}

impl<I: Instant> CommitDelay<I> {
    pub(super) const NONE: Self = Self {
        plan: None,
        skipped: 0,
        fastest: Duration::MAX,
    };

    pub(super) const fn is_planned(&self) -> bool {
        self.plan.is_some()
    }

    /// Plans the next delay after a commit that began at `began`. `callers` counts the callers that were just answered
    /// or are waiting. No delay is planned once any commit has been faster than `fastest_min`.
    pub(super) fn committed(&mut self, began: Option<I>, now: I, callers: usize, fastest_min: Duration) {
        let commit = began.map_or(Duration::ZERO, |began| now - began);
        self.fastest = began.map_or(self.fastest, |_| self.fastest.min(commit));
        let serving = SERVICE_TIME.saturating_mul(u32::try_from(callers).unwrap_or(u32::MAX));
        let is_slow = commit >= COMMIT_MIN.max(serving) && self.fastest >= fastest_min;
        let pays = callers >= CALLERS_MIN && is_slow && self.skipped == 0;
        self.plan = pays.then(|| (callers.min(BATCH_COMMANDS_MAX), now + commit.min(DELAY_MAX)));
        self.skipped = self.skipped.saturating_sub(1);
    }

    /// Moves commands into `waiting` until the planned number has arrived or the delay has elapsed.
    pub(super) async fn wait<R: Rt<Instant = I>, T: Send>(
        &mut self,
        inbox: &mut mpsc::Receiver<T>,
        waiting: &mut VecDeque<T>,
    ) {
        let Some((callers, until)) = self.plan.filter(|(_, until)| R::now() < *until) else {
            return;
        };
        let arrivals = async {
            while waiting.len() + inbox.len() < callers
                && let Some(pending) = inbox.recv().await
            {
                waiting.push_back(pending);
            }
        };
        if R::timeout_at(until, arrivals).await.is_err() && waiting.len() < callers - callers / 4 {
            self.skipped = COMMITS_SKIPPED;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{AsyncRuntime as _, Tokio};

    #[tokio::test(start_paused = true)]
    async fn a_busy_standalone_node_is_not_taken_for_one_with_a_slow_disk() {
        let (mut delay, now) = (CommitDelay::NONE, Tokio::now());
        for (commit_ms, is_planned) in [(4, true), (1, false), (4, false)] {
            delay.committed(Some(now - Duration::from_millis(commit_ms)), now, 256, SLOW_DISK);
            assert_eq!(delay.is_planned(), is_planned);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_waits_for_the_callers_of_a_slow_commit_unless_they_did_not_return() {
        let ms = Duration::from_millis;
        let (mut delay, now) = (CommitDelay::NONE, Tokio::now());
        for (began, callers) in [
            (Some(now - ms(9)), 7),
            (Some(now - ms(1) / 4), 8),
            (Some(now - ms(2)), 256),
            (None, 64),
        ] {
            delay.committed(began, now, callers, Duration::ZERO);
            assert!(!delay.is_planned());
        }
        let skipped = std::iter::repeat_n((8, 0), COMMITS_SKIPPED.into());
        for (arriving, waited) in [(8, 1), (7, 2), (5, 2)]
            .into_iter()
            .chain(skipped)
            .chain([(8, 1)])
        {
            let now = Tokio::now();
            delay.committed(Some(now - ms(9)), now, 8, Duration::ZERO);
            let ((mailbox, mut inbox), mut waiting) = (mpsc::channel(8), VecDeque::new());
            let wait = async {
                delay.wait::<Tokio, _>(&mut inbox, &mut waiting).await;
                Tokio::now() - now
            };
            let (elapsed, ()) = tokio::join!(wait, async {
                Tokio::sleep(ms(1)).await;
                (0..arriving).for_each(|pending| mailbox.try_send(pending).unwrap());
            });
            assert_eq!((waiting.len() + inbox.len(), elapsed), (arriving, ms(waited)));
        }
    }
}
