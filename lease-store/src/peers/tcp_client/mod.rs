//! Calls peers over TCP.
//!
//! The first call to a peer on a lane starts a task that owns that lane's connection. Every call has a
//! timeout and every lane has a bounded mailbox, so calls to a slow or dead peer fail instead of
//! accumulating.

mod admission;
mod endpoint;
mod keepalive;
mod lane;
mod reverse;
mod session;
mod slow_link;
mod ticket;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, mpsc, oneshot, watch};

use self::endpoint::Endpoint;
use self::lane::LaneTask;
use self::reverse::Spare;
use self::slow_link::SlowLink;
use self::ticket::{Call, Ticket};
use super::callers::{Callers, ProcessId};
use super::identity::PeerIdentity;
use super::transport::{Kind, Lane, NotSent, PeerError, PeerTransport, Sighting, Source};
use crate::runtime::{AsyncRuntime, Rt, Tokio};

/// The most calls that may be queued for one lane. Raft has one or two in flight, and forwarded requests are
/// batched.
const MAILBOX_DEPTH: usize = 256;

/// The TCP transport of one node. Clones share its connections, which close on [`TcpPeers::stop`] or when the
/// last clone is dropped.
#[derive(Debug, Clone)]
pub struct TcpPeers {
    shared: Arc<Shared>,
    round_trip_max: Duration,
}

#[derive(Debug)]
struct Shared {
    identity: PeerIdentity,
    /// `None` once stopped.
    peers: Mutex<Option<BTreeMap<u64, Peer>>>,
    /// Woken when [`Peer::is_blocked`] is set.
    peer_blocked: Notify,
}

/// The state of one peer. Dropping it closes the connections to that peer.
#[derive(Debug, Default)]
struct Peer {
    /// The address in the membership, which is always dialled first.
    member: Option<Arc<Endpoint>>,
    /// The address in `--cluster`. It is used to form the cluster, and to reconnect a cluster that has moved
    /// without a quorum to record the new addresses.
    configured: Option<Arc<Endpoint>>,
    /// Affects only what is logged. A removed peer can still call.
    relation: Relation,
    lanes: BTreeMap<Lane, LaneHandle>,
    callers: Callers,
    /// A copy of `callers`, on which the lanes wait.
    published: watch::Sender<Callers>,
    /// The caller that was last logged as absent from the member's address.
    refused: Option<ProcessId>,
    /// The process that was last logged as replaced.
    replaced: Option<ProcessId>,
    /// Ends the lanes' pauses between attempts to connect.
    redial: Arc<Notify>,
    keepalive_at: Option<<Tokio as AsyncRuntime>::Instant>,
    /// Whether the peer cannot call this node, and the server has yet to open reverse connections for it.
    is_blocked: bool,
    /// The admitted process, if it has opened reverse connections.
    reversed_by: Option<ProcessId>,
}

/// Whether the membership lists both this node and a peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Relation {
    #[default]
    Outsider,
    Member,
}

/// A handle to the task of one lane.
#[derive(Debug, Clone)]
struct LaneHandle {
    mailbox: mpsc::Sender<Call>,
    /// Woken when a call that was sent is overdue.
    overdue: Arc<Notify>,
    spare: Arc<Spare>,
    /// Set from a failed attempt to connect until the lane has a connection.
    is_down: Arc<AtomicBool>,
}

impl TcpPeers {
    /// Creates a transport that calls the peers at `addresses` (`host:port`) as `identity`. Connections are
    /// opened on first use.
    #[must_use]
    pub fn new(identity: PeerIdentity, addresses: BTreeMap<u64, String>) -> Self {
        let peers = addresses.into_iter().map(|(id, address)| {
            let peer = Peer {
                configured: Some(Endpoint::new(identity.node(), &address)),
                ..Peer::default()
            };
            (id, peer)
        });
        let peers = Mutex::new(Some(peers.collect()));
        Self {
            shared: Arc::new(Shared {
                identity,
                peers,
                peer_blocked: Notify::new(),
            }),
            round_trip_max: Duration::MAX,
        }
    }

    /// Logs a warning when heartbeat round trips exceed `limit`.
    #[must_use]
    pub const fn warn_above(mut self, limit: Duration) -> Self {
        self.round_trip_max = limit;
        self
    }

    /// Closes all connections; later calls fail.
    pub fn stop(&self) {
        *self.peers() = None;
    }

    /// Recovers the transport from the weak reference of a lane's task, which must not keep it alive.
    fn upgrade(shared: &Weak<Shared>) -> Option<Self> {
        Some(Self {
            shared: shared.upgrade()?,
            round_trip_max: Duration::MAX,
        })
    }

    fn lane(&self, to: u64, lane: Lane) -> Result<LaneHandle, NotSent> {
        let mut peers = self.peers();
        let peer = peers.as_mut().ok_or(NotSent::Stopped)?.get_mut(&to);
        let peer = peer.ok_or(NotSent::UnknownPeer)?;
        if let Some(handle) = peer.lanes.get(&lane) {
            return Ok(handle.clone());
        }
        // Calls on other lanes include transfer and commit times.
        let limit = if lane == Lane::Heartbeat {
            self.round_trip_max
        } else {
            Duration::MAX
        };
        let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
        let spare = Arc::new(Spare::default());
        let overdue = Arc::new(Notify::new());
        let handle = LaneHandle {
            mailbox,
            overdue: Arc::clone(&overdue),
            spare: Arc::clone(&spare),
            is_down: Arc::default(),
        };
        let task = LaneTask {
            identity: self.shared.identity.clone(),
            to,
            lane,
            endpoints: peer.member.iter().chain(&peer.configured).cloned().collect(),
            overdue,
            transport: Arc::downgrade(&self.shared),
            redial: Arc::clone(&peer.redial),
            is_down: Arc::clone(&handle.is_down),
            slow_link: SlowLink::new(to, limit),
            failed_in_a_row: 0,
            logged_reason: None,
        };
        // The task is detached. It ends when its mailbox closes, and discards the calls that it has not sent.
        drop(Tokio::spawn_on(
            self.shared.identity.node(),
            task.run(inbox, spare),
        ));
        peer.lanes.insert(lane, handle.clone());
        Ok(handle)
    }

    fn peers(&self) -> MutexGuard<'_, Option<BTreeMap<u64, Peer>>> {
        // No code under this lock can panic half-way through a change.
        self.shared.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a call, and returns its lane's [`LaneHandle::overdue`].
    fn enqueue(&self, to: u64, lane: Lane, call: Call) -> Result<Arc<Notify>, NotSent> {
        let (bytes, max) = (call.body.len(), lane.call_bytes_max());
        if bytes > max {
            return Err(NotSent::TooLong { bytes, max });
        }
        let handle = self.lane(to, lane)?;
        match handle.mailbox.try_send(call) {
            // The caller must not hold a sender while it waits, or the mailbox would stay open after the
            // transport stops.
            Ok(()) => Ok(handle.overdue),
            Err(mpsc::error::TrySendError::Full(_)) => Err(NotSent::QueueFull),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(NotSent::Stopped),
        }
    }
}

impl PeerTransport for TcpPeers {
    async fn call(
        &self,
        to: u64,
        lane: Lane,
        kind: Kind,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, PeerError> {
        let not_sent = |reason| PeerError::not_sent(to, reason);
        let (reply, answer) = oneshot::channel();
        let ticket = Arc::new(Ticket::default());
        let call = Call {
            kind,
            body,
            ticket: Arc::clone(&ticket),
            reply,
        };
        let overdue = self.enqueue(to, lane, call).map_err(not_sent)?;
        match Tokio::timeout(within, answer).await {
            Ok(Ok(answer)) => answer,
            // The lane's task has ended and dropped the call.
            Ok(Err(_)) if ticket.claim() => Err(not_sent(NotSent::Stopped)),
            Ok(Err(_)) => Err(PeerError::Broken { to }),
            Err(_) if ticket.claim() => Err(not_sent(NotSent::NoTime)),
            Err(_) => {
                overdue.notify_one();
                Err(PeerError::NoAnswer { to, within })
            }
        }
    }

    fn sighting(&self, peer: u64) -> Sighting {
        let sighting = self.with_peer(peer, |peer| {
            let dialled = peer.member.as_ref().filter(|_| peer.reversed_by.is_none());
            Sighting {
                process: peer.callers.confirmed(),
                address: dialled.and_then(|endpoint| endpoint.last_good()),
            }
        });
        sighting.unwrap_or_default()
    }

    fn adopt(&self, peer: u64, sighting: Sighting) {
        self.with_peer(peer, |peer| {
            if peer.callers.is_outdated(sighting) {
                return;
            }
            if let Some((endpoint, address)) = peer.member.as_ref().zip(sighting.address) {
                endpoint.suggest(address);
            }
            if sighting
                .process
                .is_some_and(|process| peer.callers.adopt(process))
            {
                peer.redial.notify_waiters();
            }
        });
    }

    fn record_incarnation(&self, member: u64, incarnation: u64, source: Source) {
        if member != self.shared.identity.node() {
            self.add_peer(member);
            self.with_peer(member, |peer| {
                peer.callers.record_incarnation(incarnation, source)
            });
        }
    }

    fn record_members(&self, members: &[u64]) {
        // A new node passes through outdated memberships while it catches up. None of them lists that node.
        let is_listed = members.contains(&self.shared.identity.node());
        for (node, peer) in self.peers().iter_mut().flatten() {
            let relation = match is_listed && members.contains(node) {
                true => Relation::Member,
                false => Relation::Outsider,
            };
            // A removed peer's next reverse connection is logged, with its new reason.
            if (peer.relation, relation) == (Relation::Member, Relation::Outsider) {
                peer.reversed_by = None;
            }
            peer.relation = relation;
        }
    }

    fn keep_connected(&self, peer: u64) -> bool {
        self.check_lanes(peer)
    }

    fn open_reverse(&self, peer: u64) {
        self.with_peer(peer, |peer| peer.is_blocked = true);
        self.shared.peer_blocked.notify_one();
    }

    fn introduce(&self, peer: u64, address: &str) {
        let mut peers = self.peers();
        let Some(peers) = peers.as_mut().filter(|_| !address.is_empty()) else {
            return;
        };
        if peer == self.shared.identity.node() {
            self.shared.identity.set_address(address);
        }
        let known = peers.entry(peer).or_default();
        let endpoint = || Some(Endpoint::new(self.shared.identity.node(), address));
        match (&known.member, &known.configured) {
            (Some(member), _) if member.address == address => {}
            (Some(_), _) => {
                tracing::info!(peer, address, "peer address changed");
                *known = Peer {
                    member: endpoint(),
                    relation: known.relation,
                    callers: known.callers,
                    ..Peer::default()
                };
            }
            (None, Some(configured)) if configured.address == address => {
                known.member = known.configured.take()
            }
            (None, _) => {
                known.member = endpoint();
                known.lanes.clear();
            }
        }
    }
}
