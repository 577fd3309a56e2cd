//! Shards that are divided among the running instances.

use std::convert::Infallible;

use fence_client::{FenceClient, LeaseName, ShortDurations as _};
use futures_util::future::try_join_all;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::sleep;

use crate::leader::lead;
use crate::resource::Resource;
use crate::{Error, count};

pub(crate) const SHARDS: usize = 4;

/// Makes this instance a member, again after each loss, and runs its share of the shards.
pub(crate) async fn serve(client: &FenceClient, resource: &Resource) -> Result<Infallible, Error> {
    let name = format!("member:{}", client.owner());
    lead(client, &name, |member| async move {
        let own = Sender::new(Vec::new());
        let shards = (0..SHARDS).map(|shard| run_shard(client, resource, shard, own.subscribe()));
        tokio::try_join!(
            try_join_all(shards),
            follow_members(client, &member.resource, &own)
        )
        .map(drop)
    })
    .await
}

/// Publishes the shards that this member should run. Every member deals them out in the same way.
async fn follow_members(
    client: &FenceClient,
    name: &LeaseName,
    own: &Sender<Vec<usize>>,
) -> Result<(), Error> {
    let mut watch = client.watch("member:*");
    loop {
        // A watch has no events from before it begins, so the list is read afterwards.
        if watch.begin().await.is_err() {
            sleep(1.secs()).await;
            continue;
        }
        loop {
            let members = client.list("member:", None, Some(1_000)).await?.leases;
            let place = members.iter().filter(|member| member.name < *name).count();
            own.send_replace((place..SHARDS).step_by(members.len().max(1)).collect());
            if watch.next().await.is_err() {
                break;
            }
        }
    }
}

async fn run_shard(
    client: &FenceClient,
    resource: &Resource,
    shard: usize,
    mut own: Receiver<Vec<usize>>,
) -> Result<Infallible, Error> {
    let name = format!("shard:{shard}");
    loop {
        own.wait_for(|shards| shards.contains(&shard)).await?;
        tokio::select! {
            failed = lead(client, &name, |fence| count(resource, fence)) => return failed,
            _ = own.wait_for(|shards| !shards.contains(&shard)) => {}
        }
    }
}
