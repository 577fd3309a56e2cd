//! What is compared, and what each guarantees while it is measured.

/// One system in one configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum System {
    /// The store in this process, in memory.
    EmbeddedMemory,
    /// The store in this process, on disk.
    EmbeddedDisk,
    /// One server process, on disk.
    OneNode,
    /// The same, with encrypted connections.
    OneNodeTls,
    /// Three server processes, on disk.
    ThreeNodes,
    /// Three nodes, with the clients at a follower.
    Follower,
    /// One node, through `fence-client`.
    OneNodeClient,
    /// Three nodes, through `fence-client`.
    ThreeNodesClient,
    /// Redis with its defaults, but without snapshots.
    RedisMemory,
    /// Redis that syncs each command.
    RedisSynced,
    /// Redis and two replicas that all sync each command, with `WAIT 1` after each write.
    RedisReplicated,
    /// Three members, with a lease for each lock.
    Etcd,
    /// Three members, with one lease for each caller, which its locks share.
    EtcdSharedLease,
}

/// What a system guarantees in the configuration that is measured.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guarantees {
    /// An acknowledged change is on disk.
    pub(super) durable: &'static str,
    /// An acknowledged change is on several nodes.
    pub(super) replicated: &'static str,
    /// Acknowledged writes survive the loss of any one node.
    pub(super) survives_a_node: &'static str,
    /// Reads and writes are linearizable, even across a failure.
    pub(super) linearizable: &'static str,
    /// A grant carries an increasing token that the resource can check.
    pub(super) fenced: &'static str,
}

impl System {
    /// All of them, in the order of the report.
    pub(super) const ALL: [Self; 13] = [
        Self::EmbeddedMemory,
        Self::EmbeddedDisk,
        Self::OneNode,
        Self::OneNodeTls,
        Self::ThreeNodes,
        Self::Follower,
        Self::OneNodeClient,
        Self::ThreeNodesClient,
        Self::RedisMemory,
        Self::RedisSynced,
        Self::RedisReplicated,
        Self::Etcd,
        Self::EtcdSharedLease,
    ];

    /// Its name on the command line and in JSON.
    #[must_use]
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::EmbeddedMemory => "embedded-memory",
            Self::EmbeddedDisk => "embedded-disk",
            Self::OneNode => "one-node",
            Self::OneNodeTls => "one-node-tls",
            Self::ThreeNodes => "three-nodes",
            Self::Follower => "follower",
            Self::OneNodeClient => "one-node-client",
            Self::ThreeNodesClient => "three-nodes-client",
            Self::RedisMemory => "redis-memory",
            Self::RedisSynced => "redis-synced",
            Self::RedisReplicated => "redis-replicated",
            Self::Etcd => "etcd",
            Self::EtcdSharedLease => "etcd-shared-lease",
        }
    }

    /// Its description in the report.
    #[must_use]
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::EmbeddedMemory => "lease-store, embedded in memory",
            Self::EmbeddedDisk => "lease-store, embedded on disk",
            Self::OneNode => "lease-store, one node",
            Self::OneNodeTls => "lease-store, one node, TLS",
            Self::ThreeNodes => "lease-store, three nodes",
            Self::Follower => "lease-store, three nodes, at a follower",
            Self::OneNodeClient => "fence-client, one node",
            Self::ThreeNodesClient => "fence-client, three nodes",
            Self::RedisMemory => "Redis, no persistence",
            Self::RedisSynced => "Redis, appendfsync always",
            Self::RedisReplicated => "Redis, 2 replicas, appendfsync always, WAIT 1",
            Self::Etcd => "etcd, three members, a lease per lock",
            Self::EtcdSharedLease => "etcd, three members, a lease per caller",
        }
    }

    /// Briefly describes where an acknowledged write is stored.
    #[must_use]
    pub(super) const fn kept(self) -> &'static str {
        match self {
            Self::EmbeddedMemory | Self::RedisMemory => "in memory",
            Self::EmbeddedDisk
            | Self::OneNode
            | Self::OneNodeTls
            | Self::OneNodeClient
            | Self::RedisSynced => "on one disk",
            Self::ThreeNodes
            | Self::Follower
            | Self::ThreeNodesClient
            | Self::Etcd
            | Self::EtcdSharedLease => "on two of three disks",
            Self::RedisReplicated => "on one disk and a replica",
        }
    }

    /// What it guarantees.
    #[must_use]
    pub(super) const fn guarantees(self) -> Guarantees {
        match self {
            Self::EmbeddedMemory => Guarantees {
                durable: "no",
                replicated: "no",
                survives_a_node: "no",
                linearizable: "yes",
                fenced: "yes",
            },
            Self::EmbeddedDisk | Self::OneNode | Self::OneNodeTls | Self::OneNodeClient => Guarantees {
                durable: "yes",
                replicated: "no",
                survives_a_node: "no (data stays on disk)",
                linearizable: "yes",
                fenced: "yes",
            },
            Self::ThreeNodes | Self::Follower | Self::ThreeNodesClient => Guarantees {
                durable: "yes, on a majority",
                replicated: "yes",
                survives_a_node: "yes",
                linearizable: "yes",
                fenced: "yes",
            },
            Self::RedisMemory => Guarantees {
                durable: "no",
                replicated: "no",
                survives_a_node: "no",
                linearizable: "until a restart",
                fenced: "no",
            },
            Self::RedisSynced => Guarantees {
                durable: "yes",
                replicated: "no",
                survives_a_node: "no (data stays on disk)",
                linearizable: "until a restart",
                fenced: "no",
            },
            Self::RedisReplicated => Guarantees {
                durable: "yes; WAIT does not guarantee a replica fsync",
                replicated: "yes, one of two",
                survives_a_node: "not always: failover may promote the other replica",
                linearizable: "no",
                fenced: "no",
            },
            Self::Etcd | Self::EtcdSharedLease => Guarantees {
                durable: "yes, on a majority; renewals no",
                replicated: "yes; renewals no",
                survives_a_node: "yes",
                linearizable: "yes, except lease expiry",
                fenced: "by the key's create revision",
            },
        }
    }

    /// The program that must be on the `PATH`; `None` for lease-store.
    pub(super) const fn program(self) -> Option<&'static str> {
        match self {
            Self::RedisMemory | Self::RedisSynced | Self::RedisReplicated => Some("redis-server"),
            Self::Etcd | Self::EtcdSharedLease => Some("etcd"),
            _ => None,
        }
    }

    /// The number of server processes.
    pub(super) const fn nodes(self) -> usize {
        match self {
            Self::EmbeddedMemory | Self::EmbeddedDisk => 0,
            Self::OneNode
            | Self::OneNodeTls
            | Self::OneNodeClient
            | Self::RedisMemory
            | Self::RedisSynced => 1,
            Self::ThreeNodes
            | Self::Follower
            | Self::ThreeNodesClient
            | Self::RedisReplicated
            | Self::Etcd
            | Self::EtcdSharedLease => 3,
        }
    }

    /// Whether it runs in this process, and is reached without a connection.
    #[must_use]
    pub(super) const fn is_embedded(self) -> bool {
        matches!(self, Self::EmbeddedMemory | Self::EmbeddedDisk)
    }

    /// Whether it is lease-store.
    #[must_use]
    pub(super) const fn is_ours(self) -> bool {
        self.program().is_none()
    }
}
