//! `lease-store cluster`, which creates a store, and shows and changes its membership and leader, through any node.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admin_client::{AdminArgs, unexpected_response};
use super::duration;
use crate::runtime::AsyncRuntime as _;
use crate::{Rt as _, Tokio};

/// The timeout for a node's response. A node responds within about 12 s, unless the request asks it to wait.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The same for a health check. A node gives up on its quorum sooner.
const HEALTH_SILENCE_MAX: Duration = Duration::from_secs(5);
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);
/// How long `init` waits for the first election.
const SERVES_WITHIN: Duration = Duration::from_secs(15);
/// The exit status of `health` if the node serves, but no other may stop.
const DEGRADED: u8 = 3;
/// A store in its hold-off has granted nothing, so no lease is lost with it.
const SHORTEN_HOLD_OFF: &str = "  to shorten it, stop every node, move the data directories away, and repeat `cluster init` \
     or `restore` with another --hold-off";

#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a new store, if every member answers and is empty. Run it by hand, never at startup
    Init {
        /// How long to refuse grants at first: 0s if no client holds a lease of an earlier store, otherwise the longest
        /// TTL that your clients use
        #[arg(long, value_name = "TIME", value_parser = duration::parse)]
        hold_off: Duration,
        #[command(flatten)]
        asked: Asked,
    },
    /// Show the members, the leader and replication lag
    Status(Asked),
    /// Show the cluster id and each member's condition; exits with 0 if healthy, 3 if degraded and 1 if unavailable
    Health {
        /// Wait up to this long until the cluster is healthy, so that any one voter can stop
        #[arg(long, value_name = "TIME", value_parser = duration::parse)]
        wait: Option<Duration>,
        #[command(flatten)]
        asked: Asked,
    },
    /// Add a node started with --join; it is a learner until it has caught up
    Add {
        /// An unused node id and the node's peer address
        #[arg(value_name = "ID=HOST:PORT")]
        node: NewNode,
        /// How long to wait for promotion to voter, at most 90s
        #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse)]
        wait: Duration,
        #[command(flatten)]
        asked: Asked,
    },
    /// Change a member's peer address; the other nodes need no restart
    Update {
        /// The member's id and its new peer address
        #[arg(value_name = "ID=HOST:PORT")]
        node: NewNode,
        #[command(flatten)]
        asked: Asked,
    },
    /// Remove a member permanently; its id cannot be reused
    Remove {
        /// The member's id
        #[arg(value_name = "ID")]
        node: u64,
        #[command(flatten)]
        asked: Asked,
    },
    /// Transfer leadership to a voter
    Transfer {
        /// The new leader's id
        #[arg(value_name = "ID")]
        to: u64,
        #[command(flatten)]
        asked: Asked,
    },
    /// Make all later fencing tokens greater than TOKEN. Cannot be undone
    RaiseTokenFloor {
        /// The highest token that a resource has seen
        token: u64,
        #[command(flatten)]
        asked: Asked,
    },
}

#[derive(Debug, Args)]
struct Asked {
    #[command(flatten)]
    admin: AdminArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// `ID=HOST:PORT`
#[derive(Debug, Clone, PartialEq, Eq)]
struct NewNode {
    id: u64,
    address: String,
}

impl FromStr for NewNode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wanted = "expected ID=HOST:PORT, for example 4=10.0.0.4:7422";
        let (id, address) = text.split_once('=').ok_or(wanted)?;
        Ok(Self {
            id: id.parse().map_err(|_| wanted)?,
            address: address.to_owned(),
        })
    }
}

/// The cluster as a node sees it.
#[derive(Debug, Deserialize)]
struct Cluster {
    cluster_id: String,
    health: String,
    hold_off_ms: u64,
    node: u64,
    leader: Option<u64>,
    term: u64,
    members: Vec<Member>,
}

#[derive(Debug, Deserialize)]
struct Member {
    node: u64,
    address: Option<String>,
    role: String,
    lacks: Option<u64>,
    heard_ms_ago: Option<u64>,
    condition: String,
    #[serde(default)]
    cannot_reach: Vec<u64>,
    round_trip_ms: Option<f64>,
}

/// A command's result for standard output, and an optional note for standard error.
pub(crate) struct Shown {
    pub(crate) output: String,
    pub(crate) note: Option<String>,
}

/// Sends the request, and returns its formatted response with the exit status.
pub(crate) async fn run(args: ClusterArgs) -> anyhow::Result<(Shown, ExitCode)> {
    let succeed = |shown| (shown, ExitCode::SUCCESS);
    let mut patience = SILENCE_MAX;
    let (asked, path, body) = match &args.action {
        Action::Init { hold_off, asked } => return init(*hold_off, asked).await.map(succeed),
        Action::Status(asked) => (asked, "/v1/cluster", None),
        Action::Health { wait, asked } => return health(*wait, asked).await,
        Action::Add { node, wait, asked } => {
            patience = patience.saturating_add(*wait);
            let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
            let body = json!({"node": node.id, "address": node.address, "wait_ms": wait_ms});
            (asked, "/v1/cluster/add", Some(body))
        }
        Action::Update { node, asked } => {
            let body = json!({"node": node.id, "address": node.address});
            (asked, "/v1/cluster/update", Some(body))
        }
        Action::Remove { node, asked } => (asked, "/v1/cluster/remove", Some(json!({"node": node}))),
        Action::Transfer { to, asked } => (asked, "/v1/cluster/transfer", Some(json!({"to": to}))),
        Action::RaiseTokenFloor { token, asked } => {
            return raise_token_floor(*token, asked).await.map(succeed);
        }
    };
    let body = body.map(|body| body.to_string());
    let response = asked.admin.request(path, body.as_deref(), patience).await?;
    let answer: Value = response.json().await?;
    let cluster = Cluster::deserialize(&answer).map_err(|_| unexpected_response(&asked.admin.admin))?;
    let output = asked.format(&answer, cluster.table());
    let note = args.action.note(&cluster);
    Ok(succeed(Shown { output, note }))
}

/// Succeeds once the node serves, whether or not this request has created its store.
async fn init(hold_off: Duration, asked: &Asked) -> anyhow::Result<Shown> {
    let hold_off_ms = u64::try_from(hold_off.as_millis()).unwrap_or(u64::MAX);
    let body = json!({"hold_off_ms": hold_off_ms}).to_string();
    let response = asked.admin.request("/v1/cluster/init", Some(&body), SILENCE_MAX);
    let answer: Value = response.await?.json().await?;
    let created = answer.get("created").and_then(Value::as_bool);
    let created = created.ok_or_else(|| unexpected_response(&asked.admin.admin))?;
    let outcome = match created {
        true if hold_off.is_zero() => "was created".to_owned(),
        true => format!(
            "was created, and grants nothing for at least {}s",
            hold_off.as_secs_f64()
        ),
        false => "already exists, so nothing was changed".to_owned(),
    };
    let serving = poll_health(asked, SERVES_WITHIN, |_| true).await;
    let (_, Cluster { cluster_id, .. }) =
        serving.with_context(|| format!("the cluster {outcome}, but it does not serve"))?;
    let answer = json!({"cluster_id": cluster_id, "created": created});
    let output = asked.format(&answer, format!("cluster {cluster_id} {outcome}\n"));
    Ok(Shown { output, note: None })
}

async fn health(wait: Option<Duration>, asked: &Asked) -> anyhow::Result<(Shown, ExitCode)> {
    let (answer, cluster) = poll_health(asked, wait.unwrap_or_default(), Cluster::is_healthy).await?;
    let output = asked.format(&answer, cluster.health_report());
    let code = match cluster.is_healthy() {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(DEGRADED),
    };
    Ok((Shown { output, note: None }, code))
}

/// Returns the first report that is wanted, or the last result once `within` has passed.
async fn poll_health(
    asked: &Asked,
    within: Duration,
    is_wanted: fn(&Cluster) -> bool,
) -> anyhow::Result<(Value, Cluster)> {
    let began = Tokio::now();
    loop {
        let report = request_health(asked).await;
        if report.as_ref().is_ok_and(|(_, cluster)| is_wanted(cluster)) || Tokio::now() - began >= within {
            return report;
        }
        Tokio::sleep(HEALTH_INTERVAL).await;
    }
}

async fn request_health(asked: &Asked) -> anyhow::Result<(Value, Cluster)> {
    let response = asked
        .admin
        .request("/v1/cluster/health", None, HEALTH_SILENCE_MAX);
    let answer: Value = response.await?.json().await?;
    let cluster = Cluster::deserialize(&answer).map_err(|_| unexpected_response(&asked.admin.admin))?;
    Ok((answer, cluster))
}

async fn raise_token_floor(token: u64, asked: &Asked) -> anyhow::Result<Shown> {
    let body = json!({"above": token}).to_string();
    let response = asked
        .admin
        .request("/v1/cluster/token-floor", Some(&body), SILENCE_MAX);
    let answer: Value = response.await?.json().await?;
    let above = answer
        .get("above")
        .ok_or_else(|| unexpected_response(&asked.admin.admin))?;
    let text = format!("new grants get tokens above {above}; leases that are held keep theirs\n");
    let output = asked.format(&answer, text);
    Ok(Shown { output, note: None })
}

impl Asked {
    fn format(&self, answer: &Value, text: String) -> String {
        if self.json { format!("{answer:#}\n") } else { text }
    }
}

impl Action {
    fn note(&self, cluster: &Cluster) -> Option<String> {
        match self {
            Self::Add { node, .. } if !cluster.votes(node.id) => Some(format!(
                "node {id} was added as a learner and becomes a voter once it has caught up. Start it with \
                 --node-id {id} --peer-listen {address} --join and an empty data directory",
                id = node.id,
                address = node.address
            )),
            Self::Remove { node, .. } => Some(format!(
                "node {node} was removed: stop its process. Its id cannot be reused"
            )),
            Self::Update { node, .. } => Some(format!(
                "peers now dial node {} at {}; restart it if it does not listen there yet",
                node.id, node.address
            )),
            Self::Status(_) if cluster.hold_off_ms > 0 => {
                Some("the cluster is in a hold-off; see `lease-store cluster health`".to_owned())
            }
            Self::Status(_) if cluster.health == "degraded" => {
                Some("the cluster is degraded; see `lease-store cluster health`".to_owned())
            }
            Self::Init { .. }
            | Self::Status(_)
            | Self::Health { .. }
            | Self::Add { .. }
            | Self::Transfer { .. }
            | Self::RaiseTokenFloor { .. } => None,
        }
    }
}

impl Cluster {
    fn is_healthy(&self) -> bool {
        self.health == "healthy"
    }

    fn votes(&self, node: u64) -> bool {
        let mut members = self.members.iter();
        members.any(|member| member.node == node && member.role == "voter")
    }

    fn health_report(&self) -> String {
        let mut text = format!(
            "cluster {} is {}, as seen from node {}\n",
            self.cluster_id, self.health, self.node
        );
        if self.hold_off_ms > 0 {
            let left = humantime::format_duration(Duration::from_secs(self.hold_off_ms.div_ceil(1_000)));
            let _ = writeln!(
                text,
                "hold-off: nothing is granted for another {left}\n{SHORTEN_HOLD_OFF}"
            );
        }
        for member in &self.members {
            let role = if self.leader == Some(member.node) {
                "leader"
            } else {
                &member.role
            };
            let round_trip = member.round_trip_ms.map(|ms| format!(", round trip {ms:.1} ms"));
            let (node, condition) = (member.node, &member.condition);
            let _ = writeln!(
                text,
                "node {node} ({role}): {condition}{}",
                round_trip.unwrap_or_default()
            );
            for other in &member.cannot_reach {
                let _ = writeln!(text, "  cannot reach node {other}");
            }
        }
        if self
            .members
            .iter()
            .filter(|member| member.role != "learner")
            .count()
            == 2
        {
            text.push_str("two voters tolerate no failure; add a third before you stop one\n");
        }
        text
    }

    fn table(&self) -> String {
        let mut text = match self.leader {
            Some(leader) if leader == self.node => format!("leader: node {leader}, term {}\n", self.term),
            Some(leader) => format!(
                "leader: node {leader}, term {} (reported by node {}; query the leader for replication lag)\n",
                self.term, self.node
            ),
            None => "no leader: a majority of the nodes must be running and connected\n".to_owned(),
        };
        let addresses = self.members.iter().filter_map(|member| member.address.as_ref());
        let width = addresses.map(|address| address.len() + 2).fold(28, usize::max);
        // Writing to a string cannot fail.
        let mut row = |cells: [&str; 5]| {
            let [node, role, address, lacks, heard] = cells;
            let line = format!("{node:<6}{role:<9}{address:<width$}{lacks:<10}{heard}");
            let _ = writeln!(text, "{}", line.trim_end());
        };
        row(["node", "role", "address", "lag", "last contact"]);
        for member in &self.members {
            let lacks = member.lacks.map(|entries| entries.to_string());
            let is_follower = self.leader == Some(self.node) && member.node != self.node;
            let heard = member.heard_ms_ago.map(|ms| format!("{ms} ms ago"));
            row([
                &member.node.to_string(),
                &member.role,
                member.address.as_deref().unwrap_or("-"),
                lacks
                    .as_deref()
                    .unwrap_or(if is_follower { "unknown" } else { "-" }),
                heard.as_deref().unwrap_or("-"),
            ]);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_node_is_its_id_and_its_address() {
        let node: NewNode = "4=[::1]:7422".parse().unwrap();
        assert_eq!((node.id, node.address.as_str()), (4, "[::1]:7422"));
        for wrong in ["4", "x=a:1", "=a:1"] {
            assert!(wrong.parse::<NewNode>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_table_names_the_leader_and_shows_what_is_known_of_each_node() {
        let cluster = json!({
            "cluster_id": "a", "health": "healthy", "hold_off_ms": 0, "node": 1, "leader": 1, "term": 3,
            "members": [
                {"node": 1, "address": null, "role": "voter", "lacks": null, "heard_ms_ago": null,
                 "condition": ""},
                {"node": 4, "address": "host-4:7422", "role": "learner", "lacks": 12, "heard_ms_ago": 80,
                 "condition": ""},
            ],
        });
        let cluster: Cluster = serde_json::from_value(cluster).unwrap();
        let table = cluster.table();
        let lines: Vec<&str> = table.lines().collect();
        assert_eq!(lines[0], "leader: node 1, term 3");
        assert!(lines[3].starts_with("4     learner  host-4:7422"), "{table}");
        assert!(lines[3].ends_with("12        80 ms ago"), "{table}");
        assert!(!cluster.votes(4) && cluster.votes(1));
    }
}
