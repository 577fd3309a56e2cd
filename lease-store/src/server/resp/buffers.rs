//! Limits the total memory of all connections: partly read requests, open transactions and unwritten replies.
//!
//! Each of these has its own limit, but ten thousand connections at their limits would exhaust any host. Large buffers
//! therefore share one budget, and a connection that would exceed it is closed, as with Redis's `maxmemory-clients`.

use std::sync::Arc;

use lease_core::limits::BUFFER_KEEP_BYTES;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The shared budget, which holds several of the largest requests and replies at once.
const SHARED_BYTES: usize = 512 * 1_024 * 1_024;
/// A connection that holds at most this much does not draw on the budget. Lock clients stay far below it.
const OWN_BYTES: usize = 4 * BUFFER_KEEP_BYTES;

/// The budget of one listener.
#[derive(Debug)]
pub(super) struct Buffers(Arc<Semaphore>);

/// One connection's share of the budget, released on drop.
#[derive(Debug)]
pub(super) struct Share {
    budget: Arc<Semaphore>,
    taken: Option<OwnedSemaphorePermit>,
}

/// The budget is exhausted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NoRoom;

impl Buffers {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(SHARED_BYTES)))
    }

    pub(super) fn share(&self) -> Share {
        Share {
            budget: Arc::clone(&self.0),
            taken: None,
        }
    }
}

impl Share {
    /// Sets the total number of bytes that the connection holds.
    pub(super) fn resize(&mut self, bytes: usize) -> Result<(), NoRoom> {
        self.taken = None;
        if bytes > OWN_BYTES {
            let bytes = u32::try_from(bytes).map_err(|_| NoRoom)?;
            let taken = Arc::clone(&self.budget).try_acquire_many_owned(bytes);
            self.taken = Some(taken.map_err(|_| NoRoom)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spent_budget_refuses_large_buffers_alone_until_it_is_given_back() {
        let buffers = Buffers::new();
        let (mut greedy, mut other) = (buffers.share(), buffers.share());
        assert_eq!(greedy.resize(SHARED_BYTES), Ok(()));
        assert_eq!(other.resize(OWN_BYTES), Ok(()));
        assert_eq!(other.resize(OWN_BYTES + 1), Err(NoRoom));
        assert_eq!(greedy.resize(SHARED_BYTES / 2), Ok(()));
        assert_eq!(other.resize(SHARED_BYTES / 2), Ok(()));
        drop(greedy);
        assert_eq!(other.resize(SHARED_BYTES), Ok(()));
    }
}
