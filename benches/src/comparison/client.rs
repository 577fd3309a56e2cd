//! A caller that goes through `fence-client`. All callers of a turn share one client, as the tasks of a service do.

use std::collections::HashMap;
use std::time::Duration;

use fence_client::{FenceClient, Lease, Released};
use lease_core::wire::RenewReply;

use super::work::{Caller, Held, TTL_MS};
use crate::Error;

const TTL: Duration = Duration::from_millis(TTL_MS);

pub(super) struct ClientCaller {
    client: FenceClient,
    /// By token.
    leases: HashMap<u64, Lease>,
}

impl ClientCaller {
    pub(super) fn new(client: FenceClient) -> Self {
        let leases = HashMap::new();
        Self { client, leases }
    }

    fn keep(&mut self, name: String, lease: Lease) -> Held {
        let number = lease.token().get();
        self.leases.insert(number, lease);
        Held { name, number }
    }
}

impl Caller for ClientCaller {
    async fn acquire(&mut self, name: String) -> Result<Held, Error> {
        let lease = self.client.lease(&name).ttl(TTL).try_acquire().await?;
        Ok(self.keep(name, lease))
    }

    async fn release(&mut self, held: Held) -> Result<(), Error> {
        let lease = self.leases.remove(&held.number).ok_or("not held")?;
        match lease.release().await? {
            Released::Now => Ok(()),
            other => Err(format!("not released: {other:?}").into()),
        }
    }

    async fn renew(&mut self, held: &Held) -> Result<(), Error> {
        let fence = self.leases.get(&held.number).ok_or("not held")?.fence();
        match self.client.renew(&fence, Some(TTL)).await? {
            RenewReply::Renewed { .. } => Ok(()),
            lost @ RenewReply::Lost { .. } => Err(format!("not renewed: {lost:?}").into()),
        }
    }

    async fn look(&mut self, held: &Held) -> Result<(), Error> {
        match self.client.get(&held.name).await? {
            Some(lease) if lease.token.get() == held.number => Ok(()),
            other => Err(format!("held by {other:?}").into()),
        }
    }

    async fn acquire_in_turn(&mut self, name: String, _: &Held) -> Result<Held, Error> {
        let lease = self.client.lease(&name).ttl(TTL).wait(TTL).acquire().await?;
        Ok(self.keep(name, lease))
    }
}
