//! A node's configuration, and the openraft configuration derived from it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;

use super::super::data_dir::DataDir;
use super::super::error::StartError;
use super::super::peer_rpc::ENTRIES_MAX;
use super::super::types::Member;
use crate::config::timeouts::RaftTimeouts;

/// About half a million commands, which a restart replays in about a second.
const SNAPSHOT_AFTER_BYTES_DEFAULT: u64 = 64 * 1_024 * 1_024;

/// A standalone node has no follower that needs old entries. It keeps a few so that openraft follows the same
/// code path as in a cluster, and only a few because an entry can be several megabytes.
const ENTRIES_KEPT_ALONE: u64 = 16;

/// With no entries kept, a follower that has received a snapshot can find the next entry purged and need
/// another snapshot, indefinitely. Source: openraft's issue 1828.
const ENTRIES_KEPT_MIN: u64 = 1;

/// A few seconds of a busy cluster's entries, so that a restarted node can catch up without a snapshot.
const ENTRIES_KEPT_FOR_OTHERS: u64 = 20_000;

/// The corresponding limit for large entries: what a busy disk writes in a few seconds.
const BYTES_KEPT_DEFAULT: u64 = 256 * 1_024 * 1_024;

/// Where a node keeps its log, vote and snapshots.
#[derive(Debug, Clone)]
pub enum Storage {
    /// In memory. A restart loses everything, including the vote, so this is safe only for a standalone node.
    Memory,
    /// In a data directory.
    Directory(DataDir),
}

/// What a node does at its first start. Later starts use the stored membership.
#[derive(Debug, Clone)]
pub enum Formation {
    /// Form a cluster with this node as its only member.
    Alone,
    /// Form a cluster with these members, which include this node. Every member must be given the same list.
    With(BTreeMap<u64, Member>),
    /// Wait to be added to a cluster.
    Wait,
}

/// The configuration of a Raft node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The node id, which no other node may ever have used.
    pub node: u64,
    /// Where the node keeps its state.
    pub storage: Storage,
    /// What the node does at its first start.
    pub formation: Formation,
    /// The heartbeat interval and election timeouts.
    pub timings: Timings,
    /// How many entries stay in the log after a snapshot covers them. With too few, a node that was briefly
    /// down needs a whole snapshot. More entries use more disk space.
    pub entries_kept: u64,
    /// A limit on the total size of those entries, with the same trade-off. Entries that no snapshot covers
    /// are always kept.
    pub bytes_kept: u64,
    /// A snapshot is taken after this many bytes of entries, or after the size of the last snapshot if that
    /// is larger, so that snapshots cost no more to write than the log. A low value causes constant writing,
    /// and a high value a long replay at restart. Each snapshot comes up to 30% earlier, at random.
    pub snapshot_after_bytes: u64,
}

/// The timings of Raft, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    /// The interval between heartbeats. It must fit several times into the election timeout. A shorter one
    /// adds idle load.
    pub heartbeat_ms: u64,
    /// The lower bound of the random election timeout, which starts when the leader's lease ends. If it is
    /// too short, a slow disk or a busy host causes elections under load.
    pub election_min_ms: u64,
    /// The upper bound of the election timeout. It is also the leader's lease: for this long after hearing
    /// from a leader, a node votes for no other. Replacing a silent leader therefore takes at least the sum
    /// of both bounds. The further apart they are, the less often two nodes campaign at once.
    pub election_max_ms: u64,
}

impl Timings {
    pub(super) const fn heartbeat(self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// The deadline of a heartbeat or a vote request. It leaves time to replace a dead connection before the leader's
    /// lease ends.
    pub(in crate::raft) const fn call_timeout(self) -> Duration {
        Duration::from_millis(self.election_max_ms * 3 / 4)
    }

    /// The deadline of a pre-vote. A leader serves without gaps only if two round trips fit in its lease, so a node
    /// with slower links must not be elected.
    pub(in crate::raft) const fn pre_vote_timeout(self) -> Duration {
        Duration::from_millis(self.election_max_ms * 7 / 15)
    }
}

impl Default for Timings {
    /// A follower campaigns 1.15 to 1.5 s after its last contact with the leader.
    fn default() -> Self {
        RaftTimeouts::DEFAULT.into()
    }
}

impl From<RaftTimeouts> for Timings {
    fn from(timeouts: RaftTimeouts) -> Self {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            heartbeat_ms: ms(timeouts.heartbeat()),
            election_min_ms: ms(timeouts.election() * 8 / 15),
            election_max_ms: ms(timeouts.election()),
        }
    }
}

impl NodeConfig {
    /// The defaults for a member of a cluster, which keeps enough entries for a peer that was briefly down.
    #[must_use]
    pub fn member(node: u64, storage: Storage, formation: Formation) -> Self {
        Self {
            formation,
            entries_kept: ENTRIES_KEPT_FOR_OTHERS,
            ..Self::alone(node, storage)
        }
    }

    /// The defaults for a standalone node, which keeps few entries because no follower needs them.
    #[must_use]
    pub fn alone(node: u64, storage: Storage) -> Self {
        Self {
            node,
            storage,
            formation: Formation::Alone,
            timings: Timings::default(),
            entries_kept: ENTRIES_KEPT_ALONE,
            bytes_kept: BYTES_KEPT_DEFAULT,
            snapshot_after_bytes: SNAPSHOT_AFTER_BYTES_DEFAULT,
        }
    }

    /// Overrides the snapshot settings that are `Some`. At least one entry is always kept.
    #[must_use]
    pub fn with_snapshots(mut self, after_bytes: Option<u64>, entries_kept: Option<u64>) -> Self {
        self.snapshot_after_bytes = after_bytes.unwrap_or(self.snapshot_after_bytes);
        let asked = entries_kept.map(|kept| kept.max(ENTRIES_KEPT_MIN));
        self.entries_kept = asked.unwrap_or(self.entries_kept);
        self
    }
}

pub(super) fn raft_config(config: &NodeConfig) -> Result<Arc<openraft::Config>, StartError> {
    let checked = openraft::Config {
        cluster_name: "lease-store".to_owned(),
        heartbeat_interval: config.timings.heartbeat_ms,
        election_timeout_min: config.timings.election_min_ms,
        election_timeout_max: config.timings.election_max_ms,
        enable_pre_vote: Some(true),
        // A restarted leader would campaign without a pre-vote, and could depose its successor.
        enable_leader_restore: Some(false),
        // The state machine requests snapshots itself, because it counts bytes and openraft counts entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: config.entries_kept,
        replication_lag_threshold: 20_000,
        // Purge in batches instead of once per entry, but never leave more entries unpurged than are kept
        // anyway.
        purge_batch_size: config.entries_kept.clamp(1, 1_024),
        max_payload_entries: ENTRIES_MAX as u64,
        ..openraft::Config::default()
    }
    .validate();
    checked.map(Arc::new).map_err(|error| StartError::Raft {
        reason: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_kept_behind_a_snapshot_whatever_is_asked_for() {
        let usual = NodeConfig::alone(1, Storage::Memory);
        assert_eq!(usual.clone().with_snapshots(None, Some(0)).entries_kept, 1);
        assert_eq!(usual.clone().with_snapshots(None, Some(7)).entries_kept, 7);
        assert_eq!(
            usual.clone().with_snapshots(None, None).entries_kept,
            usual.entries_kept
        );
    }
}
