//! A worker loop: take a message, acquire its player's lease, do the work, and claim the reward.
//!
//! `cargo run -p examples --example guarded_worker` uses an embedded store. Add `-- --server` to use a running server.
//!
//! It handles lost leases, stale tokens, retries, duplicate messages and Ctrl-C.

#![expect(clippy::print_stdout, reason = "the example prints its steps")]

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Parser, value_parser};
use fence_client::{FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{Claim, ClaimOutcome, Ledger, RewardEventId, Rewards, SledStore};
use tokio::{sync::Mutex, task::JoinSet, time::sleep};
use tracing_subscriber::filter::LevelFilter;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
type Queue = Arc<Mutex<VecDeque<Job>>>;

const RETRIES_MAX: u32 = 4;

/// Grants rewards from a queue under leases, each once.
#[derive(Parser)]
#[command(name = "guarded_worker")]
struct Arguments {
    /// The lease store's address.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, default_missing_value = "127.0.0.1:7420")]
    server: Option<String>,
    /// Start a lease store in this process (default).
    #[arg(long, conflicts_with = "server")]
    embedded: bool,
    /// Rewards to grant. Every third message is delivered twice.
    #[arg(long, default_value_t = 24, value_parser = value_parser!(i64).range(1..=100_000))]
    jobs: i64,
    /// Number of concurrent workers.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..=64))]
    workers: u8,
    /// A ledger that `reward-ledger create` has made, which processes cannot share (default: a temporary one).
    #[arg(long)]
    dir: Option<PathBuf>,
}

#[derive(Clone)]
struct Job {
    message_id: String,
    player: i64,
    event: RewardEventId,
    gold: i64,
}

#[tokio::main]
async fn main() -> Result<()> {
    // The ledger logs repairs and storage errors through `tracing`.
    let log = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(std::io::stderr);
    log.with_max_level(LevelFilter::WARN).init();
    let arguments = Arguments::parse();
    let client = match &arguments.server {
        Some(address) => FenceClient::connect(address).await?,
        None => FenceClient::embedded(LeaseStore::start(StoreConfig::in_memory()).await?)?,
    };
    let temporary = tempfile::tempdir()?;
    if arguments.dir.is_none() {
        SledStore::create(temporary.path())?;
    }
    let dir = arguments.dir.as_deref().unwrap_or(temporary.path());
    let ledger = Ledger::open(SledStore::open_existing(dir)?);
    ledger.keep_balances().await?;
    let queue = fill_queue(arguments.jobs)?;

    let mut workers = JoinSet::new();
    for _ in 0..arguments.workers {
        workers.spawn(work(Arc::clone(&queue), client.clone(), ledger.clone()));
    }
    let mut finished = Vec::new();
    while !workers.is_empty() {
        tokio::select! {
            Some(jobs) = workers.join_next() => finished.extend(jobs??),
            Ok(()) = tokio::signal::ctrl_c() => {
                println!("shutting down after in-flight messages finish");
                // With a real broker, cancel the subscription instead.
                queue.lock().await.clear();
            }
        }
    }
    client.settle(2.secs()).await;
    check_payments(&ledger, &finished).await?;
    Ok(ledger.close().await?)
}

/// Takes jobs until the queue is empty, and returns those that it finished.
async fn work(queue: Queue, client: FenceClient, ledger: Ledger) -> Result<Vec<Job>> {
    let mut finished = Vec::new();
    loop {
        let Some(job) = queue.lock().await.pop_front() else {
            return Ok(finished);
        };
        let mut retries = 0;
        while let Err(error) = grant(&job, &client, &ledger).await {
            if retries == RETRIES_MAX {
                return Err(error);
            }
            retries += 1;
            println!("{:<12} retrying  {error}", job.message_id);
            sleep(50.millis() * retries).await;
        }
        finished.push(job);
    }
}

/// Safe to repeat after any error: if the claim was committed, the ledger returns its first receipt.
async fn grant(job: &Job, client: &FenceClient, ledger: &Ledger) -> Result<()> {
    // Dropping the lease releases it, so it must outlive the claim.
    let request = client.lease(format!("lock:player-{}", job.player));
    let lease = request.ttl(3.secs()).wait(20.secs()).acquire().await?;

    // From now on, no earlier holder can change what this worker reads.
    Rewards::unfenced(ledger.clone())
        .raise_fence(lease.fence())
        .await?;

    // The sleep stands for reading and computing the reward. `run` cancels it if the lease is lost.
    lease.run(sleep(20.millis())).await?;

    let claim = Claim::builder(lease.fence(), job.player, job.event.clone(), job.gold)
        .item("gold")
        .attempt(&job.message_id)
        .build()?;
    match ledger.claim(claim).await? {
        ClaimOutcome::Applied(receipt) => println!("{:<12} granted   {receipt}", job.message_id),
        ClaimOutcome::Replayed(receipt) => println!("{:<12} replayed  {receipt}", job.message_id),
        // After a stale token, the retry acquires a new one. Other refusals persist, and end the program.
        refusal @ (ClaimOutcome::Stale { .. } | _) => return Err(format!("refused: {refusal:?}").into()),
    }
    Ok(())
}

/// Spreads the rewards over six players, so that workers compete for their leases.
fn fill_queue(rewards: i64) -> Result<Queue> {
    let mut jobs = VecDeque::new();
    for number in 1..=rewards {
        let player = number % 6 + 1;
        let event = RewardEventId::builder("season-2026-week-34", player, format!("quest-{number}"));
        let job = Job {
            message_id: format!("message-{number}"),
            player,
            event: event.build()?,
            gold: 100 + number % 5 * 50,
        };
        if number % 3 == 0 {
            jobs.push_back(job.clone());
        }
        jobs.push_back(job);
    }
    Ok(Arc::new(Mutex::new(jobs)))
}

/// The receipts show that each job was paid in full, and the audit that none was paid twice.
async fn check_payments(ledger: &Ledger, finished: &[Job]) -> Result<()> {
    for job in finished {
        let receipt = ledger.get(job.player, &job.event).await?;
        assert_eq!(receipt.map(|receipt| receipt.amount().get()), Some(job.gold));
    }
    let audit = ledger.audit().await?;
    assert!(audit.is_clean(), "{:?}", audit.violations);
    println!(
        "\nledger: {} rewards, {} gold in total, audit clean",
        audit.claims, audit.granted
    );
    Ok(())
}
