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
//! Only the protected resource can reject a stale write, so send it [`Lease::fence`] with every write.
//!
//! # Source guide
//! Each module imports only from those after it: `client`, `lease`, `config`, `watchdog`, `error`, `transport`,
//! `runtime`. The pure renewal logic is in `watchdog/decide.rs` and `watchdog/window.rs`.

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
pub use client::election::{Election, Leaders, Leadership};
pub use client::watch::{LeaseEvent, Watch};
pub use config::short_durations::ShortDurations;
pub use config::unavailable::{UnavailablePolicy, UnfencedPermit};
pub use error::loss::{LossReason, Lost};
pub use error::{AcquireError, ConnectError, Holder, ReleaseError, RequestError};
pub use lease::Lease;
pub use lease::multi::MultiLease;
pub use lease::release::Released;
pub use lease::request::{Authority, LeaseRequest, OneName, SeveralNames};
pub use transport::error::CallError;
pub use transport::tcp::endpoint::InvalidEndpoint;
#[cfg(feature = "tls")]
pub use transport::tcp::socket::{Roots, TlsError};

pub use lease_core::wire::{
    CancelReply, ErrorReply, ErrorWord, HistoryEntry, HistoryEvent, HoldersReply, LeaseView, ListCursor,
    ListEntry, ListReply, LossReason as EndReason, ReleaseReply, RenewReply, Reservation,
};
pub use lease_core::{
    Database, Fence, FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId, Sharing,
};

#[cfg(test)]
mod tests;
