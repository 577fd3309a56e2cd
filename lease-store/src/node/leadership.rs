//! Turns Raft's leadership into this node's role and the cluster's clock.
//!
//! Owns: the role. Asks: Raft. Asked by: nobody; it publishes. Stops: when Raft stops.
//!
//! A leadership is opened by an entry of its own: it tells the machine which life of this node parks callers now, and,
//! where this node is alone, lifts the token counter above all that an earlier life can have issued. Only when that
//! entry is applied does the role become `Leading`, so nothing is granted before this start's floor.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lease_core::Timestamp;
use lease_core::machine::codec::{self, EncodedCommand};
use lease_core::machine::{Command, LeaseMachine, Limits, MachineVersion, Outcome, Quota};
use tokio::sync::watch;

use crate::config::limit_overrides::LimitOverrides;
use crate::config::token_floor::{FloorError, Opened, TokenFloor};
use crate::node::clock::ClusterClock;
use crate::node::error::StoreError;
use crate::node::forward::{Forward, Forwarded};
use crate::node::replica::{Node, Replica};
use crate::node::role::{Leading, Role};
use crate::raft::leadership::{LeadershipWatch, Leading as Elected, Role as RaftRole};
use crate::raft::node::Standing;
use crate::runtime::{Instant, Rt};

/// How long until a role that could not be taken up is tried again.
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// How often a new node looks whether its addition is committed.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Whether the machine knows of this life of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Known {
    No,
    Yes,
}

impl Known {
    /// Whoever serves has told the machine of its life.
    const fn or_by<I: Instant>(self, taken: &Role<I>) -> Self {
        if taken.leader().is_some() { Self::Yes } else { self }
    }
}

/// What the leadership actor works with.
pub(crate) struct Leadership<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) replica: Replica,
    /// This node's id and which life of it this is.
    pub(crate) id: u64,
    pub(crate) incarnation: u64,
    pub(crate) floor: TokenFloor,
    pub(crate) limits: Option<Limits>,
    pub(crate) limit_overrides: LimitOverrides,
    pub(crate) quotas: Vec<Quota>,
    pub(crate) forward: Arc<dyn Forward>,
    /// One for each actor that follows the role: a channel with one waiter is deterministic in a simulation.
    pub(crate) roles: Vec<watch::Sender<Role<R::Instant>>>,
}

impl<R: Rt> Leadership<R> {
    pub(crate) async fn run(self) {
        let mut watched: LeadershipWatch<R, _> = self.node.leadership();
        let mut known = Known::No;
        while let Some(role) = watched.changed().await {
            while watched.role() == role {
                let follows = matches!(role, RaftRole::Following { leader: Some(_) });
                if follows && known == Known::No && !self.is_admitted() {
                    R::sleep(LOOK_EVERY).await;
                    continue;
                }
                match self.take_up(role, known).await {
                    Ok(taken) => {
                        known = known.or_by(&taken);
                        self.publish(taken);
                        break;
                    }
                    Err(error) => tracing::warn!(%error, "node is not ready yet"),
                }
                self.publish(Role::Following { leader: None });
                R::sleep(TRY_AGAIN_AFTER).await;
            }
        }
        self.publish(Role::Following { leader: None });
    }

    /// What this node may do in a role that Raft gave it, once the cluster knows of its life.
    async fn take_up(&self, role: RaftRole<R::Instant>, known: Known) -> Result<Role<R::Instant>, OpenError> {
        match role {
            RaftRole::Leading(elected) => Ok(Role::Leading(self.open(elected).await?)),
            RaftRole::Following { leader: Some(leader) } => {
                if known == Known::No {
                    self.introduce(leader).await?;
                }
                Ok(Role::Following { leader: Some(leader) })
            }
            RaftRole::Following { leader: None } => Ok(Role::Following { leader: None }),
        }
    }

    /// Has the leader tell the machine which life of this node parks callers from now on.
    async fn introduce(&self, leader: u64) -> Result<(), OpenError> {
        let introduction = Forwarded {
            command: EncodedCommand::new(&self.node_started())?,
            age: Duration::ZERO,
            deadline: None,
        };
        match self.forward.submit(leader, vec![introduction]).await.pop() {
            Some(Ok(Outcome::Refused(refusal))) => Err(OpenError::Refused(refusal)),
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) => Err(OpenError::Forward(error)),
            None => Err(OpenError::Forward(StoreError::Unknown)),
        }
    }

    /// Whether this node's addition is committed. Before that it may be lost with its leader, and the machine must not hear
    /// of the node: a life without a member is that of one who has left, whose id is closed for ever.
    fn is_admitted(&self) -> bool {
        let status = self.node.status();
        let own = status.members.iter().find(|member| member.node == self.id);
        own.is_some_and(|own| own.standing != Standing::Learner || !status.change_under_way)
    }

    /// How many nodes count for the quorum.
    fn voters(&self) -> usize {
        let members = self.node.status().members;
        members
            .iter()
            .filter(|member| member.standing == Standing::Voter)
            .count()
    }

    const fn node_started(&self) -> Command {
        Command::NodeStarted {
            node: self.id,
            incarnation: self.incarnation,
            knows: MachineVersion::LATEST,
        }
    }

    async fn open(&self, elected: Elected<R::Instant>) -> Result<Leading<R::Instant>, OpenError> {
        let clock = match elected.anchor {
            Some(anchor) => ClusterClock::new(anchor.stamp, anchor.applied_at),
            None => ClusterClock::new(Timestamp::ZERO, R::now()),
        };
        let opened = if self.replica.look(LeaseMachine::issues_tokens) {
            Opened::Yes
        } else {
            Opened::No
        };
        let floor = self.floor.among(self.voters()).at_start::<R>(opened)?;
        // The floor comes first: what is due may be granted to others in this very entry.
        let raise = floor.map(|floor| Command::RaiseTokenFloor { floor: floor.token });
        let mut commands: Vec<Command> = raise.into_iter().collect();
        commands.push(self.node_started());
        let stored = self.replica.look(LeaseMachine::limits);
        let limits = self.limit_overrides.apply(self.limits.unwrap_or(stored));
        if self.limits.is_some() || limits != stored {
            commands.push(Command::SetLimits(limits));
        }
        // Changing them counts all leases once.
        if !self.replica.look(|machine| machine.quotas().eq(&self.quotas)) {
            commands.push(Command::SetQuotas(self.quotas.clone()));
        }
        // With other members, the controller activates a version once all of them support it.
        let version = MachineVersion::LATEST;
        if self.node.status().members.len() == 1 && version > self.replica.look(LeaseMachine::version) {
            commands.push(Command::Activate { version });
        }
        let body = encode(&commands)?;
        let pending = self.node.propose(clock.at(R::now()), body, elected.id).await?;
        pending.await?;
        if let Some(floor) = floor {
            floor.wait_out::<R>().await;
        }
        let held_off_ms = self.replica.look(LeaseMachine::held_off_ms);
        if held_off_ms > 0 {
            tracing::warn!(
                held_off_ms,
                "grants are suspended after a restore, because earlier holders may still be running"
            );
        }
        tracing::info!(leadership = %elected.id, floor = floor.map(|floor| floor.token), "leading");
        Ok(Leading {
            id: elected.id,
            clock,
        })
    }

    fn publish(&self, role: Role<R::Instant>) {
        for follower in &self.roles {
            follower.send_replace(role);
        }
    }
}

fn encode(commands: &[Command]) -> Result<Bytes, codec::CodecError> {
    let encoded: Result<Vec<_>, _> = commands.iter().map(EncodedCommand::new).collect();
    codec::join(&encoded?)
}

/// Why a leadership was not opened. Another one may be, here or elsewhere.
#[derive(Debug, thiserror::Error)]
enum OpenError {
    #[error(transparent)]
    Floor(#[from] FloorError),
    #[error(transparent)]
    Codec(#[from] codec::CodecError),
    #[error(transparent)]
    Refused(lease_core::machine::Refusal),
    #[error(transparent)]
    Forward(StoreError),
    #[error(transparent)]
    Propose(#[from] crate::raft::error::ProposeError),
}
