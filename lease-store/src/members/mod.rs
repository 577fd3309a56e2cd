//! Who is in the cluster: what an operator changes, at any node.
//!
//! A change says how the members shall be, not what to do: asked for again, it finds itself done. So a lost answer or a new
//! leader costs nothing but time. What a leader does for it, and by itself, is [`decide`]'s; [`steward`] does it.

mod decide;
#[cfg(test)]
mod decide_tests;
mod steward;

use std::time::Duration;

use thiserror::Error;

pub(crate) use self::decide::Listens;
pub(crate) use self::steward::{Steward, StewardHandle};
use crate::runtime::Rt;
use crate::store::{MemberStatus, Standing, Store};

/// How long a change may take: a new leader, and two commits.
const CHANGE_WITHIN: Duration = Duration::from_secs(10);
/// How long until it is asked for again.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// How the members of a cluster shall be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// A new node is one of them. It follows at once, and gets its vote by itself when it has caught up.
    Add {
        /// Its id, which was never used before.
        node: u64,
        /// The `host:port` where its peers reach it.
        address: String,
    },
    /// A node is none of them, for ever. Its id is never used again.
    Remove {
        /// The node.
        node: u64,
    },
    /// This member leads.
    Transfer {
        /// The node.
        to: u64,
    },
}

impl MemberChange {
    /// Whom it is about.
    pub(crate) const fn node(&self) -> u64 {
        match self {
            Self::Add { node, .. } | Self::Remove { node } | Self::Transfer { to: node } => *node,
        }
    }
}

/// Why the members are not as they were asked to be.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MemberError {
    /// It cannot be, for the reason and with the way out that are said.
    #[error("{reason}")]
    Refused {
        /// For people.
        reason: String,
    },
    /// Nobody could say in time that it is done. It may be: ask for it again.
    #[error("it was not done within {CHANGE_WITHIN:?}, or nobody knows: {}", at(*.leader))]
    NotInTime {
        /// Who leads, as far as this node knows.
        leader: Option<u64>,
    },
}

fn at(leader: Option<u64>) -> String {
    match leader {
        Some(leader) => format!("node {leader} leads; ask again"),
        None => "nobody leads. A majority of the nodes must run first".to_owned(),
    }
}

/// What one attempt came to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// The members are so.
    Done,
    /// Ask again, and whoever leads then.
    Again,
    /// It cannot be, for this reason.
    Refused(String),
}

impl<R: Rt> Store<R> {
    /// Has the members of the cluster changed. Any node may be asked: the leader does it.
    ///
    /// # Errors
    /// [`MemberError`] says why not, and what to do.
    ///
    /// # Cancel safety
    /// It may be done, or not; to ask for it again does no harm.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), MemberError> {
        // This node's view may be old. Where it cannot be brought up to date, nobody knows.
        if self.stranger(&change).is_some() {
            if self.proven_time().await.is_err() {
                let leader = self.leader();
                return Err(MemberError::NotInTime { leader });
            }
            self.stranger(&change).map_or(Ok(()), Err)?;
        }
        let deadline = R::now() + CHANGE_WITHIN;
        loop {
            match self.parts().steward.change(change.clone()).await {
                Attempt::Done => {
                    // So that this node's own view shows it; who has left learns nothing more.
                    if change
                        != (MemberChange::Remove {
                            node: self.status().node,
                        })
                    {
                        let _ = self.proven_time().await;
                    }
                    return Ok(());
                }
                Attempt::Refused(reason) => return Err(MemberError::Refused { reason }),
                Attempt::Again if R::now() >= deadline => {
                    let leader = self.leader();
                    return Err(MemberError::NotInTime { leader });
                }
                Attempt::Again => R::sleep(ASK_AGAIN_AFTER).await,
            }
        }
    }

    /// The refusal of a change about a node that is not known here, as a mistyped one. One that has served and left is known
    /// to whoever asks for its removal again.
    fn stranger(&self, change: &MemberChange) -> Option<MemberError> {
        let node = change.node();
        let status = self.status();
        let known: Vec<u64> = status.members.iter().map(|member| member.node).collect();
        // A removal that is not committed may be undone yet.
        let is_known = status.change_under_way
            || known.contains(&node)
            || match change {
                MemberChange::Add { .. } => true,
                MemberChange::Remove { .. } => self.glance(|machine| machine.lives().contains_key(&node)),
                MemberChange::Transfer { .. } => false,
            };
        (!is_known).then(|| MemberError::Refused {
            reason: format!("node {node} is no member of this cluster, which has the nodes {known:?}"),
        })
    }

    /// Waits until a node that was added has its vote, as far as this one knows, but no longer than this.
    ///
    /// # Cancel safety
    /// Cancel safe: nothing is changed.
    pub async fn wait_for_vote(&self, node: u64, within: Duration) {
        let deadline = R::now() + within;
        let votes = |member: &MemberStatus| member.node == node && member.standing == Standing::Voter;
        while !self.status().members.iter().any(votes) && R::now() < deadline {
            R::sleep(ASK_AGAIN_AFTER).await;
        }
    }
}
