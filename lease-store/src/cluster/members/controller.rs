//! Performs membership changes one step at a time, and completes those that a previous leader left unfinished.
//!
//! Only the leader changes the membership. A follower forwards an operator's request, for at most one hop. The task
//! stops when its last handle is dropped or the role is no longer published.
//!
//! The leader also does the following without a request:
//!
//! - It promotes a learner that has caught up. A new node joins as a learner, and any leader can promote it, so the
//!   addition survives a leader change.
//! - It retires the id of a removed node in the state machine. That cancels the node's waiters, and refuses every later
//!   incarnation with that id.
//! - It activates a new state machine version through the log, once every member supports it.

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

/// Each requested change is one message, and operators send few at once.
const MAILBOX_DEPTH: usize = 8;
/// How often the leader checks for unfinished work.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The timeout of one step, which takes two commits. Without a quorum, a step would never end and would block all
/// others.
const STEP_WITHIN: Duration = Duration::from_secs(2);
/// How long a new leader waits to hear from its peers before it refuses a change because they are silent.
const HEARS_ALL_AFTER: Duration = Duration::from_secs(2);
/// The limit on the steps of one change. A change may have to record this node's address and finish an earlier change
/// before its own step.
const STEPS_MAX: usize = 8;

#[derive(Debug)]
struct Asked {
    change: Change,
    origin: Origin,
    reply: oneshot::Sender<Attempt>,
}

/// The sending side of the controller's mailbox.
#[derive(Debug, Clone)]
pub(crate) struct ControllerHandle {
    mailbox: mpsc::Sender<Asked>,
}

/// The controller task and its dependencies.
pub(crate) struct Controller<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) role: watch::Receiver<Role<R::Instant>>,
    /// When the role last changed.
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
    /// Returns the handle and the task to spawn.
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
                        // The caller may have gone.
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
                    // Retire the id of a removed node before reporting that the change is done.
                    self.on_look().await;
                    return Attempt::Done;
                }
                // A new leader may not have heard from its peers yet.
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

    /// Does the work that needs no request: finishes changes, promotes learners, retires ids and activates versions.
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
            self.commit(&leading, &command).await;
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
            // The retry checks whether `to` has become the leader.
            Ok(()) if to != self.node.node() => Attempt::Again,
            Ok(()) => Attempt::Done,
            Err(TransferError::NotLeader { .. } | TransferError::Stopped) => Attempt::Again,
            // A new leader may not have heard from the target yet.
            Err(TransferError::Silent { .. }) if self.is_new_in_its_role() => Attempt::Again,
            Err(error) => Attempt::Refused(error.to_string()),
        }
    }

    /// Transfers leadership before this node is removed. The caller then retries the removal with the next leader.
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

    /// Commits a command under the leadership that decided on it. After a failure, the next check repeats it.
    async fn commit(&self, leading: &Leading<R::Instant>, command: &Command) {
        let Ok(body) = EncodedCommand::new(command).and_then(|command| codec::join(&[command])) else {
            return;
        };
        let proposal = async {
            let pending = self
                .node
                .propose(leading.time(R::now()), body, leading.id)
                .await?;
            pending.await
        };
        if !matches!(R::timeout(STEP_WITHIN, proposal).await, Ok(Ok(_))) {
            tracing::debug!(?command, "state machine update will be retried");
        }
    }
}

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stepped {
    /// The step is committed.
    Done,
    /// The step failed, or its outcome is unknown.
    NotKnown,
}
