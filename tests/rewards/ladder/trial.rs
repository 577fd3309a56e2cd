//! One scenario on one rung, and the steps that the scenarios share.

use std::net::SocketAddr;
use std::time::Duration;

use reward_ledger::RewardEventId;
use tests::proxy::Proxy;
use tokio::task::JoinSet;

use super::lock::{Holder, LockRequest};
use super::records::{Records, Reply};
use super::{Failures, Rung};
use crate::stage::rank_3;

/// Worker A's TTL, a tenth of the manual's.
pub(crate) const SHORT_TTL: Duration = Duration::from_millis(300);
/// The other workers' locks must not expire during a scenario.
const LONG_TTL: Duration = Duration::from_secs(60);
const COPIES: usize = 8;

/// Steps that name no reward apply to [`rank_3`].
pub(crate) struct Trial {
    pub(crate) rung: Rung,
    pub(crate) records: Records,
    /// Between worker A and each lock server.
    pub(crate) proxies: Vec<Proxy>,
    servers: Vec<SocketAddr>,
    key: String,
}

impl Trial {
    pub(super) async fn new(scenario: &str, rung: Rung, servers: Vec<SocketAddr>) -> Self {
        Self {
            rung,
            records: Records::new(rung).await,
            proxies: servers.iter().copied().map(Proxy::before).collect(),
            servers,
            key: format!("lock:{scenario}:{rung:?}"),
        }
    }

    /// A worker that suffers no fault.
    pub(crate) fn worker(&self, owner: &'static str) -> LockRequest {
        LockRequest {
            rung: self.rung,
            servers: self.servers.clone(),
            key: self.key.clone(),
            owner,
            ttl: LONG_TTL,
        }
    }

    /// The reward is queued. Worker A acquires the lock and finds the reward unpaid.
    pub(crate) async fn start_a(&self) -> Holder {
        self.records.enqueue(&rank_3()).await;
        let factor = if self.rung == Rung::LongerTtl { 10 } else { 1 };
        let request = LockRequest {
            servers: self.proxies.iter().map(Proxy::address).collect(),
            ttl: SHORT_TTL * factor,
            ..self.worker("a")
        };
        let a = request.acquire().await;
        assert!(!self.records.is_paid(&rank_3()).await);
        a
    }

    /// Another worker waits for the lock, and pays the reward if it is unpaid.
    pub(crate) async fn take_over(&self, owner: &'static str) -> Holder {
        let holder = self.worker(owner).acquire().await;
        self.pay_if_unpaid(&holder).await;
        holder
    }

    pub(crate) async fn pay(&self, holder: &Holder) -> Reply {
        self.records.pay(holder.fence(), &rank_3()).await
    }

    /// Returns whether it paid.
    pub(crate) async fn pay_if_unpaid(&self, holder: &Holder) -> bool {
        !self.records.is_paid(&rank_3()).await && self.pay(holder).await == Reply::Receipt
    }

    /// Pays after a successor has. If there is a token, it must stop the write before any unique key does.
    pub(crate) async fn pay_late(&self, holder: &Holder) {
        let reply = self.pay(holder).await;
        assert_eq!(reply == Reply::Stale, holder.fence().is_some(), "{reply:?}");
    }

    /// Sends [`COPIES`] of one request at once.
    pub(crate) async fn pay_concurrently(&self, holder: &Holder) -> Vec<Reply> {
        let mut copies = JoinSet::new();
        for _ in 0..COPIES {
            let (records, fence) = (self.records.clone(), holder.fence());
            copies.spawn(async move { records.pay(fence, &rank_3()).await });
        }
        copies.join_all().await
    }

    /// Compares the records with the rewards that are due.
    pub(crate) async fn failures(&self, due: &[RewardEventId]) -> Failures {
        let mut paid = 0;
        for event in due {
            paid += usize::from(self.records.is_paid(event).await);
        }
        Failures {
            duplicates: self.records.payment_count().await - paid,
            lost: due.len() - paid,
            without_receipt: 0,
        }
    }
}
