//! The memory that all connections hold together: requests half read, transactions begun, answers not taken.
//!
//! Each of those has its own bound, but ten thousand connections at their bounds would be more than any machine has. So
//! large buffers share one budget, and whoever would pass it is cut off, as by Redis's `maxmemory-clients`.

use std::sync::Arc;

use lease_core::limits::BUFFER_KEEP_BYTES;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes of large buffers of all connections: several of the largest requests and answers at once.
const SHARED_BYTES: usize = 512 * 1_024 * 1_024;
/// Bytes that every connection may hold whatever the others do: no lock client comes near them.
const OWN_BYTES: usize = 4 * BUFFER_KEEP_BYTES;

/// The budget of one listener.
#[derive(Debug)]
pub(super) struct Buffers(Arc<Semaphore>);

/// What one connection has of it. Dropped, it is given back.
#[derive(Debug)]
pub(super) struct Share {
    budget: Arc<Semaphore>,
    taken: Option<OwnedSemaphorePermit>,
}

/// The budget does not have that much.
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
    /// The connection holds so many bytes now, in all.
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
