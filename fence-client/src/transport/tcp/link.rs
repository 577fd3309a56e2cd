//! A connection that is opened on demand, and reopened after a failure.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lease_core::wire::{ErrorWord, LeaseVerb, Reply, ReplyDecoder};
use lease_process::dns::{REFRESH_WITHIN, Resolver};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, OnceCell};
use tokio::time::{Instant, timeout, timeout_at};

use crate::runtime::backoff::Backoff;
use crate::runtime::clock::{Clock, timer_now};
use crate::runtime::random::jitter;
use crate::transport::error::CallError;
use crate::transport::tcp::addresses::AddressOrder;
use crate::transport::tcp::cluster_id::{ClusterGuard, Identity};
use crate::transport::tcp::connection::Connection;
use crate::transport::tcp::failover::{Choice, Failover};
use crate::transport::tcp::handshake::{Handshake, HandshakeFailed};
use crate::transport::tcp::leader_search::new_leader;
use crate::transport::tcp::socket::{Encryption, Socket};
use crate::transport::{Answered, Command, Request};

/// How long the check of the server list waits for a name. A slower one is checked when the client connects to it.
const CHECK_NAMES_WITHIN: Duration = Duration::from_millis(250);

/// Opens connections to the servers of one client.
#[derive(Debug)]
pub(crate) struct Dialer {
    pub(crate) failover: Failover,
    pub(crate) guard: ClusterGuard,
    /// One for each endpoint.
    pub(crate) resolvers: Vec<(Resolver, AddressOrder)>,
    /// How long to wait for a host name that has never resolved.
    pub(crate) lookup_timeout: Duration,
    pub(crate) encryption: Encryption,
    pub(crate) handshake: Handshake,
    /// The index of an endpoint that the password must not be sent to, once the list has been checked.
    pub(crate) refused: OnceCell<Option<usize>>,
    /// How long one server may take to answer a new connection's handshake.
    pub(crate) connect_timeout: Duration,
    pub(crate) clock: Clock,
}

/// A connection, and the server at its other end.
#[derive(Debug, Clone)]
pub(crate) struct Dialled {
    pub(crate) connection: Connection,
    pub(crate) choice: Choice,
    identity: Arc<Identity>,
}

/// A socket that has completed its handshake.
#[derive(Debug)]
pub(crate) struct Greeted {
    pub(crate) stream: Socket,
    /// Positioned at the start of the server's next reply.
    pub(crate) decoder: ReplyDecoder,
    pub(super) identity: Identity,
}

impl Dialer {
    /// A dialer with the same settings, whose failures do not move this one to another server.
    pub(crate) fn independent(&self) -> Self {
        Self {
            failover: self.failover.independent(),
            guard: self.guard.clone(),
            resolvers: self.resolvers.clone(),
            encryption: self.encryption.clone(),
            handshake: self.handshake.clone(),
            refused: self.refused.clone(),
            clock: self.clock.clone(),
            ..*self
        }
    }

    /// Opens a connection to the server that [`Dialer::greet`] finds.
    pub(crate) async fn dial(&self) -> Result<Dialled, CallError> {
        let (greeted, choice) = self.greet().await?;
        Ok(self.dialled(greeted, choice))
    }

    fn dialled(&self, greeted: Greeted, choice: Choice) -> Dialled {
        let identity = Arc::new(greeted.identity.clone());
        let connection = self.open(greeted);
        Dialled {
            connection,
            choice,
            identity,
        }
    }

    /// Completes a handshake with one server. Tries each server at most once, starting with the one in use.
    ///
    /// If the future is dropped, the server being tried counts as failed. A caller with a short timeout
    /// therefore still reaches every server over successive calls.
    pub(crate) async fn greet(&self) -> Result<(Greeted, Choice), CallError> {
        self.check_plain_text().await?;
        let mut last = CallError::Stopped;
        for _ in 0..self.failover.len() {
            let choice = self.failover.current();
            let trying = self.failover.trying(choice);
            match self.greet_one(choice.index).await {
                Ok(greeted) => {
                    trying.succeeded();
                    return Ok((greeted, choice));
                }
                // The servers disagree, and all of them have been asked.
                Err(error @ CallError::WrongCluster { .. }) if self.guard.current().is_none() => {
                    return Err(error);
                }
                Err(error) => {
                    tracing::debug!(%error, "connection failed");
                    if !matches!(
                        (&last, &error),
                        (
                            CallError::WrongCluster { .. } | CallError::PlainTextPassword { .. },
                            CallError::Connect { .. }
                        )
                    ) {
                        last = error;
                    }
                }
            }
        }
        Err(last)
    }

    /// Whether the password may be sent to `peer`. A connection to the wildcard address stays on this host.
    fn may_greet(&self, peer: IpAddr) -> bool {
        let peer = peer.to_canonical();
        self.may_greet_any() || peer.is_loopback() || peer.is_unspecified()
    }

    fn may_greet_any(&self) -> bool {
        self.encryption.is_on() || !self.handshake.is_confidential()
    }

    /// Fails if any listed server would be refused the password, which would otherwise show only at a failover.
    async fn check_plain_text(&self) -> Result<(), CallError> {
        if self.may_greet_any() {
            return Ok(());
        }
        let find = || async {
            let lookups = self.resolvers.iter();
            let lookups = lookups.map(|(resolver, _)| resolver.resolve(REFRESH_WITHIN, CHECK_NAMES_WITHIN));
            let is_refused = |found: &io::Result<Vec<SocketAddr>>| {
                found
                    .iter()
                    .flatten()
                    .any(|address| !self.may_greet(address.ip()))
            };
            join_all(lookups).await.iter().position(is_refused)
        };
        let refused = *self.refused.get_or_init(find).await;
        match refused.and_then(|index| self.failover.endpoint(index)) {
            Some(endpoint) => Err(CallError::PlainTextPassword {
                endpoint: endpoint.to_string(),
            }),
            None => Ok(()),
        }
    }

    /// Whether a connection is open, and leads to the server and the cluster in use.
    pub(crate) fn is_good(&self, dialled: &Dialled) -> bool {
        !dialled.connection.is_closed()
            && self.failover.is_current(dialled.choice)
            && self.guard.accepts(&dialled.identity)
    }

    /// Sends one request on a connection. The client fails over if the server does not answer or cannot serve
    /// it.
    pub(crate) async fn call(
        &self,
        dialled: &Dialled,
        request: Request,
        expires: Instant,
    ) -> Result<Answered, CallError> {
        if !self.guard.accepts(&dialled.identity) {
            return Err(CallError::NotSent {
                patience: request.patience,
            });
        }
        let request = self.guard.hold_off(request)?;
        // The client may have left this server and returned to it since the connection was made.
        let current = self.failover.current();
        let choice = if current.index == dialled.choice.index {
            current
        } else {
            dialled.choice
        };
        let answered = dialled.connection.call(request, expires).await;
        match &answered {
            Err(CallError::NoAnswer { .. }) => self.failover.found_silent(dialled.choice.index),
            Err(CallError::Broken { .. }) => self.failover.leave(choice),
            Ok(Answered { reply, .. }) if cannot_serve(reply) => self.failover.leave(choice),
            Ok(_) | Err(_) => {}
        }
        answered
    }

    /// Whether an address of this server is known.
    pub(crate) fn is_resolved(&self, index: usize) -> bool {
        self.resolvers
            .get(index)
            .is_some_and(|(resolver, _)| resolver.is_resolved())
    }

    pub(super) fn open(&self, greeted: Greeted) -> Connection {
        Connection::open(greeted.stream, greeted.decoder, self.clock.clone())
    }

    /// Completes a handshake with one server, and refuses the server if it belongs to another cluster.
    pub(super) async fn greet_one(&self, index: usize) -> Result<Greeted, CallError> {
        let greeted = self.greet_unchecked(index).await?;
        self.guard.admit(self, index, &greeted.identity).await?;
        Ok(greeted)
    }

    pub(super) async fn greet_unchecked(&self, index: usize) -> Result<Greeted, CallError> {
        let endpoint = self.failover.endpoint(index).ok_or(CallError::Stopped)?;
        let (resolver, order) = self.resolvers.get(index).ok_or(CallError::Stopped)?;
        let failed = |source: io::Error| CallError::Connect {
            endpoint: endpoint.to_string(),
            source,
        };
        let addresses = resolver.resolve(REFRESH_WITHIN, self.lookup_timeout).await;
        let addresses = addresses.map_err(failed)?;
        let greet = |address| self.greet_address(address, &endpoint.host);
        let greeted = order.race(addresses, greet).await;
        greeted.map_err(|error| match error {
            HandshakeFailed::Io(error) => failed(error),
            HandshakeFailed::PlainTextPassword => CallError::PlainTextPassword {
                endpoint: endpoint.to_string(),
            },
            HandshakeFailed::Garbled(source) => failed(io::Error::new(io::ErrorKind::InvalidData, source)),
            HandshakeFailed::Refused(reply) => CallError::Greeting {
                endpoint: endpoint.to_string(),
                reply,
            },
        })
    }

    async fn greet_address(&self, address: SocketAddr, host: &str) -> Result<Greeted, HandshakeFailed> {
        let greeting = timeout(self.connect_timeout, async {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            if !self.may_greet(stream.peer_addr()?.ip()) {
                return Err(HandshakeFailed::PlainTextPassword);
            }
            let mut stream = self.encryption.of(stream, host).await?;
            let (decoder, identity) = self.handshake.exchange(&mut stream).await?;
            Ok(Greeted {
                stream,
                decoder,
                identity,
            })
        });
        greeting.await.map_err(io::Error::from)?
    }
}

/// Whether `reply` says that the server has no leader or got no answer from it. Another server may then
/// succeed.
fn cannot_serve(reply: &Reply) -> bool {
    let Reply::Error(error) = reply else {
        return false;
    };
    matches!(error.word(), Some(ErrorWord::ClusterDown | ErrorWord::Unknown))
}

/// Maintains one connection to the server in use.
#[derive(Debug)]
pub(crate) struct Link {
    dialer: Arc<Dialer>,
    /// The delay before dialling again after a failure. `None` leaves it to the caller.
    backoff: Option<Backoff>,
    state: Mutex<State>,
    /// A connection that has overtaken the one in `state`, which stays locked while it is being dialled.
    replacement: Mutex<Option<Dialled>>,
    /// Lists stay on this connection until it fails, even if the client moves, because a cursor belongs to its node.
    listing: Mutex<Option<Dialled>>,
}

#[derive(Debug, Default)]
struct State {
    dialled: Option<Dialled>,
    failures: u32,
    not_before: Option<Instant>,
}

impl Link {
    pub(crate) fn new(dialer: Arc<Dialer>, backoff: Option<Backoff>) -> Self {
        Self {
            dialer,
            backoff,
            state: Mutex::default(),
            replacement: Mutex::default(),
            listing: Mutex::default(),
        }
    }

    /// Sends one request, connecting first if necessary. If connecting fails with a retryable error, such as
    /// the server's connection limit, the request uses the connection that `other` lends.
    pub(crate) async fn call(
        &self,
        request: Request,
        other: impl FnOnce() -> Option<Dialled>,
    ) -> Result<Answered, CallError> {
        let patience = request.patience;
        let expires = timer_now() + patience;
        let dialled = timeout_at(expires, self.connection())
            .await
            .map_err(|_| CallError::NotSent { patience })?
            .or_else(|error| error.is_retryable().then(other).flatten().ok_or(error))?;
        if request.verb == LeaseVerb::Force {
            // This request may not be repeatable, so it must not be the one that finds the connection dead.
            let ping = self
                .dialer
                .call(&dialled, Request::new(Command::Ping, patience), expires);
            ping.await.map_err(|_| CallError::NotSent { patience })?;
        }
        if request.verb == LeaseVerb::List {
            return self.list(dialled, request, expires).await;
        }
        self.dialer.call(&dialled, request, expires).await
    }

    async fn list(
        &self,
        current: Dialled,
        request: Request,
        expires: Instant,
    ) -> Result<Answered, CallError> {
        let dialled = {
            let mut listing = self.listing.lock().await;
            listing.take_if(|earlier| earlier.connection.is_closed());
            listing.get_or_insert(current).clone()
        };
        let answered = self.dialer.call(&dialled, request, expires).await;
        if !answered.as_ref().is_ok_and(|it| !cannot_serve(&it.reply)) {
            *self.listing.lock().await = None;
        }
        answered
    }

    /// Like [`Link::call`], but abandons a slow request as soon as there is a new leader.
    pub(crate) async fn call_until_new_leader(
        &self,
        request: Request,
        other: impl FnOnce() -> Option<Dialled>,
    ) -> Result<Answered, CallError> {
        tokio::select! {
            biased;
            answered = self.call(request, other) => return answered,
            () = new_leader(&self.dialer) => {}
        }
        // Replies come in order, so the abandoned request would delay the next one.
        self.state.lock().await.dialled = None;
        Err(CallError::LeaderChanged)
    }

    /// Sends one request on a new connection to the leader. If it succeeds, later requests use that connection.
    pub(crate) async fn call_on_new_connection(&self, request: Request) -> Result<Answered, CallError> {
        let (dialer, expires) = (&self.dialer, timer_now() + request.patience);
        let choice = dialer.failover.leader();
        let dialled = dialer.dialled(dialer.greet_one(choice.index).await?, choice);
        let answered = dialled.connection.call(request, expires).await?;
        if !matches!(answered.reply, Reply::Error(_)) {
            dialer.failover.served(choice.index);
            *self.replacement.lock().await = Some(dialled);
        }
        Ok(answered)
    }

    /// The connection, if there is an open one and no other is being made.
    pub(crate) fn lend(&self) -> Option<Dialled> {
        let dialled = self.state.try_lock().ok()?.dialled.clone();
        dialled.filter(|dialled| !dialled.connection.is_closed())
    }

    /// Returns a connection to the server in use, and opens one if necessary. An earlier connection stays
    /// open while requests wait for replies on it.
    pub(crate) async fn connection(&self) -> Result<Dialled, CallError> {
        let mut state = self.state.lock().await;
        let replacement = self.replacement.lock().await.take();
        let standing = replacement
            .or(state.dialled.take())
            .filter(|dialled| self.dialer.is_good(dialled));
        if let Some(dialled) = standing {
            return Ok(state.dialled.insert(dialled).clone());
        }
        if let Some(not_before) = state.not_before {
            tokio::time::sleep_until(not_before).await;
        }
        match self.dialer.dial().await {
            Ok(dialled) => {
                *state = State {
                    dialled: Some(dialled.clone()),
                    ..State::default()
                };
                Ok(dialled)
            }
            Err(error) => {
                state.failures = state.failures.saturating_add(1);
                let delay = |backoff: Backoff| timer_now() + backoff.delay(state.failures, jitter());
                state.not_before = self.backoff.map(delay);
                Err(error)
            }
        }
    }
}
