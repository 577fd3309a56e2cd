//! Takes a player's lease for one write. During an outage of the lease store, it answers at once.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use fence_client::{AcquireError, ErrorWord, FenceClient, Lease, LeaseRequest};
use tokio::task::JoinSet;

use super::backend::Call;
use crate::mutex::lock;
use crate::reward_error::RewardError;
use crate::types::{Authority, PlayerId};

const DEFAULT_WAIT: Duration = Duration::from_secs(30);
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// A process that was paused past its lease takes a new one. The bound ends a call whose TTL is always too short.
const LEASES_PER_CALL_MAX: u32 = 3;

#[derive(Debug, Clone)]
pub(super) struct PlayerLeases {
    pub(super) client: FenceClient,
    pub(super) wait: Duration,
    pub(super) fails_open: bool,
    /// Has one task for the length of an outage.
    probe: Arc<Mutex<JoinSet<()>>>,
}

impl PlayerLeases {
    pub(super) fn new(client: FenceClient) -> Self {
        Self {
            client,
            wait: DEFAULT_WAIT,
            fails_open: false,
            probe: Arc::default(),
        }
    }

    /// Runs `write` under the player's lease. Dropping a lease releases it in the background.
    pub(super) async fn run<'a, T>(
        &self,
        player: PlayerId,
        write: impl Fn(Authority) -> Call<'a, T>,
    ) -> Result<T, RewardError> {
        let mut leases = 0;
        loop {
            leases += 1;
            let may_retry = leases < LEASES_PER_CALL_MAX;
            let lease = match self.acquire(player).await {
                Ok(Some(lease)) => lease,
                Ok(None) if self.fails_open => return write(Authority::Unfenced).await,
                Ok(None) => return Err(RewardError::LeaseStoreUnavailable),
                Err(AcquireError::Ended { .. } | AcquireError::AnsweredTooLate { .. }) if may_retry => {
                    continue;
                }
                Err(error) => return Err(RewardError::Lease(Box::new(error))),
            };
            match write(Authority::Fenced(lease.fence())).await {
                Err(RewardError::StaleToken { .. }) if may_retry && !lease.is_valid() => {}
                result => return result,
            }
        }
    }

    /// Returns `None` during an outage.
    async fn acquire(&self, player: PlayerId) -> Result<Option<Lease>, AcquireError> {
        if is_running(&mut lock(&self.probe)) {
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

    /// Repeats the failed request, because a node without a quorum still answers a ping.
    fn begin_outage(&self, request: LeaseRequest, cause: &AcquireError) {
        let mut probe = lock(&self.probe);
        if is_running(&mut probe) {
            return;
        }
        let effect = if self.fails_open { "are unfenced" } else { "fail" };
        let cause = lease_core::error_chain(cause);
        tracing::warn!(cause, "grants and spends {effect} until the lease store is back");
        probe.spawn(async move {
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

fn is_running(probe: &mut JoinSet<()>) -> bool {
    probe.try_join_next();
    !probe.is_empty()
}

/// The client returns these only after its operation timeout, which outlasts a failover.
fn is_outage(error: &AcquireError) -> bool {
    error.is_unavailable()
        || matches!(error, AcquireError::Refused { reply } if reply.word() == Some(ErrorWord::HoldOff))
}
