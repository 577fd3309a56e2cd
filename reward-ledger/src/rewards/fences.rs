//! The call with which a holder raises its fence before it reads.

use lease_core::Fence;

use super::trace::{Subject, Trace};
use super::{RewardBackend, Rewards};
use crate::limits::RESOURCE_BYTES_MAX;
use crate::reward_error::RewardError;
use crate::types::check_length;

impl<L: RewardBackend> Rewards<L> {
    /// Makes the ledger refuse the earlier holders of a lease that you hold. Call it before you read anything on which
    /// a write will depend. Until the ledger has seen your token, an earlier holder can still write, and make that
    /// read outdated.
    ///
    /// It waits and takes over as a grant does, and is safe to repeat. The fence is durable when the call returns, or
    /// commits with the transaction that these rewards have joined.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// # let earlier = Fence::new(LeaseName::new("lock:player-42")?, FenceToken::new(101)?);
    /// # let later = Fence::new(LeaseName::new("lock:player-42")?, FenceToken::new(102)?);
    /// rewards.raise_fence(later.clone()).await?;
    /// let is_paid = rewards.get(42, "rank-2").await?.is_some();
    ///
    /// let late = rewards.grant(42, "rank-2", [("gold", 900)]).fence(earlier).await;
    /// assert!(matches!(late, Err(RewardError::StaleToken { .. })));
    ///
    /// if !is_paid {
    ///     rewards.grant(42, "rank-3", [("gold", 500)]).fence(later).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError::StaleToken`] if the lease has had a newer holder. After any error, the fence may not protect a read.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have raised the fence.
    pub async fn raise_fence(&self, fence: Fence) -> Result<(), RewardError> {
        let trace = Trace::start("RaiseFence", Subject::Lease(&fence.resource));
        let raise = async {
            self.ledger.admit_write()?;
            check_length("resource", 1, RESOURCE_BYTES_MAX, fence.resource.as_bytes().len())?;
            self.ledger.raise(fence).await
        };
        trace.run(raise).await
    }
}
