//! A lease-store client with automatic lease renewal and early loss detection.
//!
//! ```no_run
//! use fence_client::{FenceClient, ShortDurations as _};
//!
//! # async fn work(_: fence_client::Fence) {}
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = FenceClient::connect("127.0.0.1:7420").await?;
//! let lease = client.lease("lock:player-42").ttl(5.secs()).wait(10.secs()).acquire().await?;
//!
//! // The work is dropped at the loss. Its writes carry the token, so that a late one is refused.
//! lease.run(work(lease.fence())).await?;
//! lease.release().await?;
//! # Ok(())
//! # }
//! ```
//!
//! The [modules](#modules) group the rest of the API by topic. Their names can also be imported from the crate root, except
//! those of `testing`.
//!
//! # Guarantees
//! - [`Lease::is_valid`] is never true when the store may already have expired the lease, provided that clocks drift by
//!   at most 0.1% (see [`ClientBuilder::clock_rate_error_ppm`]). The deadline is measured from when the request was
//!   sent, minus a safety margin.
//! - A loss is reported at that deadline, even if a renewal is in flight, and is permanent. After a system suspend, the
//!   first call detects it.
//! - No renewal is sent after [`Lease::release`] is called.
//! - Every error reports whether the request may have been applied. An unknown outcome does not mean that it failed.
//!
//! The client cannot guarantee that work stops in time, because a process can pause between the check and the write.
//! Only the protected resource can reject a stale write, so send it [`Lease::fence`] with every read and write.

// Each module imports only from those after it: `client`, `lease`, `config`, `watchdog`, `error`, `transport`,
// `runtime`. The pure renewal logic is in `watchdog/decide.rs` and `watchdog/window.rs`.
mod client;
mod config;
mod error;
mod lease;
mod runtime;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
mod transport;
mod watchdog;

pub use client::FenceClient;
pub use client::builder::ClientBuilder;
pub use config::short_durations::ShortDurations;
pub use error::loss::Lost;
pub use error::{AcquireError, ConnectError, ReleaseError};
pub use lease::Lease;
pub use lease::request::LeaseRequest;
pub use lease_core::{Fence, FenceToken};

// Every name is also available at the root. rustdoc shows each glob as one line.
pub use connection::*;
pub use election::*;
pub use inspection::*;
pub use outages::*;
pub use outcomes::*;
pub use sharing::*;
pub use values::*;

/// TLS roots, and the errors of addresses and single requests.
pub mod connection {
    pub use crate::transport::error::CallError;
    pub use crate::transport::tcp::endpoint::InvalidEndpoint;
    #[cfg(feature = "tls")]
    pub use crate::transport::tcp::socket::{Roots, TlsError};
    pub use lease_core::wire::{ErrorReply, ErrorWord};
}

/// Leader election. Start with [`FenceClient::election`].
pub mod election {
    pub use crate::client::election::{Election, Leaders, Leadership};
}

/// Listings, history and events of the store's leases.
pub mod inspection {
    pub use crate::client::watch::{LeaseEvent, Watch};
    pub use crate::error::RequestError;
    pub use lease_core::wire::{
        HistoryEntry, HistoryEvent, HoldersReply, LeaseView, ListCursor, ListEntry, ListReply, Reservation,
    };
}

/// Work without a lease while the store is unavailable.
pub mod outages {
    pub use crate::config::unavailable::{UnavailablePolicy, UnfencedPermit};
    pub use crate::lease::request::Authority;
}

/// Why a lease was refused or lost, and the results of renewals, releases and cancellations.
pub mod outcomes {
    pub use crate::error::Holder;
    pub use crate::error::loss::LossReason;
    pub use crate::lease::release::Released;
    pub use lease_core::wire::{CancelReply, LossReason as EndReason, ReleaseReply, RenewReply};
}

/// Several names, shared leases and semaphores.
pub mod sharing {
    pub use crate::lease::multi::MultiLease;
    pub use crate::lease::request::{OneName, SeveralNames};
    pub use lease_core::Sharing;
}

/// Names, ids and the other validated values in a request.
pub mod values {
    pub use lease_core::{Database, InvalidValue, LeaseName, Metadata, OwnerId, RequestId};
}

/// For `fence lock`, whose two processes share a deadline.
#[doc(hidden)]
pub use runtime::clock::host_time;

#[cfg(test)]
mod tests;
