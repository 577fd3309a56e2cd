use lease_core::Fence;
use lease_core::wire::LossReason as EndReason;
use thiserror::Error;

/// Why a handle no longer holds its lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, derive_more::Display)]
#[non_exhaustive]
pub enum LossReason {
    /// No renewal was confirmed before the client-side deadline.
    #[display("no renewal was confirmed before its deadline")]
    DeadlinePassed,
    /// Renewal stopped because the work reported no progress ([`crate::Lease::feed`]), and the deadline passed.
    #[display("renewal stopped because the work reported no progress")]
    NotFed,
    /// The maximum hold time was reached.
    #[display("its maximum hold time was reached")]
    MaximumHold,
    /// The store reported that the lease has ended.
    #[display("the store ended it ({reason})")]
    Ended {
        /// The reason reported by the store.
        reason: EndReason,
    },
    /// The holder released the lease, or requested a release whose outcome is unknown.
    #[display("released by its holder")]
    Released,
    /// The client's renewal task panicked, or its runtime was shut down.
    #[display("the client's watchdog stopped, so nothing renews it")]
    WatchdogStopped,
}

/// The lease is no longer held, and the work it protects must stop. Writes with its token are rejected once the
/// resource has accepted a higher one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("lease {fence} is lost: {reason}")]
#[non_exhaustive]
pub struct Lost {
    /// The name and token of the lost lease.
    pub fence: Fence,
    /// The cause.
    pub reason: LossReason,
}

impl Lost {
    /// Always `false`: acquire a new lease instead.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        false
    }

    /// Always `false`: the call changed nothing in the store.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        false
    }
}
