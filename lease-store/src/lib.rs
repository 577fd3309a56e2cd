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
//!         name: LeaseName::new("lock:reward:player-42")?,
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
//! [`LeaseStore`] or a server address. The guarantees are described in `docs/guarantees.md`.
//!
//! [`LeaseStore`] is the embedded store, [`StoreConfig`] configures it, and [`Server`] adds network listeners. The
//! `test-util` feature exposes unstable internals for this repository's simulation and fault tests.

mod absences;
mod access;
mod admin;
mod backup;
mod blocks;
mod clock;
mod config;
mod crash_point;
mod error;
mod events;
mod formation;
mod forward;
mod keeper;
mod leadership;
mod limit_overrides;
mod members;
mod metrics;
mod orphans;
#[cfg(not(feature = "test-util"))]
#[expect(unreachable_pub, reason = "what the simulation and the fault tests reach")]
#[expect(unused_imports, reason = "what only they need")]
#[cfg_attr(not(test), expect(dead_code, reason = "what only they need"))]
mod peers;
#[cfg(feature = "test-util")]
#[doc(hidden)]
pub mod peers;
mod private_files;
mod proposer;
mod quotas;
#[cfg(not(feature = "test-util"))]
#[expect(unreachable_pub, reason = "what the simulation and the fault tests reach")]
#[expect(unused_imports, dead_code, reason = "what only they need")]
mod raft;
#[cfg(feature = "test-util")]
#[doc(hidden)]
pub mod raft;
mod reader;
mod readiness;
mod replica;
mod resp;
mod role;
#[cfg(not(feature = "test-util"))]
#[expect(unreachable_pub, reason = "what the simulation and the fault tests reach")]
#[expect(unused_imports, reason = "what only they need")]
mod runtime;
#[cfg(feature = "test-util")]
#[doc(hidden)]
pub mod runtime;
mod server;
mod service;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub mod simulation;
mod start;
mod store;
mod timeouts;
mod timers;
mod token_floor;
mod waiters;

pub use access::{PasswordError, UsersError};
pub use backup::{
    Backup, BackupError, BackupSummary, HoldOff, RestoreConfig, RestoreError, Restored, restore, verify,
};
pub use config::{
    ClusterConfig, ClusterConfigError, DEFAULT_NODE, PeerTls, SnapshotCadence, StorageConfig, StoreConfig,
};
pub use error::StoreError;
pub use events::{LeaseEvent, LeaseEventKind};
pub use formation::FormationError;
pub use lease_tls::{Identity, TlsError};
pub use limit_overrides::LimitOverrides;
pub use members::{MemberChange, MemberError};
pub use metrics::{Gauges, Metrics};
pub use peers::OtherCluster;
pub use quotas::QuotasError;
pub use raft::data_dir::DataDirError;
pub use raft::error::StartError as RaftStartError;
pub use raft::failure::NodeFailure;
pub use resp::Flushing;
pub use server::{Encryption, Exposure, Ready, Server, ServerConfig, ServerError};
pub use service::{CallError, NamedScript, ScriptCall, Stored, TtlAnswer};
pub use start::StartError;
pub use store::{LeaseStore, MemberStatus, NodeStatus, PeerProgress, Standing, Store};
pub use timeouts::{RaftTimeouts, RaftTimeoutsError};
pub use token_floor::{FloorError, TokenFloor};

pub use lease_core::wire::{AcquireCommand, AcquireReply};
pub use lease_core::{Database, FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId, Ttl};

/// The runtime that a [`Store`] runs on; a [`LeaseStore`] runs on tokio. For generic code and the simulation.
#[doc(hidden)]
pub use runtime::{Rt, Tokio};

/// The names of the trace target `crash_point`. For the fault tests.
#[doc(hidden)]
pub use crash_point::CrashPoint;

#[cfg(test)]
mod tests;
