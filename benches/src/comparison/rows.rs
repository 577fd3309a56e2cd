//! The rows of the report: what each one measures, and its regression limit.

use super::report::{Verdict, figures, thousands};
use super::results::{Cell, ratio, ratio_of};
use super::systems::System::{
    self, EmbeddedMemory, Etcd, EtcdSharedLease, Follower, OneNode, OneNodeClient, OneNodeTls,
    RedisReplicated, RedisSynced, ThreeNodes, ThreeNodesClient,
};
use super::trial::Trial;
use super::work::Work::{
    self, Acquire, AcquireRelease, HandOver, HandOverHeld, PipelinedGet, PipelinedSet, PipelinedToken, Poll,
    Set, SetRelease,
};
use crate::limit::{ABSOLUTE, Limit, RATIO, SIZE, ceiling, floor};

/// A table of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Redis,
    Resources,
    Pipelines,
    Native,
    Etcd,
    Failovers,
    Slow,
    Sustained,
}

impl Group {
    /// The groups that `--row` accepts.
    pub(super) const ALL: [Self; 7] = [
        Self::Redis,
        Self::Resources,
        Self::Pipelines,
        Self::Native,
        Self::Etcd,
        Self::Failovers,
        Self::Slow,
    ];

    pub(super) const fn key(self) -> &'static str {
        self.names().0
    }

    pub(super) const fn title(self) -> &'static str {
        self.names().1
    }

    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Redis => ("redis", "lease-store / Redis at equal durability"),
            Self::Resources => ("resources", "Memory and failover"),
            Self::Pipelines => ("pipelines", "Shared connections"),
            Self::Native => ("native", "Native API, fence-client and TLS"),
            Self::Etcd => ("etcd", "lease-store / etcd, on three nodes"),
            Self::Failovers => (
                "failovers",
                "Slower survivor's first grant after `kill -9` of the leader",
            ),
            Self::Slow => ("slow", "Slow disks and links"),
            Self::Sustained => ("sustained", "Sustained load"),
        }
    }
}

/// What a row measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Figure {
    /// The first cell's throughput divided by the second's.
    Ratio(Cell, Cell),
    /// The second cell's median latency divided by the first's.
    LatencyRatio(Cell, Cell),
    /// The median latency in microseconds.
    Latency(Cell),
    LeaseMemory,
    ReturnedMemory,
    /// The failover of a system, with this many callers, who are divided between the two survivors.
    Failover(System, usize),
}

/// How a figure is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Ratio,
    /// The text follows the number.
    Suffix(&'static str),
}

impl Unit {
    /// `value` with its unit.
    pub(super) fn show(self, value: f64) -> String {
        match self {
            Self::Ratio => format!("{value:.2}"),
            Self::Suffix(unit) if value >= 100.0 => thousands(value) + unit,
            Self::Suffix(unit) => format!("{}{unit}", (value * 10.0).round() / 10.0),
        }
    }
}

/// One line of the report.
#[derive(Debug)]
pub(crate) struct Row {
    pub(super) group: Group,
    /// The name for `--row`. Rows that differ only in their clients share it.
    pub(super) key: &'static str,
    pub(super) what: &'static str,
    pub(super) figure: Figure,
    pub(super) unit: Unit,
    /// The limit in a run without a baseline.
    pub(crate) limit: Limit,
}

const fn row(group: Group, key: &'static str, what: &'static str, figure: Figure) -> Row {
    let (unit, limit) = match figure {
        Figure::Ratio(..) | Figure::LatencyRatio(..) => (Unit::Ratio, Limit::Unchecked),
        Figure::Latency(_) => (Unit::Suffix(" us"), Limit::Unchecked),
        Figure::LeaseMemory => (Unit::Suffix(" bytes"), ceiling(151.0, SIZE)),
        Figure::ReturnedMemory => (Unit::Suffix("%"), floor(93.0, SIZE)),
        // A typical median with a client at each survivor. The limit detects a wait for the election timeout, which
        // no processor causes.
        Figure::Failover(ThreeNodes, _) => (Unit::Suffix(" ms"), ceiling(15.6, ABSOLUTE)),
        Figure::Failover(..) => (Unit::Suffix(" ms"), Limit::Unchecked),
    };
    Row {
        group,
        key,
        what,
        figure,
        unit,
        limit,
    }
}

/// One workload on two systems.
const fn systems(work: Work, clients: usize, above: System, below: System) -> Figure {
    Figure::Ratio(Cell::new(work, clients, above), Cell::new(work, clients, below))
}

/// Two workloads on one system.
const fn works(system: System, clients: usize, above: Work, below: Work) -> Figure {
    Figure::Ratio(
        Cell::new(above, clients, system),
        Cell::new(below, clients, system),
    )
}

/// One node against Redis with `appendfsync always`.
const fn single(work: Work, clients: usize) -> Figure {
    systems(work, clients, OneNode, RedisSynced)
}

/// Three nodes against Redis with two replicas and `WAIT 1`.
const fn cluster(work: Work, clients: usize) -> Figure {
    systems(work, clients, ThreeNodes, RedisReplicated)
}

/// Three nodes against etcd with one lease for each caller.
const fn lease_per_caller(work: Work, clients: usize) -> Figure {
    systems(work, clients, ThreeNodes, EtcdSharedLease)
}

/// Three nodes against etcd with a lease for each lock.
const fn lease_per_lock(work: Work, clients: usize) -> Figure {
    systems(work, clients, ThreeNodes, Etcd)
}

/// Three nodes against etcd's lock service.
const fn lock_service(work: Work, clients: usize) -> Figure {
    Figure::LatencyRatio(
        Cell::new(work, clients, ThreeNodes),
        Cell::new(work, clients, EtcdSharedLease),
    )
}

/// All rows, in the order of the report.
#[rustfmt::skip]
pub(crate) static ROWS: &[Row] = {
    use Group::{Failovers, Native, Pipelines, Redis, Resources, Slow};
    &[
        row(Redis, "set", "One node, `SET NX PX`", single(Set, 1)),
        row(Redis, "set", "One node, `SET NX PX`", single(Set, 64)),
        row(Redis, "set", "One node, `SET NX PX`", single(Set, 256)),
        row(Redis, "set-release", "One node, `SET` and release script", single(SetRelease, 64)),
        row(Redis, "poll", "One node, polling one name", single(Poll, 64)),
        row(Redis, "pipelined-set", "One node, pipelined `SET`", single(PipelinedSet, 4)),
        row(Redis, "pipelined-get", "One node, pipelined `GET`", single(PipelinedGet, 4)),
        row(Redis, "cluster-set", "Three nodes, `SET NX PX`", cluster(Set, 1)),
        row(Redis, "cluster-set", "Three nodes, `SET NX PX`", cluster(Set, 64)),
        row(Redis, "cluster-set", "Three nodes, `SET NX PX`", cluster(Set, 256)),

        row(Resources, "lease-memory", "Resident memory per lease, at 1 million", Figure::LeaseMemory),
        row(Resources, "returned-memory", "Growth returned after deleting 2 million leases", Figure::ReturnedMemory),
        row(Resources, "failover", "Slower survivor's first grant after `kill -9` of the leader", Figure::Failover(ThreeNodes, 2)),

        row(Pipelines, "token", "`SET NX` and token, one node / Redis", single(PipelinedToken, 1)),
        row(Pipelines, "leader-reads", "`GET` / `SET`, three nodes, at the leader",
            works(ThreeNodes, 4, PipelinedGet, PipelinedSet)),
        row(Pipelines, "follower-reads", "`GET` / `SET`, three nodes, at a follower",
            works(Follower, 4, PipelinedGet, PipelinedSet)),

        row(Native, "client", "Acquire and release, `fence-client` on one node / Redis",
            systems(AcquireRelease, 64, OneNodeClient, RedisSynced)),
        row(Native, "cluster-client", "Acquire and release, `fence-client` on three nodes / Redis",
            systems(AcquireRelease, 64, ThreeNodesClient, RedisReplicated)),
        row(Native, "acquire", "`LEASE.ACQUIRE` / `SET`, one node", works(OneNode, 64, Acquire, Set)),
        row(Native, "acquire", "`LEASE.ACQUIRE` / `SET`, one node", works(OneNode, 256, Acquire, Set)),
        row(Native, "cluster-acquire", "`LEASE.ACQUIRE` / `SET`, three nodes", works(ThreeNodes, 64, Acquire, Set)),
        row(Native, "cluster-acquire", "`LEASE.ACQUIRE` / `SET`, three nodes", works(ThreeNodes, 256, Acquire, Set)),
        row(Native, "tls", "`SET`, one node, with TLS / without", systems(Set, 64, OneNodeTls, OneNode)),
        row(Native, "handover", "Handover, one node", Figure::Latency(Cell::new(HandOver, 64, OneNode))),
        row(Native, "embedded", "Acquire, embedded in memory", Figure::Latency(Cell::new(Acquire, 1, EmbeddedMemory))),

        row(Group::Etcd, "etcd-acquire", "Acquire, a lease per caller", lease_per_caller(Acquire, 1)),
        row(Group::Etcd, "etcd-acquire", "Acquire, a lease per caller", lease_per_caller(Acquire, 64)),
        row(Group::Etcd, "etcd-release", "Acquire and release, a lease per caller",
            lease_per_caller(AcquireRelease, 1)),
        row(Group::Etcd, "etcd-release", "Acquire and release, a lease per caller",
            lease_per_caller(AcquireRelease, 64)),
        row(Group::Etcd, "etcd-lease-acquire", "Acquire, a lease per lock", lease_per_lock(Acquire, 1)),
        row(Group::Etcd, "etcd-lease-acquire", "Acquire, a lease per lock", lease_per_lock(Acquire, 64)),
        row(Group::Etcd, "etcd-lease-release", "Acquire and release, a lease per lock",
            lease_per_lock(AcquireRelease, 1)),
        row(Group::Etcd, "etcd-lease-release", "Acquire and release, a lease per lock",
            lease_per_lock(AcquireRelease, 64)),
        row(Group::Etcd, "etcd-handover", "Handover", lock_service(HandOverHeld, 2)),
        row(Group::Etcd, "etcd-handover", "Handover", lock_service(HandOver, 64)),

        row(Failovers, "cluster-failover", "lease-store", Figure::Failover(ThreeNodes, 2)),
        row(Failovers, "cluster-failover", "lease-store", Figure::Failover(ThreeNodes, 64)),
        row(Failovers, "etcd-failover", "etcd", Figure::Failover(EtcdSharedLease, 2)),
        row(Failovers, "etcd-failover", "etcd", Figure::Failover(EtcdSharedLease, 64)),

        row(Slow, "slow-set", "`SET`, one node / Redis", single(Set, 1)),
        row(Slow, "slow-set", "`SET`, one node / Redis", single(Set, 64)),
        row(Slow, "slow-cluster-set", "`SET`, three nodes / Redis", cluster(Set, 1)),
        row(Slow, "slow-cluster-set", "`SET`, three nodes / Redis", cluster(Set, 64)),
        row(Slow, "slow-etcd", "Acquire, three nodes / etcd", lease_per_lock(Acquire, 1)),
        row(Slow, "slow-etcd", "Acquire, three nodes / etcd", lease_per_lock(Acquire, 64)),
    ]
};

impl Row {
    /// The cells that the row measures in rounds.
    pub(super) fn cells(&self) -> Vec<Cell> {
        match self.figure {
            Figure::Ratio(above, below) | Figure::LatencyRatio(above, below) => vec![above, below],
            Figure::Latency(cell) => vec![cell],
            Figure::LeaseMemory | Figure::ReturnedMemory | Figure::Failover(..) => Vec::new(),
        }
    }

    /// The other programs that the row needs on the `PATH`.
    pub(super) fn programs(&self) -> Vec<&'static str> {
        let systems = match self.figure {
            Figure::Failover(system, _) => vec![system],
            _ => self.cells().iter().map(|cell| cell.system).collect(),
        };
        let programs = systems.into_iter().filter_map(System::program);
        programs
            .chain((self.group == Group::Slow).then_some("strace"))
            .collect()
    }

    /// The values of `--row` that select it: its group, its key, and `key:clients` if the key has several rows.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        let is_shared = ROWS.iter().filter(|row| row.key == self.key).count() > 1;
        let clients = match self.figure {
            Figure::Failover(_, clients) => Some(clients),
            _ => self.cells().first().map(|cell| cell.connections),
        };
        let exact = clients
            .filter(|_| is_shared)
            .map(|clients| format!("{}:{clients}", self.key));
        [self.group.key(), self.key]
            .map(str::to_owned)
            .into_iter()
            .chain(exact)
    }

    pub(super) const fn verdict(&self, measured: f64, details: String, baseline: Option<String>) -> Verdict {
        Verdict {
            group: self.group,
            what: self.what,
            details,
            measured,
            unit: self.unit,
            limit: self.limit,
            baseline,
        }
    }

    /// The row's verdict, if `trial` measured its cells.
    pub(super) fn judge(&self, trial: &Trial) -> Option<Verdict> {
        let Trial { results, baseline } = trial;
        let speed = |cell| ratio(results.turns(cell), baseline.turns(cell));
        let (cell, measured, limit) = match self.figure {
            Figure::Ratio(above, below) => {
                let measured = ratio(results.turns(above), results.turns(below))?;
                // The other system cancels out, so only the speed relative to the baseline decides.
                (
                    above,
                    measured,
                    speed(above).map(|speed| floor(measured / speed, RATIO)),
                )
            }
            Figure::LatencyRatio(ours, theirs) => {
                let times_longer = |turns| ratio_of(turns, results.turns(ours), |turn| turn.median_us);
                let measured = times_longer(results.turns(theirs))?;
                let speed = times_longer(baseline.turns(ours));
                (ours, measured, speed.map(|speed| floor(measured / speed, RATIO)))
            }
            Figure::Latency(cell) => {
                let [new, old] = [results, baseline].map(|it| it.median_of(cell, |turn| turn.median_us));
                (cell, new?, old.map(|old| ceiling(old, RATIO)))
            }
            Figure::LeaseMemory | Figure::ReturnedMemory | Figure::Failover(..) => return None,
        };
        let against_baseline = speed(cell).map(|speed| {
            let [new, old] = [results, baseline].map(|it| it.per_operation(cell, |turn| turn.server_cpu_us));
            format!("{speed:.2}x throughput, {:.2}x CPU", new / old)
        });
        Some(Verdict {
            limit: limit.unwrap_or(self.limit),
            ..self.verdict(measured, figures(results, &self.cells()), against_baseline)
        })
    }
}
