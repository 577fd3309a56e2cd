//! The cluster as this node sees it: its members and their health, as JSON and as metrics.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use lease_process::metrics::{Exposition, Kind};
use serde::Serialize;

use super::AdminState;
use super::problem::Problem;
use crate::api::store::{LeaseStore, MemberStatus, NodeStatus, Standing};
use crate::node::health::Condition;

/// The response of `/v1/cluster`. Ids and terms are JSON numbers.
#[derive(Debug, Serialize)]
pub(super) struct Cluster {
    cluster_id: String,
    health: Verdict,
    /// How much longer the store grants nothing, or 0.
    hold_off_ms: u64,
    node: u64,
    leader: Option<u64>,
    term: u64,
    change_under_way: bool,
    last_index: Option<u64>,
    committed_index: Option<u64>,
    applied_index: Option<u64>,
    snapshot_index: Option<u64>,
    purged_index: Option<u64>,
    members: Vec<Member>,
}

#[derive(Debug, Serialize)]
struct Member {
    node: u64,
    address: Option<String>,
    role: &'static str,
    /// The number of entries that the member lacks. Only the leader knows this, once the member has acknowledged one of
    /// its entries.
    lacks: Option<u64>,
    /// The time since the leader sent the last message that the member acknowledged.
    heard_ms_ago: Option<u64>,
    condition: Condition,
    /// The voters that do not answer its pings.
    cannot_reach: Vec<u64>,
    /// The latest round trip from this node to a reachable peer.
    round_trip_ms: Option<f64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    /// Any one voter can stop, unless it is the only one.
    Healthy,
    /// This node serves, but a member is slow, is unreachable or cannot reach a voter, or there are only two voters.
    Degraded,
    /// This node is not ready.
    Unavailable,
}

pub(super) async fn cluster(State(state): State<AdminState>) -> Json<Cluster> {
    Json(Cluster::of(&state.store))
}

/// Like [`cluster`], but fails unless a quorum answers now.
pub(super) async fn health(state: State<AdminState>) -> Result<Json<Cluster>, Problem> {
    let has_quorum = state.store.proven_time().await.is_ok();
    let cluster = Cluster::of(&state.store);
    if has_quorum && cluster.health != Verdict::Unavailable {
        return Ok(Json(cluster));
    }
    let troubled = cluster
        .members
        .iter()
        .filter(|member| member.condition != Condition::Up);
    let troubled: Vec<u64> = troubled.map(|member| member.node).collect();
    let cause = match has_quorum {
        true => "reaches a quorum, but is too slow to serve, cannot commit writes or has a failing disk",
        false => "cannot reach a quorum, so it can grant nothing",
    };
    let node = cluster.node;
    let detail = match troubled.is_empty() {
        true => format!("node {node} {cause}"),
        false => format!("node {node} {cause}; slow or unreachable members: {troubled:?}"),
    };
    Err(Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        detail,
    ))
}

impl Cluster {
    pub(super) fn of(store: &LeaseStore) -> Self {
        let status = store.status();
        let members: Vec<_> = status
            .members
            .iter()
            .map(|it| member(it, &status, store))
            .collect();
        // Report a leader only once it serves, not as soon as it is elected.
        let leader = store.confirmed_leader();
        let is_well = |member: &Member| {
            member.condition == Condition::Up && (member.cannot_reach.is_empty() || member.role == "learner")
        };
        let health = match leader {
            None => Verdict::Unavailable,
            Some(_) if status.quorum_members().count() == 2 => Verdict::Degraded,
            Some(_) if members.iter().all(is_well) => Verdict::Healthy,
            Some(_) => Verdict::Degraded,
        };
        Self {
            cluster_id: store.cluster_id(),
            health,
            hold_off_ms: store.hold_off_left_ms(),
            node: status.node,
            leader,
            term: status.term,
            change_under_way: status.change_under_way,
            last_index: status.last_index,
            committed_index: status.committed_index,
            applied_index: status.applied_index,
            snapshot_index: status.snapshot_index,
            purged_index: status.purged_index,
            members,
        }
    }

    pub(super) fn expose(&self, out: &mut Exposition) {
        let id = [("cluster_id", self.cluster_id.clone())];
        out.labeled(Kind::Gauge, "lease_cluster_info", "The cluster id.", [(id, 1)]);
        let help = "1 if this node reports the cluster as healthy.";
        out.gauge(
            "lease_cluster_healthy",
            help,
            (self.health == Verdict::Healthy).into(),
        );
        let help = "Time until a new or restored store begins to grant, or 0.";
        let seconds = self.hold_off_ms as f64 / 1_000.0;
        out.float_gauge("lease_hold_off_remaining_seconds", help, seconds);

        let peers = || self.members.iter().filter(|member| member.node != self.node);
        let label = |peer: &Member| [("peer", peer.node.to_string())];
        let up = peers().map(|peer| (label(peer), (peer.condition == Condition::Up).into()));
        out.labeled(
            Kind::Gauge,
            "lease_peer_up",
            "1 if the peer answers promptly.",
            up,
        );
        let seconds = peers().filter_map(|peer| Some((label(peer), peer.round_trip_ms? / 1_000.0)));
        let help = "The latest round trip to a reachable peer.";
        out.float_labeled(Kind::Gauge, "lease_peer_round_trip_seconds", help, seconds);
    }
}

fn member(status: &MemberStatus, own: &NodeStatus, store: &LeaseStore) -> Member {
    let (address, progress) = (status.address.clone(), status.progress);
    let health = store.parts().health.borrow();
    let matched = progress.and_then(|progress| progress.matched_index);
    let heard_ago = progress.and_then(|progress| progress.heard_ago);
    Member {
        node: status.node,
        address: (!address.is_empty()).then_some(address),
        role: match status.standing {
            Standing::Voter => "voter",
            Standing::Learner => "learner",
            Standing::Leaving => "leaving",
        },
        lacks: own
            .last_index
            .zip(matched)
            .map(|(last, matched)| last.saturating_sub(matched)),
        heard_ms_ago: heard_ago.map(|ago| u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)),
        condition: match status.node == own.node {
            true if health.is_sick() => Condition::Slow,
            true => Condition::Up,
            false => health.condition(status.node),
        },
        cannot_reach: health.unreached_by(status.node, own),
        round_trip_ms: health
            .round_trip(status.node)
            .map(|time| time.as_micros() as f64 / 1_000.0),
    }
}
