//! Fills or opens a sled ledger, and prints what that cost as JSON. `run.py` builds it against each of two releases.
//!
//! With the feature `balances`, which needs 0.5.0, the ledger keeps balances.

#[path = "../src/rewards.rs"]
mod rewards;

use std::time::Instant;

use lease_core::{Fence, FenceToken, LeaseName};
use reward_ledger::{Claim, ClaimOutcome, Ledger, RewardEventId, SledStore};

use crate::rewards::{GOLD, Reward};

type Error = Box<dyn std::error::Error + Send + Sync>;

const BATCH_CLAIMS: u32 = 250;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let arguments = Vec::from_iter(std::env::args());
    let [_, command, dir, claims] = arguments.as_slice() else {
        return Err("usage: probe fill|open|read DIR CLAIMS".into());
    };
    let claims = claims.parse()?;
    let start = Instant::now();
    let ledger = Ledger::open(SledStore::open(dir)?);
    #[cfg(feature = "balances")]
    ledger.keep_balances().await?;
    let time = match command.as_str() {
        "fill" => {
            fill(&ledger, claims, Reward::number).await?;
            start.elapsed()
        }
        "open" => {
            replay(&ledger, 0).await?;
            let time = start.elapsed();
            for number in (0..claims).rev().step_by(1_000) {
                replay(&ledger, number).await?;
            }
            time
        }
        #[cfg(feature = "balances")]
        "read" => read_balance(&ledger, claims).await?,
        other => return Err(format!("unknown command {other}").into()),
    };
    let (seconds, peak) = (time.as_secs_f64(), peak_kibibytes()? / 1_024);
    println!(r#"{{"seconds": {seconds}, "peak_mib": {peak}}}"#);
    // The ledger is not closed, as in a crash.
    std::process::exit(0)
}

async fn fill(ledger: &Ledger, claims: u32, reward: fn(u32) -> Reward) -> Result<(), Error> {
    for from in (0..claims).step_by(BATCH_CLAIMS as usize) {
        let batch = (from..claims.min(from + BATCH_CLAIMS)).map(reward).map(claim);
        for outcome in ledger.claim_each(batch.collect::<Result<_, _>>()?).await? {
            assert!(matches!(outcome, ClaimOutcome::Applied(_)), "{outcome:?}");
        }
    }
    Ok(())
}

/// Checks that a reward is not paid again.
async fn replay(ledger: &Ledger, number: u32) -> Result<(), Error> {
    let mut reward = Reward::number(number);
    reward.attempt += "-again";
    let outcome = ledger.claim(claim(reward)?).await?;
    assert!(matches!(outcome, ClaimOutcome::Replayed(_)), "{outcome:?}");
    #[cfg(feature = "balances")]
    assert_eq!(balance(ledger, Reward::number(number).player).await?, GOLD);
    Ok(())
}

/// Gives one player all claims, and returns the median time of reading the balance.
#[cfg(feature = "balances")]
async fn read_balance(ledger: &Ledger, claims: u32) -> Result<std::time::Duration, Error> {
    let reward = |number| Reward {
        player: 42,
        event: format!("quest-{number}"),
        ..Reward::number(number)
    };
    fill(ledger, claims, reward).await?;
    let mut times = Vec::new();
    for _ in 0..10_000 {
        let start = Instant::now();
        assert_eq!(balance(ledger, 42).await?, GOLD * i64::from(claims));
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

#[cfg(feature = "balances")]
async fn balance(ledger: &Ledger, player: i64) -> Result<i64, Error> {
    let rewards = reward_ledger::Rewards::unfenced(ledger.clone());
    Ok(rewards.balance(player, "gold").await?)
}

fn claim(reward: Reward) -> Result<Claim, Error> {
    let fence = Fence::new(LeaseName::new(reward.resource)?, FenceToken::new(1)?);
    let event = RewardEventId::parse_for(reward.player, reward.event)?;
    let claim = Claim::builder(fence, reward.player, event, GOLD).item("gold");
    Ok(claim.attempt(reward.attempt).build()?)
}

fn peak_kibibytes() -> Result<u64, Error> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
    Ok(words.nth(1).ok_or("the system reports no peak memory")?.parse()?)
}
