//! Shards that are divided among the running instances.

use std::collections::BTreeMap;
use std::convert::Infallible;

use fence_client::{FenceClient, LeaseName, ShortDurations as _};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::leader::lead;
use crate::resource::Resource;
use crate::{Error, count};

pub(crate) const SHARDS: usize = 4;

/// Makes this instance a member, again after each loss, and runs its share of the shards.
pub(crate) async fn serve(client: &FenceClient, resource: &Resource) -> Result<Infallible, Error> {
    let name = format!("member:{}", client.owner());
    lead(client, &name, |member| follow(client, resource, member.resource)).await
}

async fn follow(client: &FenceClient, resource: &Resource, own: LeaseName) -> Result<(), Error> {
    // Dropping a `JoinSet` stops its task, which releases the shard.
    let mut running = BTreeMap::new();
    let mut watch = client.watch("member:*");
    loop {
        let shards = own_shards(client, &own).await?;
        running.retain(|shard, _| shards.contains(shard));
        for shard in shards {
            running
                .entry(shard)
                .or_insert_with(|| start(client, resource, shard));
        }
        // A watch has no events from before it begins, so the list is also read after each `begin`.
        if watch.next().await.is_err() {
            while watch.begin().await.is_err() {
                sleep(1.secs()).await;
            }
        }
    }
}

/// Every member deals the shards out in the same way.
async fn own_shards(client: &FenceClient, own: &LeaseName) -> Result<Vec<usize>, Error> {
    let members = client.list("member:", None, Some(1_000)).await?.leases;
    let place = members.iter().filter(|member| member.name < *own).count();
    Ok((place..SHARDS).step_by(members.len().max(1)).collect())
}

/// Members can disagree for a moment, so each shard has a lease of its own.
fn start(client: &FenceClient, resource: &Resource, shard: usize) -> JoinSet<()> {
    let (client, resource, name) = (client.clone(), resource.clone(), format!("shard:{shard}"));
    JoinSet::from_iter([async move {
        let Err(error) = lead(&client, &name, |fence| count(resource.clone(), fence)).await;
        println!("cannot serve {name}: {error}");
    }])
}
