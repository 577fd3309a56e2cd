//! Leader election: the leader is the holder of a lease, and the candidates are its waiters.

use std::time::Duration;

use lease_core::wire::LeaseView;
use lease_core::{FenceToken, LeaseName};
use tokio::time::timeout;

use crate::client::watch::{Names, Watch};
use crate::client::{FenceClient, valid};
use crate::error::{AcquireError, ReleaseError, RequestError};
use crate::lease::Lease;

/// Events can be lost, so an observer reads the lease at least this often.
const READ_EVERY: Duration = Duration::from_secs(1);

/// A leader election on one name, created by [`FenceClient::election`].
///
/// A term can end at any time, so campaign in a loop. Before the process exits, [settle](FenceClient::settle) the client,
/// or nobody leads until the lease has expired.
///
/// ```no_run
/// # use fence_client::{AcquireError, Fence, FenceClient, ShortDurations as _};
/// # async fn schedule(_: Fence) {}
/// async fn lead(client: &FenceClient) -> Result<(), AcquireError> {
///     loop {
///         let leadership = client.election("leader:scheduler").campaign("10.0.0.7:8080").await?;
///         let lease = leadership.lease();
///         if let Err(lost) = lease.run(schedule(lease.fence())).await {
///             eprintln!("{lost}");
///         }
///     }
/// }
///
/// # async fn example(client: FenceClient) -> Result<(), Box<dyn std::error::Error>> {
/// tokio::select! {
///     failed = lead(&client) => failed?,
///     signal = tokio::signal::ctrl_c() => signal?,
/// }
/// client.settle(5.secs()).await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Election {
    client: FenceClient,
    name: Vec<u8>,
    ttl: Duration,
}

/// One term as the leader. Dropping it resigns in the background.
#[derive(Debug)]
#[must_use = "dropping a leadership resigns"]
pub struct Leadership(Lease);

/// A stream of leader changes, created by [`Election::observe`].
#[derive(Debug)]
pub struct Leaders {
    client: FenceClient,
    name: LeaseName,
    watch: Watch,
    /// The token that was reported last, once something was.
    reported: Option<Option<FenceToken>>,
}

impl Election {
    pub(super) fn new(client: FenceClient, name: &[u8]) -> Self {
        let (name, ttl) = (name.to_vec(), client.core.settings.default_ttl);
        Self { client, name, ttl }
    }

    /// Sets the TTL of this candidate's lease, which bounds the time to replace it if it dies. Default: the client's.
    #[must_use]
    pub const fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Waits until this client is the leader. Clients are elected in order of arrival. Observers see `value`, such as
    /// an address, as the lease's metadata.
    ///
    /// # Errors
    /// [`AcquireError`] if retrying cannot help, for example without permission. A campaign outlasts any outage.
    ///
    /// # Cancel safety
    /// Dropping the future withdraws the candidacy in the background.
    pub async fn campaign(&self, value: impl Into<Vec<u8>>) -> Result<Leadership, AcquireError> {
        let request = self.client.lease(&self.name).ttl(self.ttl).metadata(value);
        request.wait(Duration::MAX).acquire().await.map(Leadership)
    }

    /// Returns a stream of the leader and its changes.
    ///
    /// # Errors
    /// [`RequestError::Invalid`] if the name is invalid.
    pub fn observe(&self) -> Result<Leaders, RequestError> {
        let name = valid(LeaseName::new(&self.name))?;
        Ok(Leaders {
            client: self.client.clone(),
            name,
            watch: self.client.events.watch(Names::One(self.name.clone())),
            reported: None,
        })
    }
}

impl Leadership {
    /// The leader's lease. Send its fence with every read and write, because a paused leader does not know that it was
    /// replaced.
    pub const fn lease(&self) -> &Lease {
        &self.0
    }

    /// Ends the term, which elects the next candidate.
    ///
    /// # Errors
    /// See [`Lease::release`].
    ///
    /// # Cancel safety
    /// See [`Lease::release`].
    pub async fn resign(self) -> Result<(), ReleaseError> {
        self.0.release().await.map(drop)
    }
}

impl Leaders {
    /// Returns the current leader at the first call, and afterwards waits for a change. `None` means that nobody leads.
    ///
    /// Each result is a linearizable read, so terms are reported in order. A short one may be skipped.
    ///
    /// # Errors
    /// [`RequestError`] if the store cannot be read. The stream can be polled again.
    ///
    /// # Cancel safety
    /// Cancel safe: the next call reports the latest change.
    pub async fn next(&mut self) -> Result<Option<LeaseView>, RequestError> {
        loop {
            let leader = self.client.get(self.name.as_bytes()).await?;
            let token = Some(leader.as_ref().map(|leader| leader.token));
            if std::mem::replace(&mut self.reported, token) != token {
                return Ok(leader);
            }
            let _elapsed = timeout(READ_EVERY, self.hint()).await;
        }
    }

    /// Completes when the lease may have changed. A new subscription has missed events, so it counts as a change.
    async fn hint(&mut self) {
        if self.watch.next().await.is_err() && self.watch.begin().await.is_err() {
            std::future::pending().await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::real_store::Real;

    /// Polling alone would find every change too, only later.
    #[tokio::test]
    async fn an_observer_is_woken_by_a_grant_and_by_an_end() {
        for real in [Real::embedded().await, Real::server().await] {
            let election = real.client().await.0.election("leader*");
            let mut leaders = election.observe().unwrap();
            let mut woken = async || timeout(Duration::from_secs(60), leaders.hint()).await.unwrap();
            woken().await;
            let leadership = election.campaign("").await.unwrap();
            woken().await;
            leadership.resign().await.unwrap();
            woken().await;
            real.stop().await;
        }
    }
}
