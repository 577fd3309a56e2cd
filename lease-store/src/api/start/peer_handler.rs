//! Everything that other nodes ask of this one, by kind.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::cluster::directory::Directory;
use crate::cluster::formation::{OwnStanding, Stage};
use crate::cluster::forward::{PING, RequestHandler};
use crate::node::replica::LeaseApplier;
use crate::peers::{Kind, Lane, PeerHandler, Refusal};
use crate::raft::data_dir::DataDir;
use crate::raft::peer_service::RaftService;
use crate::runtime::Rt;

/// Serves probes from the start, and the rest once the node is in its cluster.
#[derive(Debug)]
pub(super) struct NodeHandler<R: Rt> {
    standing: OwnStanding,
    data_dir: DataDir,
    pub(super) raft: RaftService<R, LeaseApplier>,
    /// Set once the store serves forwarded requests.
    pub(super) requests: OnceLock<RequestHandler<R>>,
    pub(super) directory: Arc<Directory>,
}

impl<R: Rt> NodeHandler<R> {
    pub(super) fn new(standing: OwnStanding, data_dir: DataDir) -> Self {
        Self {
            standing,
            data_dir,
            raft: RaftService::new(),
            requests: OnceLock::new(),
            directory: Arc::default(),
        }
    }

    /// What this node says of itself. Its first vote makes it a member.
    fn probe(&self) -> Bytes {
        if self.data_dir.is_member() {
            let cluster = self.standing.get().stage.cluster();
            self.standing.advance(Stage::Member { cluster });
        }
        self.standing.answer()
    }
}

impl<R: Rt> PeerHandler for NodeHandler<R> {
    async fn handle(&self, from: u64, kind: Kind, body: Bytes) -> Result<Bytes, Refusal> {
        match kind {
            Kind::FormationProbe => Ok(self.probe()),
            Kind::ClientAddresses => self.directory.answer(from, &body),
            Kind::Request => match self.requests.get() {
                Some(requests) => {
                    if body != PING {
                        self.raft.peer_has_clients(from);
                    }
                    requests.handle(body).await.ok_or(Refusal::Malformed)
                }
                None => Err(Refusal::NotReady),
            },
            Kind::Append
            | Kind::Vote
            | Kind::PreVote
            | Kind::TransferLeader
            | Kind::SnapshotBegin
            | Kind::SnapshotChunk
            | Kind::SnapshotEnd => self.raft.handle(from, kind, body).await,
        }
    }

    async fn handle_on(&self, lane: Lane, from: u64, kind: Kind, body: Bytes) -> Result<Bytes, Refusal> {
        if kind == Kind::Append {
            self.raft.append_checked(lane, from, body).await
        } else {
            self.handle(from, kind, body).await
        }
    }

    fn disconnected(&self, from: u64) {
        self.raft.disconnected(from);
    }
}
