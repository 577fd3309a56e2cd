//! Takes a player's lease for one write. During an outage of the lease store, it answers at once.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fence_client::{AcquireError, ErrorWord, FenceClient, Lease, LeaseRequest};
use tokio::sync::watch;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, timeout};

use super::backend::Call;
use crate::clock::timer_now;
use crate::mutex::lock;
use crate::reward_error::RewardError;
use crate::types::{Authority, PlayerId};

const DEFAULT_WAIT: Duration = Duration::from_secs(30);
const SETTLE_MAX: Duration = Duration::from_secs(5);
const PAYMENT_WAIT_MAX: Duration = Duration::from_secs(30);
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// A runtime may run only while a call does, as under `block_on`. So at this interval, one call waits for the probe.
const PROBE_WAIT_EVERY: Duration = Duration::from_secs(5);
const PROBE_WAIT: Duration = Duration::from_secs(1);
/// A process that was paused past its lease takes a new one. The bound ends a call whose TTL is always too short.
const LEASES_PER_CALL_MAX: u32 = 3;
const PASS_THE_FENCE: &str = "add .fence(lease.fence()) to a grant or spend, pass that fence to Rewards::fence, \
     or make the call after the lease or the transaction has ended";

#[derive(Debug, Clone)]
pub(super) struct PlayerLeases {
    pub(super) client: FenceClient,
    pub(super) wait: Duration,
    pub(super) fails_open: bool,
    probe: Arc<Mutex<Probe>>,
    /// Each payment that continues without its caller has a receiver.
    pub(super) detached: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Probe {
    /// Has one task for the length of an outage.
    task: JoinSet<()>,
    next_wait: Option<Instant>,
}

impl PlayerLeases {
    pub(super) fn new(client: FenceClient) -> Self {
        Self {
            client,
            wait: DEFAULT_WAIT,
            fails_open: false,
            probe: Arc::default(),
            detached: watch::Sender::new(()),
        }
    }

    /// Waits for the payments whose callers have left, and then for the releases.
    pub(super) async fn settle(&self) {
        // The sweep finishes a payment that takes longer.
        let _unfinished = timeout(PAYMENT_WAIT_MAX, self.detached.closed()).await;
        self.client.settle(SETTLE_MAX).await;
    }

    /// Runs `write` under the player's lease. Dropping a lease releases it in the background.
    pub(super) async fn run<'a, T>(
        &self,
        player: PlayerId,
        write: impl Fn(Authority) -> Call<'a, T>,
    ) -> Result<T, RewardError> {
        self.hold(player, write).await.map(|(written, _)| written)
    }

    /// Like [`PlayerLeases::run`], but also returns the lease, unless the write was unfenced.
    pub(super) async fn hold<'a, T>(
        &self,
        player: PlayerId,
        write: impl Fn(Authority) -> Call<'a, T>,
    ) -> Result<(T, Option<Lease>), RewardError> {
        let mut leases = 0;
        loop {
            leases += 1;
            let may_retry = leases < LEASES_PER_CALL_MAX;
            let lease = match self.acquire(player).await {
                Ok(Some(lease)) => lease,
                Ok(None) if self.fails_open => return Ok((write(Authority::Unfenced).await?, None)),
                Ok(None) => return Err(RewardError::LeaseStoreUnavailable),
                Err(AcquireError::Ended { .. } | AcquireError::AnsweredTooLate { .. }) if may_retry => {
                    continue;
                }
                Err(error) => return Err(RewardError::not_acquired(error, PASS_THE_FENCE)),
            };
            match write(Authority::Fenced(lease.fence())).await {
                Err(RewardError::StaleToken { .. }) if may_retry && !lease.is_valid() => {}
                result => return Ok((result?, Some(lease))),
            }
        }
    }

    /// Returns `None` during an outage.
    async fn acquire(&self, player: PlayerId) -> Result<Option<Lease>, AcquireError> {
        if self.outage_lasts().await {
            return Ok(None);
        }
        let request = self.client.lease(format!("lock:player-{player}"));
        match Box::pin(request.clone().wait(self.wait).until_outage().acquire()).await {
            Err(error) if is_outage(&error) => {
                self.begin_outage(request, &error);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Lets the probe run before it answers, or callers that never pause would keep the outage from ending.
    async fn outage_lasts(&self) -> bool {
        if !lock(&self.probe).is_running() {
            return false;
        }
        if lock(&self.probe).take_wait() {
            let ended = poll_fn(|context| lock(&self.probe).task.poll_join_next(context));
            let _ = timeout(PROBE_WAIT, ended).await;
        } else {
            yield_now().await;
        }
        lock(&self.probe).is_running()
    }

    /// Repeats the failed request, because a node without a quorum still answers a ping.
    fn begin_outage(&self, request: LeaseRequest, cause: &AcquireError) {
        let mut probe = lock(&self.probe);
        if probe.is_running() {
            return;
        }
        let effect = if self.fails_open { "are unfenced" } else { "fail" };
        let cause = lease_core::error_chain(cause);
        tracing::warn!(cause, "grants and spends {effect} until the lease store is back");
        probe.next_wait = Some(timer_now() + PROBE_WAIT_EVERY);
        probe.task.spawn(async move {
            while request
                .clone()
                .try_acquire()
                .await
                .is_err_and(|error| is_outage(&error))
            {
                tokio::time::sleep(PROBE_PAUSE).await;
            }
        });
    }
}

impl Probe {
    fn is_running(&mut self) -> bool {
        self.task.try_join_next();
        !self.task.is_empty()
    }

    /// Whether it is this call's turn to wait for the probe.
    fn take_wait(&mut self) -> bool {
        let now = timer_now();
        let is_due = self.next_wait.is_some_and(|at| at <= now);
        if is_due {
            self.next_wait = Some(now + PROBE_WAIT_EVERY);
        }
        is_due
    }
}

/// The client returns these only after its operation timeout, which outlasts a failover.
fn is_outage(error: &AcquireError) -> bool {
    error.is_unavailable()
        || matches!(error, AcquireError::Refused { reply } if reply.word() == Some(ErrorWord::HoldOff))
}
