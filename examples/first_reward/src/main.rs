//! A worker stalls past its lease, and its late reward is refused. It needs no server.
//!
//! `cargo run -p first_reward`

#![expect(clippy::print_stdout, reason = "the example prints its result")]

use fence_client::{FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{Ledger, RewardError, Rewards, SledStore};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let store = LeaseStore::start(StoreConfig::in_memory()).await?;
    let client = FenceClient::embedded(store.clone())?;
    SledStore::create(dir.path())?; // A game does this once, when it is installed.
    let ledger = Ledger::open(SledStore::open_existing(dir.path())?);
    ledger.keep_balances().await?;
    let rewards = Rewards::new(ledger.clone(), client.clone());

    // Worker A takes the player's lease, finds rank 2, and stalls: its renewals stop.
    let request = client.lease("lock:player-42").ttl(2.secs());
    let stalled = request.maximum_hold(1.secs()).acquire().await?;
    rewards.raise_fence(stalled.fence()).await?;

    // Worker B gets the lease once it expires. It shows the ledger its token before it reads.
    let lease = client.lease("lock:player-42").wait(30.secs()).acquire().await?;
    rewards.raise_fence(lease.fence()).await?;
    let is_paid = rewards.get(42, "s34:rank-2").await?.is_some();

    // A wakes up. Its event id is new, so a unique key would let it pay.
    let late = rewards.grant(42, "s34:rank-2", [("gold", 900)]);
    if let Err(RewardError::StaleToken { .. }) = late.fence(stalled.fence()).await {
        println!("refused: worker A's lease is stale");
    }

    // B pays for the final rank.
    if !is_paid {
        let reward = rewards.grant(42, "s34:rank-3", [("gold", 500)]);
        reward.fence(lease.fence()).await?;
    }
    lease.release().await?;
    println!("balance: {} gold", rewards.balance(42, "gold").await?);

    ledger.close().await?;
    client.settle(5.secs()).await;
    Ok(store.shutdown().await?)
}
