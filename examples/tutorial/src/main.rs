//! The worker of `docs/start/tutorial.md`. That page starts the servers that it needs.

#![expect(clippy::print_stdout, reason = "the example prints its result")]
#![expect(clippy::print_stderr, reason = "the example prints its error")]

use std::env;
use std::error::Error;
use std::process::{Command, ExitCode};

use fence_client::{FenceClient, ShortDurations as _};
use reward_ledger::{RemoteLedger, RewardError, Rewards};

const PLAYER: u64 = 42;

#[tokio::main]
async fn main() -> ExitCode {
    let Err(error) = run().await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("error: {}", reward_ledger::error_chain(&*error));
    ExitCode::FAILURE
}

async fn run() -> Result<(), Box<dyn Error>> {
    let client = FenceClient::connect(&env::var("FENCE_SERVERS")?).await?;
    let ledger = RemoteLedger::new(env::var("REWARD_LEDGER_STORE")?)?;
    let rewards = Rewards::new(ledger, client.clone());

    match env::args().nth(1).as_deref() {
        Some("stall") => stall(&client, &rewards).await?,
        Some("reward") => {
            let result = rewards.grant(PLAYER, "s34:rank-3", [("gold", 500)]).await?;
            println!("reward: {:?}", result.outcome);
        }
        Some("buy") => {
            let purchase = rewards.grant(PLAYER, "purchase:pi_1", [("gold", 200)]);
            let result = purchase.source_key("pi_1").await?;
            println!("purchase: {:?}", result.outcome);
        }
        Some("refund") => {
            let result = rewards.void_source("pi_1", "refunded").await?;
            println!("refund: {} reversed", result.reversals);
        }
        _ => return Err("expected stall, reward, buy or refund".into()),
    }
    println!("balance: {} gold", rewards.balance(PLAYER, "gold").await?);

    // Leases are released in the background, so wait for that before exiting.
    client.settle(5.secs()).await;
    Ok(())
}

/// Acquires the player's lease, and pauses before it pays for rank 2.
async fn stall(client: &FenceClient, rewards: &Rewards<RemoteLedger>) -> Result<(), Box<dyn Error>> {
    let name = format!("lock:player-{PLAYER}");
    let lease = client.lease(name).ttl(5.secs()).acquire().await?;
    println!("pausing with token {}", lease.token());

    // SIGSTOP pauses every thread of this process, so the renewals stop too.
    Command::new("sh").args(["-c", "kill -STOP $PPID"]).status()?;

    let late = rewards.grant(PLAYER, "s34:rank-2", [("gold", 900)]);
    match late.fence(lease.fence()).await {
        Err(RewardError::StaleToken { problem }) => println!("refused: {problem}"),
        result => println!("reward: {:?}", result?.outcome),
    }
    Ok(())
}
