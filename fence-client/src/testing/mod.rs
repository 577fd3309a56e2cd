//! Fault injection for testing programs that hold leases, over any transport.
//!
//! ```no_run
//! # use fence_client::{FenceClient, ShortDurations as _, testing::TestKit};
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let kit = TestKit::new();
//! let client = FenceClient::builder().test_kit(&kit).connect("127.0.0.1:7420").await?;
//! let lease = client.lease("a").ttl(1.secs()).acquire().await?;
//!
//! kit.pause();
//! tokio::time::sleep(2.secs()).await;
//! // The paused client still considers the lease valid, although another client may now hold it.
//! assert!(lease.is_valid());
//!
//! kit.resume();
//! assert!(!lease.is_valid());
//! # Ok(())
//! # }
//! ```

pub mod decisions;
mod faults;
mod manual_clock;
mod observer;
#[cfg(any(test, feature = "embedded"))]
mod store;
mod transport;

use std::sync::Arc;
use std::time::Duration;

use crate::lease::Lease;
use crate::runtime::clock::{Clock, Moment};
use crate::transport::Transport;
use faults::{Fault, Faults};
use transport::Faulty;

pub use faults::Gate;
pub use lease_core::wire::{LeaseCommand, LeaseVerb, Reply};
pub use manual_clock::ManualClock;
pub(crate) use observer::Observed;
pub use observer::{Observer, OnAnswer};
#[cfg(any(test, feature = "embedded"))]
pub use store::TestStore;

/// Injects faults between one client and its store. Clones control the same faults.
#[derive(Debug, Clone)]
pub struct TestKit {
    faults: Arc<Faults>,
}

impl TestKit {
    /// Creates a kit with no faults that follows Tokio's clock.
    #[must_use]
    pub fn new() -> Self {
        Self {
            faults: Arc::new(Faults::new(Clock::of_runtime())),
        }
    }

    /// Creates a kit with no faults that uses a test-controlled clock.
    #[must_use]
    pub fn with_clock(clock: &ManualClock) -> Self {
        Self {
            faults: Arc::new(Faults::new(clock.clock())),
        }
    }

    /// Delivers the next request of this kind and drops its reply.
    pub fn lose_next_answer(&self, verb: LeaseVerb) {
        self.faults.plan(verb, Fault::LoseAnswer);
    }

    /// Fails the connection before the next request of this kind is sent.
    pub fn lose_next_request(&self, verb: LeaseVerb) {
        self.faults.plan(verb, Fault::LoseRequest);
    }

    /// Delays the reply to the next request of this kind by `delay`.
    pub fn delay_next_answer(&self, verb: LeaseVerb, delay: Duration) {
        self.faults.plan(verb, Fault::DelayAnswer(delay));
    }

    /// Blocks the reply to the next request of this kind until the gate is opened or dropped. Client timeouts still
    /// apply.
    pub fn hold_next_answer(&self, verb: LeaseVerb) -> Gate {
        let (gate, opened) = Gate::new();
        self.faults.plan(verb, Fault::HoldAnswer(opened));
        gate
    }

    /// Blocks the next request of this kind until the gate is opened or dropped. It then reaches the store, even if the
    /// client has timed out.
    pub fn hold_next_request(&self, verb: LeaseVerb) -> Gate {
        let (gate, opened) = Gate::new();
        self.faults.plan(verb, Fault::HoldRequest(opened));
        gate
    }

    /// Partitions the network: no request or reply is delivered until [`TestKit::heal`].
    pub fn cut(&self) {
        self.faults.set_cut();
    }

    /// Clears the faults that have not been triggered yet.
    pub fn clear(&self) {
        self.faults.clear();
    }

    /// Ends the network partition.
    pub fn heal(&self) {
        self.faults.heal();
    }

    /// Simulates a leader crash. In-flight requests fail without a reply and may have been applied. All others get a
    /// no-leader error until [`TestKit::elect_leader`].
    pub fn lose_leader(&self) {
        self.faults.lose_leader();
    }

    /// Simulates the election of a new leader.
    pub fn elect_leader(&self) {
        self.faults.elect_leader();
    }

    /// Simulates a process pause. The client sends nothing, receives nothing and reports no loss. Its clock is frozen,
    /// so its leases still appear valid, while the store's clock keeps running.
    pub fn pause(&self) {
        self.faults.pause();
    }

    /// Resumes the client. Its clock jumps to the current time.
    pub fn resume(&self) {
        self.faults.resume();
    }

    /// Moves a lease's client-side deadline to now, as if no renewal had been confirmed in time. The store keeps the
    /// lease until its TTL expires; use [`crate::FenceClient::force`] to free it immediately.
    pub fn expire_now(&self, lease: &Lease) {
        lease.hold().set_deadline(Moment::from_nanos(0));
    }

    /// How many requests of this kind were sent.
    #[must_use]
    pub fn sent(&self, verb: LeaseVerb) -> u64 {
        self.faults.sent(verb)
    }

    pub(crate) fn clock(&self) -> Clock {
        self.faults.clock()
    }

    pub(crate) fn wrap(&self, transport: Arc<dyn Transport>) -> Arc<dyn Transport> {
        Arc::new(Faulty::new(transport, Arc::clone(&self.faults)))
    }
}

impl Default for TestKit {
    fn default() -> Self {
        Self::new()
    }
}
