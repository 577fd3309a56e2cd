//! The leader's side of forwarded requests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;

use super::wire::{Request, encode_barrier, encode_outcomes, encode_pong};
use super::wire_members::encode_attempt;
use crate::cluster::members::ControllerHandle;
use crate::disk::crash_point::CrashPoint;
use crate::node::error::StoreError;
use crate::node::forward::{Barrier, Forward, Forwarded, LeaderTime, Outcomes};
use crate::node::health::SharedHealth;
use crate::node::proposer::{Origin, ProposerHandle};
use crate::node::replica::Node;
use crate::node::role::Role;
use crate::runtime::{Rt, unix_time};

/// Serves what other nodes forward.
#[derive(Debug)]
pub(crate) struct RequestHandler<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) role: watch::Receiver<Role<R::Instant>>,
    pub(crate) proposer: ProposerHandle<R::Instant>,
    pub(crate) controller: ControllerHandle,
    pub(crate) health: SharedHealth<R::Instant>,
    pub(crate) forward: Arc<dyn Forward>,
}

impl<R: Rt> RequestHandler<R> {
    /// Returns the reply to one request, or `None` if the request cannot be decoded.
    pub(crate) async fn handle(&self, request: Bytes) -> Option<Bytes> {
        let request = Request::decode(request)
            .inspect_err(|error| tracing::warn!(%error, "peer sent a malformed request"));
        Some(match request.ok()? {
            Request::Ping => self.pong(),
            Request::Submit(commands) => encode_outcomes(&self.submit(commands).await),
            Request::ChangeMembers(change) => {
                encode_attempt(&self.controller.change(change, Origin::Peer).await)
            }
            Request::Barrier => encode_barrier(&self.barrier().await),
        })
    }

    /// Proposes forwarded commands. A node that is not the leader refuses them at once, so that they do not wait behind
    /// its own forwarded batches only to be refused later.
    async fn submit(&self, commands: Vec<Forwarded>) -> Outcomes {
        let role = *self.role.borrow();
        if role.leading().is_none() {
            let leader = role.leader();
            let refused = commands.iter().map(|_| Err(StoreError::Unavailable { leader }));
            return refused.collect();
        }
        let outcomes = self.proposer.propose_for_peer::<R>(commands, role).await;
        CrashPoint::ForwardedApplied.pass();
        outcomes
    }

    fn pong(&self) -> Bytes {
        let leader = self.leader_state();
        let health = self.health.borrow();
        let reached = health
            .reached()
            .map(|peer| (peer, self.forward.sighting(peer)))
            .collect();
        encode_pong(
            leader,
            health.readiness,
            unix_time::<R>(),
            &reached,
            &health.incarnations,
        )
    }

    /// This node's time and the age of its contact with a quorum, if it leads and is not stalled.
    fn leader_state(&self) -> Option<(LeaderTime, Duration)> {
        let (leading, now) = (*self.role.borrow().leading()?, R::now());
        let stalls = (*self.proposer.stalls.borrow())?;
        Some((LeaderTime::of(&leading, now), stalls.contact_age(now)?))
    }

    async fn barrier(&self) -> Result<Barrier, StoreError> {
        let proven = self.node.read_barrier().await;
        let role = *self.role.borrow();
        match (proven, role.leading()) {
            (Ok(index), Some(leading)) => Ok(Barrier {
                index,
                time: leading.time(R::now()),
            }),
            _ => Err(StoreError::Unavailable {
                leader: role.leader(),
            }),
        }
    }
}
