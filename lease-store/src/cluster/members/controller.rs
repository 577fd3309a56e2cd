//! Changes the members, one step after the other, and brings to its end what is left half-way.
//!
//! Owns: the order of changes at this node. Asks: Raft, or the leader. Asked by: operators, here and over other nodes. Stops:
//! when nobody tells it the role any more.
//!
//! Only a leader changes anything; elsewhere a change is handed on to it, once. A node that was added gets its vote from
//! whichever leads when it has caught up, so it matters to nobody that the leader which took it in is gone by then. The
//! id of a node that has left is closed in the machine: its callers lose their places, and no later life of that id is
//! ever served.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease_core::machine::Command;
use lease_core::machine::codec::{self, EncodedCommand};
use tokio::sync::{mpsc, oneshot, watch};

use super::decide::{self, Instead, LEFT, Listens, Objection, Seen};
use crate::node::forward::{Attempt, Change, Forward};
use crate::node::proposer::Origin;
use crate::node::replica::{Node, Replica};
use crate::node::role::{Leading, Role};
use crate::raft::node::{MembershipStep, TransferError};
use crate::runtime::Rt;

/// Each change of an operator is one message, and few come at once.
const MAILBOX_DEPTH: usize = 8;
/// How often the leader looks whether something is left to do.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long one step may take: two commits. Without a majority it would take for ever, and hold up all others.
const STEP_WITHIN: Duration = Duration::from_secs(2);
/// How long a new leader listens before it calls others silent.
const HEARS_ALL_AFTER: Duration = Duration::from_secs(2);
/// Steps of one change at the most: to say where this node is, to end an older change, and the one that was asked for.
const STEPS_MAX: usize = 8;

#[derive(Debug)]
struct Asked {
    change: Change,
    origin: Origin,
    reply: oneshot::Sender<Attempt>,
}

/// The way to the controller.
#[derive(Debug, Clone)]
pub(crate) struct ControllerHandle {
    mailbox: mpsc::Sender<Asked>,
}

/// What the controller works with.
pub(crate) struct Controller<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) role: watch::Receiver<Role<R::Instant>>,
    /// When the role was last told.
    pub(crate) role_since: R::Instant,
    pub(crate) replica: Replica,
    pub(crate) forward: Arc<dyn Forward>,
    pub(crate) listens: Listens,
}

impl ControllerHandle {
    /// Attempts a membership change. A follower forwards it to the leader, unless it came from a peer.
    pub(crate) async fn change(&self, change: Change, origin: Origin) -> Attempt {
        let (reply, answer) = oneshot::channel();
        let asked = Asked {
            change,
            origin,
            reply,
        };
        if self.mailbox.send(asked).await.is_err() {
            return Attempt::Again;
        }
        answer.await.unwrap_or(Attempt::Again)
    }
}

impl<R: Rt> Controller<R> {
    /// The handle, and the task to run.
    pub(crate) fn with_mailbox(self) -> (ControllerHandle, impl Future<Output = ()> + Send) {
        let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
        (ControllerHandle { mailbox }, self.run(inbox))
    }

    async fn run(mut self, mut inbox: mpsc::Receiver<Asked>) {
        loop {
            tokio::select! {
                biased;
                changed = self.role.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    self.role_since = R::now();
                }
                asked = inbox.recv() => match asked {
                    Some(Asked { reply, .. }) if reply.is_closed() => {}
                    Some(Asked { change, origin, reply }) => {
                        // Whoever asked may have left.
                        let _ = reply.send(self.on_asked(&change, origin).await);
                    }
                    None => break,
                },
                () = R::sleep(LOOK_EVERY) => self.on_look().await,
            }
        }
    }

    async fn on_asked(&self, change: &Change, origin: Origin) -> Attempt {
        let role = *self.role.borrow();
        match (role, change, origin) {
            (Role::Leading(_), Change::Transfer { to }, _) => self.transfer(*to).await,
            (Role::Leading(_), Change::Add { .. } | Change::Update { .. } | Change::Remove { .. }, _) => {
                self.change(change).await
            }
            (Role::Following { leader }, Change::Transfer { to }, _) if leader == Some(*to) => Attempt::Done,
            (Role::Following { leader: Some(leader) }, _, Origin::Here) => {
                self.forward.change_members(leader, change).await
            }
            (Role::Following { .. }, ..) => Attempt::Again,
        }
    }

    async fn change(&self, change: &Change) -> Attempt {
        for _ in 0..STEPS_MAX {
            let decided = |seen: Seen<'_>| decide::decide(change, seen);
            match self.step(decided).await {
                Ok(Stepped::Done) => {}
                Ok(Stepped::NotKnown) => return Attempt::Again,
                Err(Instead::Done) => {
                    tracing::info!(?change, "membership change complete");
                    // Closes the id of whoever has left, before it is told that it has.
                    self.on_look().await;
                    return Attempt::Done;
                }
                // It may not have heard of them yet.
                Err(Instead::Refuse(Objection::NoMajority { .. } | Objection::NeededForQuorum { .. }))
                    if self.is_new_in_its_role() =>
                {
                    return Attempt::Again;
                }
                Err(Instead::Refuse(objection)) => return Attempt::Refused(objection.to_string()),
                Err(Instead::HandOver) => return self.hand_over().await,
            }
        }
        Attempt::Again
    }

    fn is_new_in_its_role(&self) -> bool {
        self.role_since + HEARS_ALL_AFTER > R::now()
    }

    /// Does what no operator has to ask for.
    async fn on_look(&self) {
        let Some(leading) = self.role.borrow().leading().copied() else {
            return;
        };
        let next = |seen: Seen<'_>| decide::next_step(seen).ok_or(());
        if let Ok(stepped) = self.step(next).await {
            tracing::debug!(?stepped, "applying membership step");
        }
        let status = self.node.status();
        let (lives, active, known_by) = self.replica.look(|machine| {
            (
                machine.lives().clone(),
                machine.version(),
                machine.rules_known().clone(),
            )
        });
        let left = decide::left_open(&status, &lives).map(|node| {
            tracing::info!(node, "member removed; its id is retired");
            Command::NodeStarted {
                node,
                incarnation: LEFT,
                knows: active,
            }
        });
        let rules = decide::newer_rules(active, &status.members, &known_by);
        let rules = rules.map(|version| {
            tracing::info!(%version, "all members support a newer state machine version; activating it");
            Command::Activate { version }
        });
        for command in left.into_iter().chain(rules) {
            self.tell(&leading, &command).await;
        }
    }

    async fn step<E>(
        &self,
        decide: impl FnOnce(Seen<'_>) -> Result<MembershipStep, E> + Send,
    ) -> Result<Stepped, E> {
        let lives: BTreeMap<u64, u64> = self.replica.look(|machine| machine.lives().clone());
        let listens = self.listens;
        let mut taken = None;
        let step = self.node.step_members(|status| {
            let lives = &lives;
            let step = decide(Seen {
                status,
                lives,
                listens,
            })?;
            taken = Some(step.clone());
            Ok(step)
        });
        let Ok(stepped) = R::timeout(STEP_WITHIN, step).await else {
            tracing::warn!("membership change is waiting for a quorum");
            return Ok(Stepped::NotKnown);
        };
        Ok(match stepped? {
            Ok(()) => {
                tracing::info!(step = ?taken, "membership changed");
                Stepped::Done
            }
            Err(error) => {
                tracing::debug!(%error, step = ?taken, "retrying the membership change");
                Stepped::NotKnown
            }
        })
    }

    async fn transfer(&self, to: u64) -> Attempt {
        match self.node.transfer_leader(to).await {
            // Whoever leads next says whether it is done.
            Ok(()) if to != self.node.node() => Attempt::Again,
            Ok(()) => Attempt::Done,
            Err(TransferError::NotLeader { .. } | TransferError::Stopped) => Attempt::Again,
            // It may not have heard of that one yet.
            Err(TransferError::Silent { .. }) if self.is_new_in_its_role() => Attempt::Again,
            Err(error) => Attempt::Refused(error.to_string()),
        }
    }

    /// This node is to leave: the next leader is asked for it.
    async fn hand_over(&self) -> Attempt {
        match self.node.hand_over(STEP_WITHIN).await {
            Some(leader) => {
                tracing::info!(leader, "transferred leadership before leaving the cluster");
                Attempt::Again
            }
            None if self.is_new_in_its_role() => Attempt::Again,
            None => Attempt::Refused(
                "cannot remove the leader: no other voter has caught up; retry later".to_owned(),
            ),
        }
    }

    /// Has the machine know something, under the leadership that has seen it. It is told again at the next look.
    async fn tell(&self, leading: &Leading<R::Instant>, command: &Command) {
        let Ok(body) = EncodedCommand::new(command).and_then(|command| codec::join(&[command])) else {
            return;
        };
        let told = async {
            let pending = self
                .node
                .propose(leading.time(R::now()), body, leading.id)
                .await?;
            pending.await
        };
        if !matches!(R::timeout(STEP_WITHIN, told).await, Ok(Ok(_))) {
            tracing::debug!(?command, "state machine update will be retried");
        }
    }
}

/// What became of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stepped {
    /// It is committed.
    Done,
    /// Not done, or not known to be.
    NotKnown,
}
