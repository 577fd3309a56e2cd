//! Leases with linearizable fencing tokens, replicated by Raft: embedded library and Redis-protocol server.
//!
//! ```
//! use lease_store::requests::{AcquireCommand, AcquireReply, Database, InvalidValue, LeaseName, OwnerId, Ttl};
//! use lease_store::{LeaseStore, StoreConfig};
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
//! [`LeaseStore`] or a server address. The guarantees are described in `docs/start/overview.md`.
//!
//! [`LeaseStore`] is the embedded store, [`StoreConfig`] configures it, and [`Server`] adds network listeners. The
//! `test-util` feature adds the simulated runtime, disk and network. Items hidden from this documentation are unstable.
//!
//! The [modules](#modules) group the rest of the API by topic. Their names can also be imported from the crate root, except
//! those of `command_line`.
//!
//! To embed the store with fewer dependencies, disable the default features. [`Server`] needs the feature `server`.

#![cfg_attr(
    not(feature = "command-line"),
    allow(
        dead_code,
        unused_imports,
        reason = "some internals serve only the listeners or the program"
    )
)]
#![cfg_attr(
    not(feature = "test-util"),
    allow(
        unreachable_pub,
        reason = "some internals are exported only for the simulation"
    )
)]

mod api;
mod cluster;
#[cfg(feature = "command-line")]
pub mod command_line;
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
#[cfg(feature = "server")]
mod server;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub mod testing;

pub use api::service::CallError;
pub use api::start::StartError;
pub use api::store::{LeaseStore, Store};
pub use config::{ClusterConfig, StoreConfig};
pub use node::error::StoreError;
#[cfg(feature = "server")]
pub use server::{Server, ServerConfig, ServerError};

// Every name is also available at the root. rustdoc shows each glob as one line.
pub use failures::*;
pub use listeners::*;
pub use requests::*;
pub use settings::*;

/// The causes of a failed start or a stopped node.
pub mod failures {
    pub use crate::cluster::formation::FormationError;
    pub use crate::peers::OtherCluster;
    pub use crate::raft::data_dir::DataDirError;
    pub use crate::raft::error::StartError as RaftStartError;
    pub use crate::raft::failure::NodeFailure;
}

/// The addresses, TLS, access control and Sentinel settings of a server.
pub mod listeners {
    pub use crate::config::sentinel::{HostPort, SentinelConfig, SentinelConfigError, ServiceName};
    #[cfg(feature = "server")]
    pub use crate::server::{
        Encryption, Exposure, Ready,
        access::{PasswordError, UsersError},
        quotas::QuotasError,
        resp::Flushing,
    };
    pub use lease_tls::{Identity, TlsError};
}

/// The arguments and replies of calls on a [`Store`].
pub mod requests {
    pub use lease_core::wire::{AcquireCommand, AcquireReply};
    pub use lease_core::{Database, FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId, Ttl};
}

/// The parts of a [`StoreConfig`] and a [`ClusterConfig`].
pub mod settings {
    pub use crate::config::limit_overrides::LimitOverrides;
    pub use crate::config::timeouts::{RaftTimeouts, RaftTimeoutsError};
    pub use crate::config::token_floor::{FloorError, TokenFloor};
    pub use crate::config::{ClusterConfigError, PeerTls, SnapshotCadence, StorageConfig};
}

/// For the embedded transport of fence-client.
#[doc(hidden)]
pub use api::service::Changes;

/// The runtime that a [`Store`] runs on; a [`LeaseStore`] runs on tokio. For generic code and the simulation.
#[doc(hidden)]
pub use runtime::{Rt, Tokio};

/// For the simulation.
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub use {
    api::members::MemberChange,
    api::service::{NamedScript, ScriptCall},
    api::store::Standing,
    cluster::formation::{InitError, Initialized, Startup},
};

/// The names of the trace target `crash_point`. For the fault tests.
#[doc(hidden)]
pub use disk::crash_point::CrashPoint;

#[cfg(test)]
mod tests;
