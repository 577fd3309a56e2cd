//! The leader's side of forwarded requests.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;

use super::wire::{Request, encode_barrier, encode_outcomes, encode_pong};
use super::wire_members::encode_attempt;
use crate::cluster::members::ControllerHandle;
use crate::disk::crash_point::CrashPoint;
use crate::node::error::StoreError;
use crate::node::forward::{Barrier, Forwarded, LeaderTime, Outcomes};
use crate::node::proposer::ProposerHandle;
use crate::node::replica::Node;
use crate::node::role::Role;
use crate::runtime::Rt;

/// Serves what other nodes forward.
#[derive(Debug)]
pub(crate) struct RequestHandler<R: Rt> {
    node: Node<R>,
    role: watch::Receiver<Role<R::Instant>>,
    proposer: ProposerHandle<R::Instant>,
    controller: ControllerHandle,
}

impl<R: Rt> RequestHandler<R> {
    pub(crate) fn new(
        node: Node<R>,
        role: watch::Receiver<Role<R::Instant>>,
        (proposer, controller): (ProposerHandle<R::Instant>, ControllerHandle),
    ) -> Self {
        Self {
            node,
            role,
            proposer,
            controller,
        }
    }

    /// The answer to one request; `None` if it is none that this build knows.
    pub(crate) async fn handle(&self, request: Bytes) -> Option<Bytes> {
        match Request::decode(request) {
            Ok(Request::Submit(commands)) if commands.is_empty() => Some(encode_pong(self.leader_state())),
            Ok(Request::Submit(commands)) => Some(encode_outcomes(&self.submit(commands).await)),
            Ok(Request::ChangeMembers(change)) => {
                Some(encode_attempt(&self.controller.change_for_peer(change).await))
            }
            Ok(Request::Barrier) => Some(encode_barrier(&self.barrier().await)),
            Err(error) => {
                tracing::warn!(%error, "peer sent a malformed request");
                None
            }
        }
    }

    /// Only a leader takes them, at once or not at all: behind what this node itself forwards they would wait for nothing.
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
