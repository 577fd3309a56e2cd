//! A lease-store client with automatic lease renewal and early loss detection.
//!
//! ```no_run
//! use fence_client::{FenceClient, ShortDurations as _};
//!
//! # async fn work(_: fence_client::Fence) {}
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = FenceClient::connect("127.0.0.1:7420").await?;
//! let lease = client.lease("lock:reward:player-42").ttl(5.secs()).wait(10.secs()).acquire().await?;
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
//! Start with `client.rs`, `lease_request.rs`, `acquire.rs` and `lease.rs`. The pure renewal logic is in
//! `watchdog/decide.rs` and `watchdog/window.rs`, and the state shared by handles and the watchdog is in `hold.rs`. For
//! networking, read `transport.rs`, then `course.rs`.

mod acquire;
mod backoff;
mod builder;
mod by_token;
mod call_error;
mod caller;
mod client;
mod clock;
mod config;
mod connection;
mod course;
#[cfg(any(test, feature = "embedded"))]
mod embedded;
mod endpoint;
mod errands;
mod error;
mod failover;
mod greeting;
mod hold;
mod lease;
mod lease_request;
mod link;
mod lookout;
mod loss;
mod password;
mod random;
mod release;
mod short_durations;
mod socket;
mod tasks;
mod tcp;
mod terms;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
mod transport;
mod unavailable;
mod url;
mod watch;
mod watchdog;

pub use builder::ClientBuilder;
pub use call_error::CallError;
pub use client::FenceClient;
pub use endpoint::InvalidEndpoint;
pub use error::{AcquireError, ConnectError, Holder, ReleaseError, RequestError};
pub use lease::Lease;
pub use lease_request::LeaseRequest;
pub use loss::{LossReason, Lost};
pub use release::Released;
pub use short_durations::ShortDurations;
#[cfg(feature = "tls")]
pub use socket::{Roots, TlsError};
pub use unavailable::{Authority, UnavailablePolicy, UnfencedPermit};
pub use watch::{LeaseEvent, Watch};

pub use lease_core::wire::{
    CancelReply, ErrorReply, ErrorWord, HistoryEntry, HistoryEvent, LeaseView, ListCursor, ListEntry,
    ListReply, LossReason as EndReason, ReleaseReply, RenewReply,
};
pub use lease_core::{Database, Fence, FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId};

#[cfg(test)]
mod tests;
