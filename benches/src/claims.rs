//! A ledger, and callers that claim one reward after another.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};
use reward_ledger::{Claim, ClaimOutcome, Ledger, RewardEventId, SledStore};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::Error;
use crate::embedded::Flavour;
use crate::rewards::Reward;
use crate::stopwatch::Stopwatch;

/// A ledger and the runtime that its callers run on.
#[derive(Debug)]
pub struct Claims {
    runtime: Runtime,
    ledger: Ledger,
    /// The number of the next reward, so that each is granted once.
    next: Arc<AtomicU32>,
}

impl Claims {
    /// Creates a sled ledger in a directory. Its writer runs on a separate thread.
    ///
    /// # Errors
    /// It cannot be opened.
    pub fn on_sled(directory: &Path) -> Result<Self, Error> {
        SledStore::create_with_outbox(directory)?;
        Ok(Self {
            runtime: Flavour::CurrentThread.runtime()?,
            ledger: Ledger::open(SledStore::open_existing(directory)?),
            next: Arc::default(),
        })
    }

    /// Runs `callers` concurrent callers for about `time`, and returns the durable claims per second.
    ///
    /// # Errors
    /// A claim fails.
    pub fn rate(&self, callers: u32, time: Duration) -> Result<f64, Error> {
        let watch = Stopwatch::start();
        let callers = (0..callers).map(|_| {
            let (ledger, next) = (self.ledger.clone(), Arc::clone(&self.next));
            async move {
                let mut claims = 0_u32;
                while watch.elapsed() < time {
                    apply(&ledger, claim(next.fetch_add(1, Ordering::Relaxed))?).await?;
                    claims += 1;
                }
                Ok::<u32, Error>(claims)
            }
        });
        let callers: Vec<_> = callers.collect();
        self.runtime.block_on(async move {
            let mut running: JoinSet<Result<u32, Error>> = callers.into_iter().collect();
            let mut claims = 0.0;
            while let Some(ended) = running.join_next().await {
                claims += f64::from(ended??);
            }
            Ok(claims / watch.elapsed().as_secs_f64())
        })
    }

    /// Closes the ledger.
    ///
    /// # Errors
    /// The storage failed.
    pub fn close(self) -> Result<(), Error> {
        Ok(self.runtime.block_on(self.ledger.close())?)
    }
}

async fn apply(ledger: &Ledger, claim: Claim) -> Result<(), Error> {
    let outcome = ledger.claim(claim).await?;
    if !matches!(outcome, ClaimOutcome::Applied(_)) {
        return Err(format!("not applied: {outcome:?}").into());
    }
    Ok(())
}

fn claim(n: u32) -> Result<Claim, Error> {
    let reward = Reward::number(n);
    let fence = Fence::new(LeaseName::new(reward.resource)?, FenceToken::new(1)?);
    let event = RewardEventId::parse_for(reward.player, reward.event)?;
    let claim = Claim::builder(fence, reward.player, event, 500_i64).item("gold");
    Ok(claim.attempt(reward.attempt).build()?)
}
