use std::future::Future;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use lease_core::Fence;

use crate::error::ReleaseError;
use crate::error::loss::Lost;
use crate::lease::{Lease, running};

/// A handle to leases that were acquired together. It counts as lost as soon as one of them is.
///
/// Dropping it releases them all in the background. Until then, the remaining ones are renewed after a loss.
#[derive(Debug)]
#[must_use = "dropping leases releases them"]
pub struct MultiLease(pub(super) Vec<Lease>);

impl MultiLease {
    /// Returns the fence to send with every read and write under `name`, or `None` if that name was not requested.
    #[must_use]
    pub fn fence(&self, name: impl AsRef<[u8]>) -> Option<Fence> {
        let lease = self
            .0
            .iter()
            .find(|lease| lease.name().as_bytes() == name.as_ref());
        lease.map(Lease::fence)
    }

    /// The leases, in the order of the request's names.
    pub fn leases(&self) -> &[Lease] {
        &self.0
    }

    /// Splits the handle into its leases, in the order of the request's names.
    #[must_use]
    pub fn into_leases(self) -> Vec<Lease> {
        self.0
    }

    /// Returns how long all leases are guaranteed to last without another renewal, or zero if one is lost.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.0.iter().map(Lease::remaining).min().unwrap_or_default()
    }

    /// Checks that all leases are still held.
    ///
    /// # Errors
    /// [`Lost`] for the first one that is not.
    pub fn check(&self) -> Result<(), Lost> {
        self.0.iter().try_for_each(Lease::check)
    }

    /// Waits until one of the leases ends, and returns it with the reason.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn lost(&self) -> Lost {
        first_lost(&self.0).await
    }

    /// Like [`Lease::run`], while all leases are held.
    ///
    /// # Errors
    /// [`Lost`] if a lease was lost first. The work may be partially complete.
    ///
    /// # Cancel safety
    /// Dropping the future drops the work and keeps the leases.
    pub async fn run<F: IntoFuture>(&self, work: F) -> Result<F::Output, Lost> {
        run_under(&self.0, work.into_future()).await
    }

    /// Calls [`Lease::feed`] for each lease.
    pub fn feed(&self) {
        self.0.iter().for_each(Lease::feed);
    }

    /// Calls [`Lease::release`] for all leases at once.
    ///
    /// # Errors
    /// The first [`ReleaseError`]. The other leases may have been released; calling this again is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the releases continue in the background.
    pub async fn release(&self) -> Result<(), ReleaseError> {
        let released = join_all(self.0.iter().map(Lease::release)).await;
        released.into_iter().try_for_each(|released| released.map(drop))
    }
}

async fn first_lost(leases: &[Lease]) -> Lost {
    let mut losses: FuturesUnordered<_> = leases.iter().map(lost).collect();
    match losses.next().await {
        Some(lost) => lost,
        None => std::future::pending().await,
    }
}

async fn lost(lease: &Lease) -> Lost {
    lease.lost_for(lease.lost().await)
}

/// Polls `work` only while all leases are held.
pub(super) async fn run_under<F: Future>(leases: &[Lease], work: F) -> Result<F::Output, Lost> {
    let mut work = pin!(running::scope(leases, work));
    let mut lost = pin!(first_lost(leases));
    std::future::poll_fn(|context| {
        leases.iter().try_for_each(Lease::check)?;
        if let Poll::Ready(output) = work.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        lost.as_mut().poll(context).map(Err)
    })
    .await
}
