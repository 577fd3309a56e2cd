//! Divides the partitions among publishers, using lease-store leases.
//!
//! The guard acquires and holds the leases, and the publisher reads from it which partitions it has. Dropping the guard
//! stops it and releases the leases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fence_client::{AcquireError, FenceClient, Lease, RequestError};
use tokio::sync::watch;

use crate::limits::PARTITIONS;
use crate::mutex::lock;
use crate::store::Share;
use crate::types::Partition;

/// How long a partition stays with a publisher that died.
const TTL: Duration = Duration::from_secs(10);
/// How often free partitions are looked for: a share of [`TTL`], so that a dead publisher's partitions move on soon.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Acquires and renews partition leases in lease-store.
///
/// The publishers of a ledger hold equal shares, and rebalance as publishers start and stop.
#[derive(Debug)]
pub struct LeaseGuard {
    held: Arc<Held>,
    stop: watch::Sender<()>,
}

type Held = Mutex<Leases>;

#[derive(Debug, Default)]
struct Leases {
    /// By this one the others count this publisher.
    presence: Option<Lease>,
    partitions: BTreeMap<Partition, Lease>,
}

impl Leases {
    /// Those that are good now.
    fn good(&self) -> impl Iterator<Item = (Partition, &Lease)> {
        let good = self.partitions.iter().filter(|(_, lease)| lease.is_valid());
        good.map(|(partition, lease)| (*partition, lease))
    }
}

impl LeaseGuard {
    /// Starts acquiring partitions. All publishers of a ledger must use the same `name`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn start(client: FenceClient, name: &str) -> Self {
        let held = Arc::new(Held::default());
        let (stop, mut stopping) = watch::channel(());
        let seeker = Seeker {
            client,
            prefix: format!("reward-ledger:{name}:"),
            id: format!("{:016x}", super::run::random()),
            held: Arc::clone(&held),
            had_too_many: false,
        };
        super::publisher::spawn(async move {
            tokio::select! {
                biased;
                _ = stopping.changed() => {}
                () = seeker.run() => {}
            }
        });
        Self { held, stop }
    }

    /// The partitions whose lease is currently valid.
    #[must_use]
    pub fn partitions(&self) -> Vec<Partition> {
        lock(&self.held).good().map(|(partition, _)| partition).collect()
    }

    /// Waits until it holds at least this many partitions.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn wait_until_held(&self, partitions: usize) {
        while self.partitions().len() < partitions {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) fn shares(&self) -> Vec<Share> {
        let share = |(partition, lease): (Partition, &Lease)| Share {
            partition,
            guard: Some(lease.fence()),
        };
        lock(&self.held).good().map(share).collect()
    }

    /// Dropping a lease lets go of it.
    pub(super) fn lose(&self, lost: &[Partition]) {
        let mut held = lock(&self.held);
        for partition in lost {
            held.partitions.remove(partition);
        }
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        self.stop.send_replace(());
        *lock(&self.held) = Leases::default();
    }
}

struct Seeker {
    client: FenceClient,
    /// What the names of all leases of this ledger's publishers begin with.
    prefix: String,
    id: String,
    held: Arc<Held>,
    /// At the last poll. A publisher that has just stopped may still be counted, so one excess releases nothing.
    had_too_many: bool,
}

impl Seeker {
    /// Rebalances regularly, and logs when lease-store becomes unreachable or reachable.
    async fn run(mut self) {
        let mut is_reachable = true;
        loop {
            let result = self.rebalance().await;
            match &result {
                Ok(()) if !is_reachable => tracing::info!("lease-store is reachable again"),
                Err(error) if is_reachable => tracing::warn!(
                    error = &**error as &dyn std::error::Error,
                    "cannot reach lease-store; deliveries stop when the partition leases expire"
                ),
                Ok(()) | Err(_) => {}
            }
            is_reachable = result.is_ok();
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Forgets what is lost, gives back what is too much, and takes what is free.
    async fn rebalance(&mut self) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        lock(&self.held).partitions.retain(|_, lease| lease.is_valid());
        let is_present = lock(&self.held).presence.as_ref().is_some_and(Lease::is_valid);
        if !is_present {
            let presence = self.take(format!("{}publisher:{}", self.prefix, self.id)).await?;
            lock(&self.held).presence = presence;
        }
        let (taken, publisher) = (self.taken().await?, format!("{}publisher:", self.prefix));
        let publishers = taken.iter().filter(|name| name.starts_with(&publisher)).count();
        let share = usize::from(PARTITIONS).div_ceil(publishers.max(1));
        self.give_back(share);
        for partition in Partition::all() {
            let name = format!("{}outbox:{partition}", self.prefix);
            if lock(&self.held).partitions.len() >= share {
                break;
            }
            if taken.contains(&name) {
                continue;
            }
            if let Some(lease) = self.take(name).await? {
                lock(&self.held).partitions.insert(partition, lease);
            }
        }
        Ok(())
    }

    /// A lease, if nobody else has it.
    async fn take(&self, name: String) -> Result<Option<Lease>, AcquireError> {
        match self.client.lease(name).ttl(TTL).try_acquire().await {
            Ok(lease) => Ok(Some(lease)),
            Err(AcquireError::Held { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Dropping a lease releases it. The partition's deliveries in flight stay with this publisher, under their rows' leases.
    fn give_back(&mut self, share: usize) {
        let held = &mut lock(&self.held).partitions;
        let has_too_many = held.len() > share;
        if has_too_many && self.had_too_many {
            while held.len() > share {
                held.pop_last();
            }
        }
        self.had_too_many = has_too_many;
    }

    /// The names of the leases that this ledger's publishers hold.
    async fn taken(&self) -> Result<BTreeSet<String>, RequestError> {
        let (mut names, mut cursor) = (BTreeSet::new(), None);
        loop {
            let page = self.client.list(&self.prefix, cursor, None).await?;
            for entry in &page.leases {
                names.insert(String::from_utf8_lossy(entry.name.as_bytes()).into_owned());
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(names);
            }
        }
    }
}
