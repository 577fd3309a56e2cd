//! Socket options, and a connection limit that silent connections cannot exhaust.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Idle time before the first keepalive probe.
pub const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
/// Detects a vanished host after 90 s.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(KEEPALIVE_IDLE)
    .with_interval(Duration::from_secs(10))
    .with_retries(3);
/// The default of 128 overflows when the clients of a failed server reconnect at once, and each retry takes a second.
const BACKLOG: u32 = 4_096;

/// Listens on `address` with a large backlog.
///
/// # Errors
/// The address cannot be bound.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Enables TCP keepalive and disables Nagle's algorithm.
pub fn configure(socket: &TcpStream) {
    // These fail only on a broken connection, which its first read reports.
    let _ = socket.set_nodelay(true);
    let _ = SockRef::from(socket).set_tcp_keepalive(&KEEPALIVE);
}

/// A listener's connection limit. At the limit, a new connection replaces the oldest one that is not protected.
#[derive(Debug)]
pub struct Slots {
    free: Arc<Semaphore>,
    /// Oldest first.
    unprotected: VecDeque<Weak<Slot>>,
}

/// One connection's share of the limit. Dropping it frees the share.
#[derive(Debug)]
pub struct Slot {
    protected: AtomicBool,
    evicted: Notify,
    _permit: OwnedSemaphorePermit,
}

impl Slots {
    /// Allows `max` connections.
    #[must_use]
    pub fn new(max: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(max)),
            unprotected: VecDeque::new(),
        }
    }

    /// Returns a slot, or `None` if every slot is protected. Waits for an evicted connection to close, so open
    /// descriptors stay within the limit.
    ///
    /// # Cancel safety
    /// A connection may have been evicted.
    pub async fn admit(&mut self) -> Option<Arc<Slot>> {
        self.unprotected.retain(|slot| {
            slot.upgrade()
                .is_some_and(|slot| !slot.protected.load(Ordering::Relaxed))
        });
        if self.free.available_permits() == 0
            && let Some(oldest) = self.unprotected.pop_front()?.upgrade()
        {
            oldest.evicted.notify_one();
        }
        let slot = Arc::new(Slot {
            protected: AtomicBool::new(false),
            evicted: Notify::new(),
            _permit: Arc::clone(&self.free).acquire_owned().await.ok()?,
        });
        self.unprotected.push_back(Arc::downgrade(&slot));
        Some(slot)
    }
}

impl Slot {
    /// Exempts the connection from future evictions.
    pub fn protect(&self) {
        self.protected.store(true, Ordering::Relaxed);
    }

    /// Runs `connection` until it ends, or drops it and returns `None` on eviction. Only `connection` may hold other
    /// references to this slot.
    ///
    /// # Cancel safety
    /// Drops `connection`.
    pub async fn run<T>(self: Arc<Self>, connection: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            ended = connection => Some(ended),
            () = self.evicted.notified() => None,
        }
    }
}
