//! Leases for jobs that are not rewards: one leader, a scheduled job, shards, and a resource that checks tokens.
//!
//! `cargo run -p examples --example other_jobs` runs two instances on an embedded store, and stops the first in the middle
//! of its work. `docs/leases/other-jobs.md` explains each part.

#![expect(clippy::print_stdout, reason = "the example prints its steps")]

mod leader;
mod resource;
mod scheduled;
mod shards;
#[cfg(test)]
mod tests;

use fence_client::{Fence, FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig};
use tokio::time::sleep;

use crate::resource::Resource;

type Error = Box<dyn std::error::Error + Send + Sync>;

const PLAYERS: u64 = 100;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let store = LeaseStore::start(StoreConfig::in_memory()).await?;
    let a = FenceClient::embedded(store.clone())?;
    let b = FenceClient::embedded(store.clone())?;
    let resource = Resource::default();

    let first = instance(&a, &resource, sleep(1.secs()));
    let second = instance(&b, &resource, sleep(4.secs()));
    tokio::try_join!(first, second)?;

    scheduled::run_or_skip(&b, "job:report", async |_| {
        println!("{:#?}", resource.values());
        Ok(())
    })
    .await?;
    Ok(store.shutdown().await?)
}

/// One process. In production, `stop` waits for SIGTERM.
async fn instance(client: &FenceClient, resource: &Resource, stop: impl Future) -> Result<(), Error> {
    let jobs = Box::pin(async {
        tokio::try_join!(
            leader::lead(client, "leader", |fence| count(resource, fence)),
            scheduled::run_until_done(client, "job:mail:season-34", |fence| mail(resource, fence)),
            shards::serve(client, resource),
        )
    });
    let result = tokio::select! {
        ended = jobs => ended.map(drop),
        _ = stop => Ok(()),
    };
    // Dropping the jobs has released their leases in the background.
    client.settle(5.secs()).await;
    result
}

/// Stands for the work of a leader or a shard: each write depends on a read.
async fn count(resource: &Resource, fence: Fence) -> Result<(), Error> {
    loop {
        let ticks = resource.read(&fence)?;
        sleep(100.millis()).await;
        resource.write(&fence, ticks + 1)?;
    }
}

/// Continues after the last player that was recorded. A stop can repeat one mail, unless its sender takes a key.
async fn mail(resource: &Resource, fence: Fence) -> Result<(), Error> {
    for player in resource.read(&fence)? + 1..=PLAYERS {
        // Stands for sending the mail.
        sleep(20.millis()).await;
        resource.write(&fence, player)?;
    }
    Ok(())
}
