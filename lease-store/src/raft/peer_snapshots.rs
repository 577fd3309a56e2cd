//! Receives snapshots from peers, at most one from each at a time. A failed transfer leaves no file behind.
//!
//! ```text
//! begin ─► temporary file ─► chunks ─► end: verify checksum, blocks and metadata ─► Raft installs it
//! ```
//! A deposed leader is refused at `begin`, before it sends any data. The file gets its final name only when
//! Raft installs it, so that Raft orders the rename with its log operations.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use openraft::Snapshot;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::oneshot;

use super::applier::Applier;
use super::data_dir::Quarantine;
use super::node::RaftNode;
use super::peer_rpc::{Nonsense, SnapshotAnswer, SnapshotBegin, SnapshotChunk, SnapshotEnd, vote_to_adopt};
use super::peer_service::nonsense;
use super::snapshot::{Incoming, IncomingError};
use super::types::{SnapshotMeta, Vote};
use crate::peers::{Kind, Refusal};
use crate::runtime::Rt;

/// The most concurrent transfers. There is only one leader, but deposed leaders may not know yet that they
/// are deposed.
const SESSIONS_MAX: usize = 4;
/// A transfer is discarded if no chunk arrives for this long.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// One node's incoming snapshot transfers.
pub(super) struct PeerSnapshots<R: Rt, A: Applier> {
    node: RaftNode<R, A>,
    sessions: Arc<Mutex<Sessions<R>>>,
}

/// The transfers in progress, by sender.
type Sessions<R> = BTreeMap<u64, Session<R>>;

struct Session<R: Rt> {
    id: u64,
    vote: Vote,
    meta: SnapshotMeta,
    incoming: Incoming,
    touched: R::Instant,
}

impl<R: Rt, A: Applier> PeerSnapshots<R, A> {
    pub(super) fn new(node: &RaftNode<R, A>) -> Self {
        Self {
            node: node.clone(),
            sessions: Arc::default(),
        }
    }

    /// Starts a transfer, replacing any earlier one from the same sender.
    pub(super) async fn begin(&self, from: u64, begin: SnapshotBegin) -> Result<SnapshotAnswer, Refusal> {
        let sense = |error| nonsense(from, Kind::SnapshotBegin, &error);
        let vote = begin.vote.of_leader(from).map_err(sense)?;
        let meta = begin.covers.meta().map_err(|error| sense(error.into()))?;
        let known = self.node.core().metrics().borrow_watched().vote;
        if vote < known {
            if self.node.would_overrule(vote, meta.last_log_id).await {
                self.node.quarantine(Quarantine::Diverged).await;
                return Err(Refusal::Stopped);
            }
            let vote = (&vote_to_adopt(vote, self.node.node(), known)).into();
            return Ok(SnapshotAnswer::Over { vote });
        }
        // A leader's snapshot cannot contain a later leader's entries. Raft would treat that as a fatal
        // error.
        if meta
            .last_log_id
            .is_none_or(|last| last.leader_id > vote.leader_id)
        {
            return Err(sense(Nonsense::Vote));
        }
        let room = {
            let mut sessions = self.lock();
            let before = sessions.remove(&from);
            let room = sessions.len() < SESSIONS_MAX;
            drop(sessions);
            drop(before);
            room
        };
        if !room {
            return Ok(failed("too many concurrent snapshot transfers"));
        }
        let (snapshots, pass) = (Arc::clone(self.node.snapshots()), self.node.enter_gate());
        let (covers, bytes, id) = (meta.clone(), begin.bytes, begin.session);
        let opened = R::run_blocking(move || {
            let opened = snapshots.receive(&covers, bytes);
            drop(pass);
            opened
        });
        let incoming = match opened.await {
            Ok(Ok(incoming)) => incoming,
            Ok(Err(error)) => return Ok(reply_to_error(from, &error)),
            Err(error) => return Ok(failed(&error.to_string())),
        };
        tracing::info!(peer = from, bytes, "receiving snapshot");
        let session = Session {
            id,
            vote,
            meta,
            incoming,
            touched: R::now(),
        };
        self.put(from, session);
        self.expire(from, id);
        Ok(SnapshotAnswer::GoOn)
    }

    /// Writes the next chunk of a transfer.
    pub(super) async fn chunk(&self, from: u64, chunk: SnapshotChunk) -> SnapshotAnswer {
        let Some(mut session) = self.take(from, chunk.session) else {
            return failed("the transfer is unknown or was aborted");
        };
        let SnapshotChunk { offset, bytes, .. } = chunk;
        let pass = self.node.enter_gate();
        // If this call is dropped during the write, the session is dropped too, and the sender starts again.
        let written = R::run_blocking(move || {
            let written = session.incoming.write(offset, &bytes);
            drop(pass);
            written.map(|()| session)
        });
        match written.await {
            Ok(Ok(mut session)) => {
                session.touched = R::now();
                self.put(from, session);
                SnapshotAnswer::GoOn
            }
            Ok(Err(error)) => reply_to_error(from, &error),
            Err(error) => failed(&error.to_string()),
        }
    }

    /// Verifies and installs the snapshot. That runs in its own task, so that a dropped call cannot remove
    /// the file while Raft is reading it.
    pub(super) async fn end(&self, from: u64, end: SnapshotEnd) -> Result<SnapshotAnswer, Refusal> {
        let Some(session) = self.take(from, end.session) else {
            return Ok(failed("the transfer is unknown or was aborted"));
        };
        let (sender, reply) = oneshot::channel();
        let node = self.node.clone();
        drop(R::spawn_on(node.node(), async move {
            // The call may have been dropped.
            let _ = sender.send(install(&node, from, session, end.checksum).await);
        }));
        reply.await.unwrap_or(Err(Refusal::Stopped))
    }

    /// Starts a task that discards the session once it has been idle for [`IDLE_MAX`].
    fn expire(&self, from: u64, id: u64) {
        let sessions: Weak<Mutex<Sessions<R>>> = Arc::downgrade(&self.sessions);
        drop(R::spawn_on(self.node.node(), async move {
            // A session is absent from the map while a chunk is being written, so one absence does not mean
            // that it has ended.
            let mut away = 0;
            while away < 2 {
                R::sleep(IDLE_MAX).await;
                let Some(sessions) = sessions.upgrade() else {
                    return;
                };
                let mut sessions = sessions.lock().unwrap_or_else(PoisonError::into_inner);
                match sessions.get(&from) {
                    Some(session) if session.id != id => return,
                    Some(session) if session.touched + IDLE_MAX > R::now() => away = 0,
                    Some(_) => {
                        tracing::warn!(peer = from, "snapshot transfer from peer did not complete");
                        sessions.remove(&from);
                        return;
                    }
                    None => away += 1,
                }
            }
        }));
    }

    fn take(&self, from: u64, id: u64) -> Option<Session<R>> {
        let mut sessions = self.lock();
        if sessions.get(&from)?.id != id {
            return None;
        }
        sessions.remove(&from)
    }

    /// Stores a session, unless its sender has begun another.
    fn put(&self, from: u64, session: Session<R>) {
        let mut sessions = self.lock();
        let stale = match sessions.entry(from) {
            Entry::Occupied(_) => Some(session),
            Entry::Vacant(free) => {
                free.insert(session);
                None
            }
        };
        drop(sessions);
        drop(stale);
    }

    fn lock(&self) -> MutexGuard<'_, Sessions<R>> {
        // No code under this lock can panic half-way through a change.
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn install<R: Rt, A: Applier>(
    node: &RaftNode<R, A>,
    from: u64,
    session: Session<R>,
    checksum: u32,
) -> Result<SnapshotAnswer, Refusal> {
    let Session {
        vote, meta, incoming, ..
    } = session;
    let pass = node.enter_gate();
    let checked = R::run_blocking(move || {
        let checked = incoming.finish(checksum);
        drop(pass);
        checked
    });
    let received = match checked.await {
        Ok(Ok(received)) => received,
        Ok(Err(error)) => return Ok(reply_to_error(from, &error)),
        Err(error) => return Ok(failed(&error.to_string())),
    };
    let last = meta.last_log_id;
    // Raft would panic on a conflicting snapshot, or claim to have its entries already.
    if node.conflicts_with(vote, last).await {
        node.quarantine(Quarantine::Diverged).await;
        return Err(Refusal::Stopped);
    }
    let snapshot = Snapshot {
        meta,
        snapshot: received.data(),
    };
    let installed = node.core().install_full_snapshot(vote, snapshot).await;
    let pass = node.enter_gate();
    // Remove the file if Raft did not use it. Removing a large file can block.
    let cleared = R::run_blocking(move || {
        drop(received);
        drop(pass);
    });
    let _: io::Result<()> = cleared.await;
    let answer = installed.map_err(|_| Refusal::Stopped)?;
    tracing::info!(
        peer = from,
        index = last.map(|id| id.index),
        "installed snapshot from peer"
    );
    Ok(SnapshotAnswer::Over {
        vote: (&vote_to_adopt(vote, node.node(), answer.vote)).into(),
    })
}

fn reply_to_error(from: u64, error: &IncomingError) -> SnapshotAnswer {
    tracing::error!(
        peer = from,
        error = error as &dyn std::error::Error,
        "rejected snapshot from peer"
    );
    failed(&error.to_string())
}

fn failed(reason: &str) -> SnapshotAnswer {
    SnapshotAnswer::Failed {
        reason: reason.to_owned(),
    }
}
