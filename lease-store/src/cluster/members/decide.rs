//! What a leader does for a change of the members, and what it brings to its end by itself: pure functions over what it
//! knows of the others.
//!
//! The rule of all of them: no step that would leave the cluster without a majority of nodes that answer, and no id twice.

use std::collections::BTreeMap;
use std::time::Duration;

use lease_core::machine::MachineVersion;
use thiserror::Error;

use crate::config::{MEMBERS_MAX, is_address};
use crate::node::forward::Change;
use crate::raft::node::{MemberStatus, MembershipStep, NodeStatus, PeerProgress, Standing};

/// How long a member may have been silent to count as one that answers: some heartbeats.
const SILENT_MAX: Duration = Duration::from_secs(2);
/// Entries that a node may lack when it gets its vote: it has them a moment later.
const ENTRIES_LACKED_MAX: u64 = 1_000;
/// The longest DNS name, with its trailing dot.
const HOST_BYTES_MAX: usize = 254;
/// Stands for the life of a node that has left: no later one begins.
pub(super) const LEFT: u64 = u64::MAX;

/// What a leader decides on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Seen<'a> {
    /// The members, and how far they are.
    pub(super) status: &'a NodeStatus,
    /// Every node that ever served here, with its newest life.
    pub(super) lives: &'a BTreeMap<u64, u64>,
    /// Where this node listens for its peers, if it does.
    pub(super) listens: Listens,
}

/// How the peers of a node reach it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listens {
    /// They do not: it was started to be alone.
    Not,
    /// Somewhere; which of the machine's addresses others know it by was not said.
    Anywhere,
    /// Here.
    At(std::net::SocketAddr),
}

/// What is done in place of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Instead {
    /// Nothing: all is as it was asked for.
    Done,
    /// The leadership goes to another node first, which is asked again then.
    HandOver,
    /// Nothing: it cannot be.
    Refuse(Objection),
}

/// Why a change is refused, and what to do. Nothing was changed.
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
         If a majority is lost or quarantined, use `lease-store restore`; see the runbook \"Recover from quorum loss\""
    )]
    NoMajority { node: u64, silent: Vec<u64> },
    #[error(
        "cannot update node {node}: the cluster has no quorum without it; start the other members, or transfer \
         leadership to node {node} first"
    )]
    NeededForQuorum { node: u64 },
}

/// What the leader does next for `change`.
pub(super) fn decide(change: &Change, seen: Seen<'_>) -> Result<MembershipStep, Instead> {
    match change {
        Change::Add { node, address } => add(*node, address, seen),
        Change::Update { node, address } => update(*node, address, seen),
        Change::Remove { node } => remove(*node, seen.status),
        // Whoever leads is asked for it directly.
        Change::Transfer { .. } => Err(Instead::Done),
    }
}

/// The members are as they were asked to be. But Raft shows a change from when it is appended, and one that is not committed
/// can be lost with its leader.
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
            // The first node of a cluster, which has had no others yet.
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

/// What a leader does by itself: ends what another one left half-way, and gives a node that follows its vote once it has
/// caught up and the machine knows of its life, so that its id is never given again.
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

/// A node that has served here and is no member any more, and whose id is not closed yet. While a change may still be undone
/// there is none.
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

/// The newest rules that every member knows, if they are newer than those in force.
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

/// Who is silent of these, if the others are no majority of them.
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

/// An id above all that were ever used.
fn free_id(seen: Seen<'_>) -> u64 {
    let members = seen.status.members.iter().map(|member| member.node);
    let used = members.chain(seen.lives.keys().copied());
    used.max().unwrap_or(0).saturating_add(1)
}
