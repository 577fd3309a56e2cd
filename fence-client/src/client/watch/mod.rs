//! Streams lease events, on either transport. The caller decides how to handle gaps.

#[cfg(any(test, feature = "embedded"))]
mod embedded;
mod tcp;

use std::io;
use std::sync::Arc;

use lease_core::Fence;
use lease_core::wire::{HistoryEvent, LossReason as EndReason};

use self::tcp::TcpWatch;
use crate::error::ConnectError;
use crate::transport::error::CallError;
use crate::transport::tcp::link::Dialer;

/// A change to a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseEvent {
    /// The lease name and token.
    pub fence: Fence,
    /// The event type.
    pub event: HistoryEvent,
    /// Why the lease ended; `None` for other events.
    pub reason: Option<EndReason>,
}

/// A stream of lease events, created by [`FenceClient::watch`](crate::FenceClient::watch) or
/// [`ClientBuilder::watch`](crate::ClientBuilder::watch).
///
/// Events are hints; rely on the fencing token for correctness. Events that occur while disconnected are not replayed.
#[derive(Debug)]
pub struct Watch(Source);

#[derive(Debug)]
enum Source {
    None,
    Tcp(Box<TcpWatch>),
    #[cfg(any(test, feature = "embedded"))]
    Embedded(embedded::EmbeddedWatch),
}

/// Where a client's lease events come from.
#[derive(Debug, Clone)]
pub(super) enum Events {
    None,
    Tcp(Arc<Dialer>),
    #[cfg(any(test, feature = "embedded"))]
    Embedded(lease_store::LeaseStore, lease_core::Database),
}

/// The leases that a watch follows.
#[derive(Debug, Clone)]
pub(super) enum Names {
    One(Vec<u8>),
    Prefix(Vec<u8>),
}

impl Names {
    pub(super) fn parse(names: &[u8]) -> Self {
        match names.strip_suffix(b"*") {
            Some(start) => Self::Prefix(start.to_vec()),
            None => Self::One(names.to_vec()),
        }
    }
}

impl Events {
    pub(super) fn watch(&self, names: Names) -> Watch {
        Watch(match self {
            Self::None => Source::None,
            Self::Tcp(dialer) => Source::Tcp(Box::new(TcpWatch::new(dialer.independent(), &names))),
            #[cfg(any(test, feature = "embedded"))]
            Self::Embedded(store, database) => Source::Embedded(embedded::EmbeddedWatch {
                store: store.clone(),
                database: *database,
                names,
                changes: None,
            }),
        })
    }
}

impl Watch {
    /// Subscribes, preferring a server that has a leader. A server that failed earlier is tried last.
    ///
    /// # Errors
    /// [`ConnectError::Unreachable`]: no server accepted the subscription, none has regained a leader since
    /// [`Watch::next`] reported its loss, or the embedded store has stopped.
    ///
    /// # Cancel safety
    /// Cancel safe: the watch is left disconnected.
    pub async fn begin(&mut self) -> Result<(), ConnectError> {
        let begun = match &mut self.0 {
            Source::None => Err(CallError::Stopped),
            Source::Tcp(watch) => watch.begin().await,
            #[cfg(any(test, feature = "embedded"))]
            Source::Embedded(watch) => watch.begin(),
        };
        begun.map_err(|source| ConnectError::Unreachable { source })
    }

    /// Waits for the next event.
    ///
    /// # Errors
    /// The connection is lost, the watch has fallen behind, or the node has had no leader for several seconds. Events may
    /// be missing; call [`Watch::begin`] to continue.
    ///
    /// # Cancel safety
    /// Cancel safe: no event is lost.
    pub async fn next(&mut self) -> io::Result<LeaseEvent> {
        match &mut self.0 {
            Source::None => Err(io::ErrorKind::NotConnected.into()),
            Source::Tcp(watch) => watch.next().await,
            #[cfg(any(test, feature = "embedded"))]
            Source::Embedded(watch) => watch.next().await,
        }
    }
}
