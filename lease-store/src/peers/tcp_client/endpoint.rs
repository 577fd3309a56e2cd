//! Connects to a `host:port`, using the last good addresses while DNS is slow or failing.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::{mpsc, watch};

use crate::runtime::{AsyncRuntime, Rt, Tokio};

/// Followers rarely dial each other, and need current addresses when the leader fails.
const REFRESH_EVERY: Duration = Duration::from_secs(30);
/// How long a connection waits for a lookup when addresses are cached.
const REFRESH_WITHIN: Duration = Duration::from_millis(50);
/// How long it waits when none are. The lookup itself continues.
const FIRST_LOOKUP_WITHIN: Duration = Duration::from_secs(2);
/// The TCP connect timeout for each address.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);

/// One address of a peer, shared by its lanes.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) address: String,
    resolved: watch::Receiver<Vec<SocketAddr>>,
    refresh: mpsc::Sender<()>,
    last_good: Mutex<Option<SocketAddr>>,
}

impl Endpoint {
    /// A host name is resolved by a task of `node` until the endpoint is dropped.
    pub(super) fn new(node: u64, address: &str) -> Arc<Self> {
        let literal = address.parse::<SocketAddr>().ok();
        let (results, resolved) = watch::channel(Vec::from_iter(literal));
        let (refresh, requests) = mpsc::channel(1);
        if literal.is_none() {
            drop(Tokio::spawn_on(
                node,
                resolve(address.to_owned(), results, requests),
            ));
        }
        Arc::new(Self {
            address: address.to_owned(),
            resolved,
            refresh,
            last_good: Mutex::default(),
        })
    }

    /// The addresses to try, in order.
    pub(super) async fn candidates(&self) -> Vec<SocketAddr> {
        let mut resolved = self.resolved.clone();
        let is_cached = !resolved.borrow_and_update().is_empty();
        // For a literal address both channels are closed, so nothing waits.
        let _ = self.refresh.try_send(());
        let within = if is_cached {
            REFRESH_WITHIN
        } else {
            FIRST_LOOKUP_WITHIN
        };
        let _ = Tokio::timeout(within, resolved.changed()).await;
        let mut candidates = resolved.borrow().clone();
        let last_good = *self.last_good.lock().unwrap_or_else(PoisonError::into_inner);
        // First while DNS still lists it, otherwise last.
        candidates.sort_by_key(|address| Some(*address) != last_good);
        candidates.extend(last_good.filter(|address| !candidates.contains(address)));
        candidates
    }

    /// Records that the right peer completed a handshake at `address`.
    pub(super) fn confirm(&self, address: SocketAddr) {
        *self.last_good.lock().unwrap_or_else(PoisonError::into_inner) = Some(address);
    }
}

pub(super) async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let connected = Tokio::timeout(CONNECT_WITHIN, TcpStream::connect(address)).await;
    let stream = connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Runs one lookup at a time, so a hung resolver occupies one thread per name.
async fn resolve(address: String, results: watch::Sender<Vec<SocketAddr>>, mut requests: mpsc::Receiver<()>) {
    let mut is_failing = false;
    loop {
        let found = lookup_host(&address).await.map(Vec::from_iter);
        if let (Err(error), false) = (&found, is_failing) {
            tracing::warn!(address, %error, "cannot resolve peer; using its last known address, if any");
        }
        is_failing = found.is_err();
        // A failure wakes the waiting lanes too.
        results.send_modify(|cached| {
            if let Ok(found) = found {
                *cached = found;
            }
        });
        if let Ok(None) = Tokio::timeout(REFRESH_EVERY, requests.recv()).await {
            return;
        }
    }
}
