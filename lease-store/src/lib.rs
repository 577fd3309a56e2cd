//! Leases with linearizable fencing tokens, replicated by Raft: embedded library and Redis-protocol server.
//!
//! ```
//! use lease_store::{
//!     AcquireCommand, AcquireReply, Database, InvalidValue, LeaseName, LeaseStore, OwnerId, StoreConfig, Ttl,
//! };
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Use `StoreConfig::in_directory` for durable storage.
//! let store = LeaseStore::start(StoreConfig::in_memory()).await?;
//! let request = |owner| -> Result<AcquireCommand, InvalidValue> {
//!     Ok(AcquireCommand {
//!         name: LeaseName::new("lock:player-42")?,
//!         owner: OwnerId::new(owner)?,
//!         ttl: Ttl::from_millis(5_000)?,
//!         wait_ms: 0,
//!         request: None,
//!         metadata: None,
//!     })
//! };
//! let granted = store.acquire(Database::ZERO, request("worker-a")?).await?;
//! assert!(matches!(granted, AcquireReply::Granted { .. }));
//! let refused = store.acquire(Database::ZERO, request("worker-b")?).await?;
//! // The reply includes the holder and the remaining TTL.
//! assert!(matches!(refused, AcquireReply::Held { .. }));
//! store.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! To run work under a lease, use fence-client, which renews the lease and detects its loss. It accepts either a
//! [`LeaseStore`] or a server address. The guarantees are described in `docs/concepts/guarantees.md`.
//!
//! [`LeaseStore`] is the embedded store, [`StoreConfig`] configures it, and [`Server`] adds network listeners. The
//! `test-util` feature adds the simulated runtime, disk and network. Items hidden from this documentation are unstable.
//!
//! To embed the store with fewer dependencies, disable the default feature `command-line`. The compiler flag
//! `--cfg lease_store_no_server` also leaves out [`Server`].

#![cfg_attr(
    lease_store_no_server,
    allow(dead_code, unused_imports, reason = "some internals serve only the listeners")
)]

mod api;
mod cluster;
mod config;
mod disk;
mod histogram;
mod node;
#[doc(hidden)]
pub mod peers;
#[doc(hidden)]
pub mod raft;
#[doc(hidden)]
pub mod runtime;
#[cfg(not(lease_store_no_server))]
mod server;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub mod testing;

#[cfg(feature = "test-util")]
#[doc(hidden)]
pub use testing as simulation;

pub use api::backup::{
    Backup, BackupError, BackupSummary, HoldOff, RestoreConfig, RestoreError, Restored, restore, verify,
};
pub use api::members::{MemberChange, MemberError};
pub use api::service::{CallError, NamedScript, ScriptCall, Stored, TtlAnswer};
pub use api::start::StartError;
pub use api::store::{LeaseStore, MemberStatus, NodeStatus, PeerProgress, Standing, Store};
pub use cluster::formation::FormationError;
pub use config::limit_overrides::LimitOverrides;
pub use config::sentinel::{HostPort, SentinelConfig, SentinelConfigError, ServiceName};
pub use config::timeouts::{RaftTimeouts, RaftTimeoutsError};
pub use config::token_floor::{FloorError, TokenFloor};
pub use config::{
    ClusterConfig, ClusterConfigError, DEFAULT_NODE, PeerTls, SnapshotCadence, StorageConfig, StoreConfig,
};
pub use lease_tls::{Identity, TlsError};
pub use node::error::StoreError;
pub use node::events::{Changes, LeaseEvent, LeaseEventKind};
pub use node::metrics::{Gauges, Metrics};
pub use peers::OtherCluster;
pub use raft::data_dir::DataDirError;
pub use raft::error::StartError as RaftStartError;
pub use raft::failure::NodeFailure;
#[cfg(not(lease_store_no_server))]
pub use server::{
    Encryption, Exposure, Ready, Server, ServerConfig, ServerError,
    access::{PasswordError, UsersError},
    quotas::QuotasError,
    resp::Flushing,
};

pub use lease_core::wire::{AcquireCommand, AcquireReply};
pub use lease_core::{Database, FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId, Ttl};

/// The runtime that a [`Store`] runs on; a [`LeaseStore`] runs on tokio. For generic code and the simulation.
#[doc(hidden)]
pub use runtime::{Rt, Tokio};

/// The names of the trace target `crash_point`. For the fault tests.
#[doc(hidden)]
pub use disk::crash_point::CrashPoint;

#[cfg(test)]
mod tests;
