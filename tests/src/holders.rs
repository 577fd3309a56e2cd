//! Clients that each hold one short lease with default settings.

use std::net::SocketAddr;
use std::time::Duration;

use fence_client::{FenceClient, Lease};
use tokio::runtime::{Builder, Runtime};

const HOLDERS: u32 = 8;

/// Their renewals are spread evenly, so that any fault begins just before one of them.
#[derive(Debug)]
pub struct Holders {
    leases: Vec<(Lease, FenceClient)>,
    _runtime: Runtime,
}

impl Holders {
    /// The shortest TTL that must outlast a sick node.
    pub const TTL: Duration = Duration::from_secs(5);

    /// Acquires leases whose names begin with `prefix`. Returns `None` if the cluster does not grant them all.
    #[must_use]
    pub fn acquire(prefix: &str, nodes: &[SocketAddr]) -> Option<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.unwrap_or_else(|error| panic!("harness: {error}"));
        let mut nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        let leases = runtime.block_on(async {
            let mut turns = tokio::time::interval(Self::TTL / 3 / HOLDERS);
            let mut leases = Vec::new();
            for number in 0..HOLDERS {
                turns.tick().await;
                nodes.rotate_left(1);
                let client = FenceClient::connect(&nodes.join(",")).await.ok()?;
                let request = client.lease(format!("{prefix}-{number}")).ttl(Self::TTL);
                leases.push((request.acquire().await.ok()?, client));
            }
            Some(leases)
        })?;
        Some(Self {
            leases,
            _runtime: runtime,
        })
    }

    /// Describes each lease that has been lost.
    #[must_use]
    pub fn losses(&self) -> Vec<String> {
        let losses = self.leases.iter().filter_map(|(lease, _)| lease.check().err());
        losses.map(|lost| lost.to_string()).collect()
    }
}
