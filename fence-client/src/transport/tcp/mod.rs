//! The TCP transport. It has one connection for short requests, one for renewals, and one for each waiting
//! acquire.

pub(crate) mod addresses;
pub(crate) mod cluster_id;
mod connection;
pub(crate) mod endpoint;
pub(crate) mod failover;
pub(crate) mod handshake;
mod health_probe;
mod leader_search;
pub(crate) mod link;
pub(crate) mod password;
mod selector;
pub(crate) mod socket;

use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::runtime::backoff::Backoff;
use crate::runtime::clock::timer_now;
use crate::transport::error::CallError;
use crate::transport::tcp::link::{Dialer, Dialled, Link};
use crate::transport::{Answered, Call, Command, Lane, Request, Transport};

/// The most connections of finished waits that are kept for reuse.
pub(crate) const IDLE_MAX: usize = 8;
/// The most copies of renewals in flight. The bound keeps a client with many leases from flooding a slow
/// store.
const COPIES_MAX: usize = 4;

/// A client's connections.
#[derive(Debug)]
pub(crate) struct Tcp {
    control: Link,
    renewal: Link,
    copies: Semaphore,
    waits: Waits,
    _health_probe: Option<oneshot::Sender<()>>,
}

impl Tcp {
    /// Starts the health probe if there are several endpoints. Connections for requests are opened on first
    /// use.
    pub(crate) fn new(dialer: Arc<Dialer>, backoff: Backoff) -> Self {
        let health_probe = health_probe::spawn(Arc::clone(&dialer));
        Self {
            control: Link::new(Arc::clone(&dialer), Some(backoff)),
            // No backoff here: the watchdog schedules its retries to fit each lease's TTL.
            renewal: Link::new(Arc::clone(&dialer), None),
            copies: Semaphore::new(COPIES_MAX),
            waits: Waits {
                dialer,
                idle: Mutex::default(),
                lent: Mutex::default(),
            },
            _health_probe: health_probe,
        }
    }

    /// Opens the connection for short requests, retrying for `budget`. Every server is tried at least once.
    pub(crate) async fn connect(&self, budget: Duration) -> Result<(), CallError> {
        let mut expired = pin!(sleep_while_running(budget));
        let mut last_error = None;
        loop {
            let mut attempt = pin!(self.control.connection());
            let result = tokio::select! {
                biased;
                () = &mut expired => match last_error {
                    Some(error) => return Err(error),
                    None => return attempt.await.map(drop),
                },
                result = &mut attempt => result,
            };
            match result {
                Err(error) if !error.is_misconfiguration() => last_error = Some(error),
                result => return result.map(drop),
            }
        }
    }
}

/// Sleeps in steps, so that a period in which the runtime was blocked counts as one step at most.
async fn sleep_while_running(time: Duration) {
    const STEPS: u32 = 20;
    for _ in 0..STEPS {
        sleep(time / STEPS).await;
    }
}

impl Transport for Tcp {
    fn call(&self, lane: Lane, request: Request) -> Call<'_> {
        let borrow = move |other: &Link| other.lend().or_else(|| self.waits.lend());
        match lane {
            Lane::Control => Box::pin(self.control.call(request, move || borrow(&self.renewal))),
            Lane::Renewal => Box::pin(
                self.renewal
                    .call_until_new_leader(request, move || borrow(&self.control)),
            ),
            Lane::RenewalCopy => Box::pin(async move {
                let _permit = self.copies.try_acquire().map_err(|_| CallError::Withdrawn)?;
                self.renewal.call_on_new_connection(request).await
            }),
            Lane::Wait => Box::pin(self.waits.call(request)),
        }
    }

    fn takes_copies(&self) -> bool {
        true
    }
}

/// The connections of waiting acquires.
///
/// Abandoning a wait closes its connection, which tells the server to cancel it. A wait also closes its
/// connection if the server stops answering. It keeps its place in the queue when it is retried elsewhere
/// with the same request id.
#[derive(Debug)]
struct Waits {
    dialer: Arc<Dialer>,
    idle: Mutex<Vec<Dialled>>,
    /// A connection that carries no more waits, because other requests depend on it.
    lent: Mutex<Option<Dialled>>,
}

impl Waits {
    async fn call(&self, request: Request) -> Result<Answered, CallError> {
        let (patience, asked_at) = (request.patience, timer_now());
        let expires = asked_at + patience;
        let idle = self.take_idle();
        let is_reused = idle.is_some();
        let dialled = match idle {
            Some(dialled) => dialled,
            None => timeout_at(expires, self.dialer.dial())
                .await
                .unwrap_or(Err(CallError::NotSent { patience }))?,
        };
        let waiting = self.dialer.failover.waiting(dialled.choice.index);
        let answered = tokio::select! {
            biased;
            Err(error) = self.check_alive(&dialled, expires), if is_reused => return Err(error),
            answered = self.dialer.call(&dialled, request, expires) => answered?,
            () = waiting.silence() => return Err(CallError::NoAnswer { patience: timer_now() - asked_at }),
        };
        self.keep(dialled);
        Ok(answered)
    }

    /// A wait on a silently dropped connection looks like a wait for a held name. A `PING` that is pipelined before it
    /// tells them apart without another round trip.
    async fn check_alive(&self, dialled: &Dialled, expires: Instant) -> Result<(), CallError> {
        let patience = self.dialer.connect_timeout;
        let ping = self
            .dialer
            .call(dialled, Request::new(Command::Ping, patience), expires);
        let answered = timeout(patience, ping)
            .await
            .unwrap_or(Err(CallError::NoAnswer { patience }));
        if answered.is_err() {
            // The other connections have been idle for even longer.
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        answered.map(drop)
    }

    /// Lends the connection of a finished wait.
    fn lend(&self) -> Option<Dialled> {
        let is_open = |dialled: &Dialled| !dialled.connection.is_closed();
        let mut lent = self.lent.lock().unwrap_or_else(PoisonError::into_inner);
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(is_open);
        *lent = lent.take().filter(is_open).or_else(|| idle.pop());
        lent.clone()
    }

    fn take_idle(&self) -> Option<Dialled> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|dialled| self.dialer.is_good(dialled));
        idle.pop()
    }

    fn keep(&self, dialled: Dialled) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() < IDLE_MAX {
            idle.push(dialled);
        }
    }
}
