//! Chooses the leader's next membership step, as pure functions of what it knows about the members.
//!
//! Two invariants hold: no step leaves the cluster without a majority of responsive voters, and no node id is reused.

use std::collections::BTreeMap;
use std::time::Duration;

use lease_core::machine::MachineVersion;
use thiserror::Error;

use crate::config::{MEMBERS_MAX, is_address};
use crate::node::forward::Change;
use crate::raft::data_dir::LAST_RESORT;
use crate::raft::node::{MemberStatus, MembershipStep, NodeStatus, PeerProgress, Standing};

/// A member counts as responsive if it has answered within this time, which spans several heartbeats.
const SILENT_MAX: Duration = Duration::from_secs(2);
/// A learner may be promoted while it lags by this many entries, because it will receive them in a moment.
const ENTRIES_LACKED_MAX: u64 = 1_000;
/// The longest DNS name, with its trailing dot.
const HOST_BYTES_MAX: usize = 254;
/// The incarnation that retires a node id. No later incarnation can exceed it.
pub(super) const LEFT: u64 = u64::MAX;

/// The inputs of a decision.
#[derive(Debug, Clone, Copy)]
pub(super) struct Seen<'a> {
    /// The members and their replication progress.
    pub(super) status: &'a NodeStatus,
    /// The latest incarnation of every node that has ever served in this cluster.
    pub(super) lives: &'a BTreeMap<u64, u64>,
    pub(super) listens: Listens,
}

/// Where this node listens for its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listens {
    /// The node was started standalone, without a peer listener.
    Not,
    /// On a wildcard address or port 0, so the address that peers should dial is unknown.
    Anywhere,
    /// On this address.
    At(std::net::SocketAddr),
}

/// Why a change has no next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Instead {
    /// The membership is already as requested.
    Done,
    /// Leadership must be transferred first, and the change retried with the new leader.
    HandOver,
    /// The change is not allowed.
    Refuse(Objection),
}

/// Why a change is refused, with advice for the operator. The membership is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(super) enum Objection {
    #[error("node ids start at 1")]
    Zero,
    #[error("the address must be a host:port that peers can dial, not {address:?}")]
    Address { address: String },
    #[error(
        "node id {node} was used before and cannot be reused; start the new node with an empty data directory and \
         --node-id {free}"
    )]
    IdUsed { node: u64, free: u64 },
    #[error(
        "node {node} is already a member, at {address}; use `cluster update` to change its address, or id {free} for a \
         new node"
    )]
    OtherAddress { node: u64, address: String, free: u64 },
    #[error("address {address} is already used by node {node}")]
    AddressUsed { node: u64, address: String },
    #[error("node {node} is not a member")]
    NotMember { node: u64 },
    #[error("a cluster has at most {MEMBERS_MAX} nodes: remove one first")]
    Full,
    #[error(
        "this node does not listen for peers; restart it with --peer-listen HOST:PORT (its leases are kept)"
    )]
    ListensNot,
    #[error("node {own} has no peer address yet; set it with `lease-store cluster update {own}=HOST:PORT`")]
    OwnAddress { own: u64 },
    #[error("cannot remove node {node}: it is the last voter")]
    Last { node: u64 },
    #[error(
        "removing node {node} would lose the quorum: nodes {silent:?} are not responding; start or remove them first. \
         {LAST_RESORT}"
    )]
    NoMajority { node: u64, silent: Vec<u64> },
    #[error(
        "cannot update node {node}: the cluster has no quorum without it; start the other members, or transfer \
         leadership to node {node} first"
    )]
    NeededForQuorum { node: u64 },
}

/// Returns the leader's next step for `change`.
pub(super) fn decide(change: &Change, seen: Seen<'_>) -> Result<MembershipStep, Instead> {
    match change {
        Change::Add { node, address } => add(*node, address, seen),
        Change::Update { node, address } => update(*node, address, seen),
        Change::Remove { node } => remove(*node, seen.status),
        // A transfer needs no membership step. The controller performs it directly.
        Change::Transfer { .. } => Err(Instead::Done),
    }
}

/// The result for a membership that is already as requested. Raft reports a change as soon as it is appended, and a
/// leader change can still undo it, so it is done only once it is committed.
const fn done(status: &NodeStatus) -> Result<MembershipStep, Instead> {
    if status.change_under_way {
        Ok(MembershipStep::Finish)
    } else {
        Err(Instead::Done)
    }
}

fn add(node: u64, address: &str, seen: Seen<'_>) -> Result<MembershipStep, Instead> {
    let members = &seen.status.members;
    let refuse = |objection| Err(Instead::Refuse(objection));
    let to_owned = || address.to_owned();
    if node == 0 {
        return refuse(Objection::Zero);
    }
    check_address(node, address, members)?;
    let free = free_id(seen);
    if let Some(known) = members.iter().find(|member| member.node == node) {
        return match known.address.as_str() {
            // The member started standalone, so it has no recorded address yet.
            "" if seen.listens == Listens::Not => refuse(Objection::ListensNot),
            "" => Ok(MembershipStep::Locate {
                node,
                address: to_owned(),
            }),
            at if at == address => done(seen.status),
            at => refuse(Objection::OtherAddress {
                node,
                address: at.to_owned(),
                free,
            }),
        };
    }
    if seen.lives.contains_key(&node) {
        return refuse(Objection::IdUsed { node, free });
    }
    if members.len() >= MEMBERS_MAX {
        return refuse(Objection::Full);
    }
    let own = seen.status.node;
    if members
        .iter()
        .any(|member| member.node == own && member.address.is_empty())
    {
        return match seen.listens {
            Listens::Not => refuse(Objection::ListensNot),
            Listens::Anywhere => refuse(Objection::OwnAddress { own }),
            Listens::At(here) => Ok(MembershipStep::Locate {
                node: own,
                address: here.to_string(),
            }),
        };
    }
    Ok(MembershipStep::Follow {
        node,
        address: to_owned(),
    })
}

fn check_address(node: u64, address: &str, members: &[MemberStatus]) -> Result<(), Instead> {
    let other = members
        .iter()
        .find(|member| member.node != node && member.address == address);
    let address = address.to_owned();
    match other {
        _ if !is_address(&address) => Err(Instead::Refuse(Objection::Address { address })),
        Some(&MemberStatus { node, .. }) => Err(Instead::Refuse(Objection::AddressUsed { node, address })),
        None => Ok(()),
    }
}

/// Rules out URLs, wildcard addresses and port 0, which would cut a member off.
fn is_dialable(address: &str) -> bool {
    if let Ok(literal) = address.parse::<std::net::SocketAddr>() {
        return literal.port() != 0 && !literal.ip().is_unspecified();
    }
    address.rsplit_once(':').is_some_and(|(host, port)| {
        host.len() <= HOST_BYTES_MAX
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
            && port.parse::<std::num::NonZeroU16>().is_ok()
    })
}

fn update(node: u64, address: &str, seen: Seen<'_>) -> Result<MembershipStep, Instead> {
    let status = seen.status;
    check_address(node, address, &status.members)?;
    let address = address.to_owned();
    // An address takes effect when it is appended, so the entry must be able to commit even if it is wrong.
    let reachable =
        voters(status).filter(|voter| voter.node == status.node || (voter.node != node && answers(voter)));
    let keeps_quorum = reachable.count() > voters(status).count() / 2;
    Err(Instead::Refuse(
        match status.members.iter().find(|member| member.node == node) {
            None => Objection::NotMember { node },
            Some(member) if member.address == address => return done(status),
            Some(_) if !is_dialable(&address) => Objection::Address { address },
            Some(_) if seen.listens == Listens::Not => Objection::ListensNot,
            Some(_) if status.change_under_way => return Ok(MembershipStep::Finish),
            Some(_) if !keeps_quorum => Objection::NeededForQuorum { node },
            Some(_) => return Ok(MembershipStep::Locate { node, address }),
        },
    ))
}

fn remove(node: u64, status: &NodeStatus) -> Result<MembershipStep, Instead> {
    let Some(member) = status.members.iter().find(|member| member.node == node) else {
        return done(status);
    };
    match member.standing {
        Standing::Learner => Ok(MembershipStep::Remove { node }),
        Standing::Leaving => Ok(MembershipStep::Finish),
        Standing::Voter => {
            let left: Vec<&MemberStatus> = voters(status).filter(|voter| voter.node != node).collect();
            if left.is_empty() {
                return Err(Instead::Refuse(Objection::Last { node }));
            }
            if let Some(silent) = without_majority(&left, status.node) {
                return Err(Instead::Refuse(Objection::NoMajority { node, silent }));
            }
            if node == status.node {
                return Err(Instead::HandOver);
            }
            Ok(MembershipStep::Remove { node })
        }
    }
}

/// Returns a step that needs no request: finishing an incomplete change, or promoting a learner that has caught up. The
/// learner's incarnation must be in the state machine first, so that its id can never be reused.
pub(super) fn next_step(seen: Seen<'_>) -> Option<MembershipStep> {
    let status = seen.status;
    if status.change_under_way {
        return Some(MembershipStep::Finish);
    }
    let is_ready = |member: &&MemberStatus| {
        member.standing == Standing::Learner
            && seen.lives.contains_key(&member.node)
            && answers(member)
            && lacks(member, status.last_index) <= ENTRIES_LACKED_MAX
    };
    let ready = status.members.iter().find(is_ready)?;
    let mut with_it: Vec<&MemberStatus> = voters(status).collect();
    with_it.push(ready);
    let node = ready.node;
    without_majority(&with_it, status.node)
        .is_none()
        .then_some(MembershipStep::Promote { node })
}

/// Returns a former member whose id has not been retired yet. Returns `None` while a change is uncommitted, because the
/// removal could still be undone.
pub(super) fn left_open(status: &NodeStatus, lives: &BTreeMap<u64, u64>) -> Option<u64> {
    if status.change_under_way {
        return None;
    }
    let is_member = |node: u64| status.members.iter().any(|member| member.node == node);
    let mut open = lives
        .iter()
        .filter(|(_, life)| **life != LEFT)
        .map(|(node, _)| *node);
    open.find(|node| !is_member(*node))
}

/// The newest state machine version that every member supports, if it is newer than the active one.
pub(super) fn newer_rules(
    active: MachineVersion,
    members: &[MemberStatus],
    known_by: &BTreeMap<u64, MachineVersion>,
) -> Option<MachineVersion> {
    let known: Option<Vec<MachineVersion>> = members
        .iter()
        .map(|member| known_by.get(&member.node).copied())
        .collect();
    known?.into_iter().min().filter(|common| *common > active)
}

fn voters(status: &NodeStatus) -> impl Iterator<Item = &MemberStatus> {
    let members = status.members.iter();
    members.filter(|member| member.standing == Standing::Voter)
}

/// Returns the silent nodes among `voters`, if the responsive ones are not a majority.
fn without_majority(voters: &[&MemberStatus], own: u64) -> Option<Vec<u64>> {
    let silent = voters.iter().filter(|voter| voter.node != own && !answers(voter));
    let silent: Vec<u64> = silent.map(|voter| voter.node).collect();
    let there = voters.len().saturating_sub(silent.len());
    (there.saturating_mul(2) <= voters.len()).then_some(silent)
}

fn answers(member: &MemberStatus) -> bool {
    let heard = member.progress.and_then(|progress| progress.heard_ago);
    heard.is_some_and(|ago| ago <= SILENT_MAX)
}

fn lacks(member: &MemberStatus, last_index: Option<u64>) -> u64 {
    let next = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
    let matched = member
        .progress
        .and_then(|PeerProgress { matched_index, .. }| matched_index);
    next(last_index).saturating_sub(next(matched))
}

/// An id higher than any that has been used.
fn free_id(seen: Seen<'_>) -> u64 {
    let members = seen.status.members.iter().map(|member| member.node);
    let used = members.chain(seen.lives.keys().copied());
    used.max().unwrap_or(0).saturating_add(1)
}
