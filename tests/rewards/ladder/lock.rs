//! The lock of each rung: a key in one Redis, Redlock, or a lease.

use std::net::SocketAddr;
use std::time::Duration;

use fence_client::testing::TestKit;
use fence_client::{AcquireError, Fence, FenceClient, Lease};
use lease_core::wire::RenewReply;
use redis::{AsyncConnectionConfig, RedisResult, ToRedisArgs};
use rslock::{LockError, LockManager};
use tests::clock::{Deadline, SOON};
use tokio::task::JoinSet;

use super::Rung;

const DELETE_IF_OWNER: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end";
const EXTEND_IF_OWNER: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end";

/// One worker's request for the lock.
#[derive(Clone)]
pub(crate) struct LockRequest {
    pub(super) rung: Rung,
    pub(super) servers: Vec<SocketAddr>,
    pub(super) key: String,
    pub(super) owner: &'static str,
    pub(super) ttl: Duration,
}

/// A lock that a worker acquired. It may have expired since.
pub(crate) struct Holder {
    request: LockRequest,
    lock: Lock,
}

enum Lock {
    Redis {
        watchdog: JoinSet<()>,
    },
    Redlock(rslock::Lock),
    Lease {
        lease: Lease,
        client: FenceClient,
        kit: TestKit,
    },
}

impl LockRequest {
    pub(crate) async fn acquire(&self) -> Holder {
        self.wait_for_lock(SOON).await.unwrap()
    }

    /// Returns `None` if the lock is still held after `timeout`.
    pub(crate) async fn wait_for_lock(&self, timeout: Duration) -> Option<Holder> {
        let deadline = Deadline::after(timeout);
        loop {
            if let Some(holder) = self.try_acquire().await {
                return Some(holder);
            }
            deadline.left()?;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub(crate) async fn try_acquire(&self) -> Option<Holder> {
        let lock = if self.rung == Rung::Redlock {
            self.try_redlock().await?
        } else if self.rung.uses_redis() {
            self.try_redis().await?
        } else {
            self.try_lease().await?
        };
        let request = self.clone();
        Some(Holder { request, lock })
    }

    async fn try_redis(&self) -> Option<Lock> {
        let set = ("SET", &self.key, self.owner, "NX", "PX", self.ttl_ms());
        if !self.send(set).await.unwrap() {
            return None;
        }
        let mut watchdog = JoinSet::new();
        if self.rung == Rung::Watchdog {
            watchdog.spawn(self.clone().extend_until_lost());
        }
        Some(Lock::Redis { watchdog })
    }

    async fn try_redlock(&self) -> Option<Lock> {
        let urls = self.servers.iter().map(|server| format!("redis://{server}"));
        let mut manager = LockManager::new(urls.collect());
        manager.set_retry(1, Duration::ZERO);
        match manager.lock(self.key.as_bytes(), self.ttl).await {
            Err(LockError::Unavailable | LockError::TtlExceeded) => None,
            result => Some(Lock::Redlock(result.unwrap())),
        }
    }

    async fn try_lease(&self) -> Option<Lock> {
        let kit = TestKit::new();
        let address = self.servers.first().unwrap().to_string();
        let client = FenceClient::builder()
            .test_kit(&kit)
            .connect(&address)
            .await
            .unwrap();
        let lease = match client.lease(&self.key).ttl(self.ttl).try_acquire().await {
            Err(AcquireError::Held { .. } | AcquireError::AnsweredTooLate { .. }) => return None,
            result => result.unwrap(),
        };
        Some(Lock::Lease { lease, client, kit })
    }

    /// A typical watchdog: it retries after errors, and does not notify the worker of a loss.
    async fn extend_until_lost(self) {
        let mut ticks = tokio::time::interval(self.ttl / 3);
        loop {
            ticks.tick().await;
            if let Ok(false) = self.extend().await {
                return;
            }
        }
    }

    async fn extend(&self) -> RedisResult<bool> {
        let Self { key, owner, .. } = self;
        if self.rung == Rung::PlainLock {
            return self.send(("SET", key, owner, "PX", self.ttl_ms())).await;
        }
        self.send(("EVAL", EXTEND_IF_OWNER, 1, key, owner, self.ttl_ms()))
            .await
    }

    async fn delete(&self) -> RedisResult<bool> {
        let Self { key, owner, .. } = self;
        if self.rung == Rung::PlainLock {
            return self.send(("DEL", key)).await;
        }
        self.send(("EVAL", DELETE_IF_OWNER, 1, key, owner)).await
    }

    /// Returns whether the command took effect. It uses a new connection, because a partition breaks the old ones.
    async fn send(&self, command: impl ToRedisArgs) -> RedisResult<bool> {
        let client = redis::Client::open(format!("redis://{}", self.servers.first().unwrap()))?;
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(SOON))
            .set_response_timeout(Some(SOON));
        let mut connection = client
            .get_multiplexed_async_connection_with_config(&config)
            .await?;
        redis::Cmd::new().arg(command).query_async(&mut connection).await
    }

    fn ttl_ms(&self) -> u64 {
        self.ttl.as_millis().try_into().unwrap()
    }
}

impl Holder {
    /// Redis locks have no fencing token.
    pub(crate) fn fence(&self) -> Option<Fence> {
        match &self.lock {
            Lock::Redis { .. } | Lock::Redlock(_) => None,
            Lock::Lease { lease, .. } => Some(lease.fence()),
        }
    }

    /// Stops the worker's renewals. A crash is a pause that never ends.
    pub(crate) fn pause(&mut self) {
        match &mut self.lock {
            Lock::Redis { watchdog } => watchdog.abort_all(),
            Lock::Redlock(_) => {}
            Lock::Lease { kit, .. } => kit.pause(),
        }
    }

    /// Ends a pause that outlasted the lock, so a Redis watchdog has nothing left to extend.
    pub(crate) fn resume(&self) {
        if let Lock::Lease { kit, .. } = &self.lock {
            kit.resume();
        }
    }

    /// Returns whether the server confirmed the renewal.
    pub(crate) async fn renew(&self) -> bool {
        match &self.lock {
            Lock::Redis { .. } => self.request.extend().await.unwrap(),
            Lock::Redlock(lock) => lock.lock_manager.extend(lock, self.request.ttl).await.is_ok(),
            Lock::Lease { lease, client, .. } => {
                let reply = client.renew(&lease.fence(), None).await.unwrap();
                matches!(reply, RenewReply::Renewed { .. })
            }
        }
    }

    /// Sends a release to the server, even if the lock has expired.
    pub(crate) async fn release(&self) {
        match &self.lock {
            Lock::Redis { .. } => {
                self.request.delete().await.unwrap();
            }
            Lock::Redlock(lock) => lock.lock_manager.unlock(lock).await,
            Lock::Lease { lease, client, .. } => {
                client.release(&lease.fence()).await.unwrap();
            }
        }
    }
}
