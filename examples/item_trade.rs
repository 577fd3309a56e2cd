//! Two workers try to trade the same sword. The first pauses past its TTL, and the inventory refuses its late write.
//!
//! `cargo run -p examples --example item_trade`

#![expect(clippy::print_stdout, reason = "the example prints its steps")]

use std::collections::BTreeMap;
use std::error::Error;

use fence_client::{Fence, FenceClient, FenceToken, Lease, LeaseName, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig, TokenFloor};

/// Stands for a database, in which each method would be one transaction.
#[derive(Default)]
struct Inventory {
    swords: BTreeMap<&'static str, i32>,
    highest: BTreeMap<LeaseName, FenceToken>,
}

impl Inventory {
    /// A read raises the tokens too. Otherwise an earlier holder could trade between this read and the next write.
    fn has_sword(&mut self, player: &str, fences: &[Fence]) -> Result<bool, String> {
        self.raise(fences)?;
        Ok(self.swords.get(player) > Some(&0))
    }

    fn trade(&mut self, from: &'static str, to: &'static str, fences: &[Fence]) -> Result<(), String> {
        self.raise(fences)?;
        *self.swords.entry(from).or_default() -= 1;
        *self.swords.entry(to).or_default() += 1;
        Ok(())
    }

    /// Fails if one of the fences is stale.
    fn raise(&mut self, fences: &[Fence]) -> Result<(), String> {
        for fence in fences {
            if let Some(seen) = self
                .highest
                .get(&fence.resource)
                .filter(|seen| **seen > fence.token)
            {
                return Err(format!("{fence} is stale, since {seen} has been seen"));
            }
        }
        self.highest
            .extend(fences.iter().map(|fence| (fence.resource.clone(), fence.token)));
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let store = LeaseStore::start(StoreConfig::in_memory().token_floor(TokenFloor::At(100))).await?;
    let (a, b) = (
        FenceClient::embedded(store.clone())?,
        FenceClient::embedded(store.clone())?,
    );
    let mut inventory = Inventory::default();
    inventory.swords.insert("player:1", 1);

    let leases = a
        .leases(["player:1", "player:2"])
        .ttl(1.secs())
        .wait(30.secs())
        .acquire_all()
        .await?;
    let of_a: Vec<Fence> = leases.leases().iter().map(Lease::fence).collect();
    assert!(inventory.has_sword("player:1", &of_a)?);
    println!("A locks players 1 and 2, sees that player 1 has the sword, and pauses");
    // A paused process renews nothing, but still has its fences.
    for lease in leases.into_leases() {
        lease.into_fence()?;
    }

    let leases = b
        .leases(["player:3", "player:1"])
        .wait(30.secs())
        .acquire_all()
        .await?;
    let of_b: Vec<Fence> = leases.leases().iter().map(Lease::fence).collect();
    assert!(inventory.has_sword("player:1", &of_b)?);
    println!("A's leases expire; B locks players 3 and 1, and sees the sword too");

    match inventory.trade("player:1", "player:2", &of_a) {
        Err(refusal) => println!("A resumes and is refused: {refusal}"),
        Ok(()) => return Err("the sword was traded twice".into()),
    }
    inventory.trade("player:1", "player:3", &of_b)?;
    leases.release().await?;
    println!("B gives the sword to player 3");
    println!("swords: {:?}", inventory.swords);
    store.shutdown().await?;
    Ok(())
}
