//! Grants 1 gold at a time until its standard input ends, and repeats each grant until it succeeds.
//!
//! Usage: `failover-worker (own | sqlx) URL FIRST_PLAYER CALLERS`. Each caller has one player, and numbers its events.
//! The worker prints `paid PLAYER EVENT` for each success, and `failed PLAYER EVENT` for each error that can be retried.
#![expect(clippy::print_stdout, reason = "the test reads the outcomes there")]

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reward_ledger::{Ledger, RewardBackend, RewardError, Rewards, SqlxLedger};
use sqlx::postgres::PgPoolOptions;
use tokio::task::JoinSet;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

async fn wait_until_paid(
    rewards: &Rewards<impl RewardBackend>,
    player: u32,
    event: &str,
) -> Result<(), RewardError> {
    while let Err(error) = rewards.grant(player, event, [("gold", 1)]).await {
        if !error.is_retryable() {
            return Err(error);
        }
        println!("failed {player} {event}");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    println!("paid {player} {event}");
    Ok(())
}

async fn pay(
    rewards: Rewards<impl RewardBackend>,
    player: u32,
    stops: Arc<AtomicBool>,
) -> Result<(), RewardError> {
    let mut number = 0_u64;
    while !stops.load(Ordering::Relaxed) {
        number += 1;
        wait_until_paid(&rewards, player, &format!("quest:{number}")).await?;
    }
    Ok(())
}

async fn run(ledger: impl RewardBackend + 'static, players: Range<u32>) -> Result<(), Box<dyn Error>> {
    let (rewards, stops) = (Rewards::unfenced(ledger), Arc::new(AtomicBool::new(false)));
    let callers = players.map(|player| pay(rewards.clone(), player, Arc::clone(&stops)));
    let callers = JoinSet::from_iter(callers);
    let read_to_end = || std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
    tokio::task::spawn_blocking(read_to_end).await??;
    stops.store(true, Ordering::Relaxed);
    Ok(callers.join_all().await.into_iter().collect::<Result<_, _>>()?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let usage = "usage: failover-worker (own | sqlx) URL FIRST_PLAYER CALLERS";
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [driver, url, first, callers] = arguments.as_slice() else {
        return Err(usage.into());
    };
    let first: u32 = first.parse()?;
    let players = first..first + callers.parse::<u32>()?;
    match driver.as_str() {
        "own" => run(Ledger::on_postgres(url).await?, players).await,
        "sqlx" => {
            // The timeouts of docs/operate/failover.md.
            let options = PgPoolOptions::new()
                .acquire_timeout(Duration::from_secs(5))
                .idle_timeout(Duration::from_secs(10));
            let pool = options.max_connections(2).connect(url).await?;
            run(SqlxLedger::new(pool).with_shared_statements(), players).await
        }
        _ => Err(usage.into()),
    }
}
