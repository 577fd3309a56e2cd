//! A publisher without a task of its own, for a simulation: the same three steps, each when it is asked for.

use std::sync::Arc;

use super::run::{Courier, Runtime};
use super::{PublishPolicy, Target, Territory};
use crate::error::StoreError;
use crate::ledger::Ledger;
use crate::store::{LeaseRequest, SettleRequest};
use crate::types::{Delivery, PublisherId, Settled, Settlement};

/// A publisher of all partitions. A step that is dropped is as a publisher that dies: its rows wait for their lease's end.
#[derive(Debug, Clone)]
pub struct SteppedPublisher<R> {
    id: PublisherId,
    courier: Courier<R>,
}

impl<R: Runtime> SteppedPublisher<R> {
    /// One that has leased nothing yet.
    pub fn new(
        id: PublisherId,
        ledger: Ledger,
        target: impl Target,
        policy: PublishPolicy,
        runtime: R,
    ) -> Self {
        let target = Arc::new(target);
        Self {
            id,
            courier: Courier {
                runtime,
                ledger,
                target,
                policy,
            },
        }
    }

    /// Leases the rows that are due, in the order of their numbers.
    ///
    /// # Errors
    /// [`StoreError`] says whether they may be leased all the same.
    pub async fn lease(&self) -> Result<Vec<Delivery>, StoreError> {
        let Courier { ledger, policy, .. } = &self.courier;
        let at = ledger.now();
        let request = LeaseRequest {
            owner: self.id.clone(),
            shares: Territory::everything().shares(),
            rows_max: policy.rows_in_flight_max,
            at,
            until: at.after(policy.lease_for),
        };
        Ok(ledger.store().lease_outbox(request).await?.deliveries)
    }

    /// Delivers the leased rows of one player.
    pub async fn deliver(&self, rows: Vec<Delivery>) -> Vec<Settlement> {
        self.courier.clone().deliver_all(rows).await
    }

    /// Writes verdicts; the answers are in their order.
    ///
    /// # Errors
    /// [`StoreError`] says whether they may be written all the same.
    pub async fn settle(&self, settlements: Vec<Settlement>) -> Result<Vec<Settled>, StoreError> {
        let ledger = &self.courier.ledger;
        let at = ledger.now();
        ledger
            .store()
            .settle_outbox(SettleRequest { settlements, at })
            .await
    }
}
