//! Parsed Redis commands, and the state machine version that they need.

use std::time::Duration;

use lease_core::machine::{MachineVersion, Operation, Outcome, Refusal};
use lease_core::redis::RedisCommand;
use lease_core::script::ScriptReply;

use super::CallError;
use crate::api::store::Store;
use crate::runtime::Rt;

/// How long a command waits for its version. A new cluster activates it moments after the last node has started.
/// Below `fence-client`'s request timeout, so that its caller gets the refusal.
const ACTIVE_WITHIN: Duration = Duration::from_millis(1_500);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// Longer than any process runs, and short enough to add to an instant.
const BLOCK_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

impl<R: Rt> Store<R> {
    /// Runs a Redis command on its own. A blocking one is repeated whenever one of its keys is created, until it returns
    /// something or times out.
    pub(crate) async fn execute_redis(&self, command: &RedisCommand) -> Result<Outcome, CallError> {
        let (operation, keys) = (command.to_operation(), command.keys());
        if !command.spec().writes() {
            self.require(operation.since()).await?;
            let outcome = self.read(&keys, |machine, at| machine.probe(at, &operation));
            return match outcome.await? {
                Some(outcome) => Ok(outcome),
                // It has more keys than one probe takes.
                None => self.find(&keys).await.map(Outcome::Looked),
            };
        }
        let Some(timeout) = command.blocks_for() else {
            return self.execute_operation(operation).await;
        };
        let deadline = R::now() + timeout.min(BLOCK_MAX);
        let registration = self.parts().events.blocked.register(keys);
        // An attempt that finds nothing is only a read, and would not be refused.
        self.refuse_if_late()?;
        let mut store = self.clone();
        loop {
            let outcome = store.execute_operation(operation.clone()).await?;
            if outcome != Outcome::Replied(ScriptReply::Nil)
                || R::timeout_at(deadline, registration.next()).await.is_err()
            {
                return Ok(outcome);
            }
            // The client asked to wait, so earlier stalls do not make the next attempt late.
            store = self.for_request();
        }
    }

    /// Applies an operation once its version is active. One that changes nothing writes no log entry.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the operation may have been applied.
    ///
    /// # Cancel safety
    /// If the future is dropped, the operation may or may not be applied.
    #[doc(hidden)]
    pub async fn execute_operation(&self, operation: Operation) -> Result<Outcome, CallError> {
        self.require(operation.since()).await?;
        Ok(self.probe_or_commit(operation).await?)
    }

    /// The active state machine version, as of the last entry applied here.
    pub(crate) fn version(&self) -> MachineVersion {
        self.parts().replica.version()
    }

    /// Waits for a version. Proposing its operations earlier would stop every node that runs an older build.
    pub(crate) async fn require(&self, needed: MachineVersion) -> Result<(), CallError> {
        if self.version() >= needed {
            return Ok(());
        }
        let deadline = R::now() + ACTIVE_WITHIN;
        // Without a leader, that is the error to report.
        self.proven_time().await?;
        while self.version() < needed {
            if R::now() >= deadline {
                return Err(Refusal::NeedsVersion { needed }.into());
            }
            R::sleep(POLL_EVERY).await;
        }
        Ok(())
    }
}
