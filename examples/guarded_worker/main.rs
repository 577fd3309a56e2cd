//! A worker as it would run in production: take a message, hold its player's lease, do the work, grant the reward.
//!
//! `cargo run -p examples --example guarded_worker` uses an embedded store. Add `-- --server` to use a running server.
//! Processes cannot share a `--dir`.
//!
//! It shows how to wait for a lease, cancel work when the lease is lost, retry a claim under the same attempt id, handle
//! duplicate messages and stale tokens, and shut down on Ctrl-C.

#![expect(clippy::print_stdout, reason = "an example speaks to whoever runs it")]

mod job;
mod queue;
mod worker;

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use fence_client::{FenceClient, OwnerId};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{AuditReport, Ledger, SledStore};
use tokio::sync::watch;
use tokio::task::JoinSet;

use queue::Queue;
use worker::{Tally, Worker};

/// What can go wrong in an example: it is shown, and ends it.
type Failure = Box<dyn Error + Send + Sync>;

/// Where a server listens unless it was told otherwise.
const SERVER: &str = "127.0.0.1:7420";
/// How long the releases of dropped leases may take at the end.
const SETTLE: Duration = Duration::from_secs(2);

/// Grants rewards from a queue under leases, each once.
#[derive(Debug, Parser)]
#[command(name = "guarded_worker")]
struct Arguments {
    /// The lease store's address; without it, one is started in this process.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, default_missing_value = SERVER, conflicts_with = "embedded")]
    server: Option<String>,
    /// Start a lease store in this process (default).
    #[arg(long)]
    embedded: bool,
    /// Rewards to grant. Every third message is delivered twice.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    jobs: u32,
    /// Number of concurrent workers.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=64))]
    workers: u8,
    /// The ledger's directory; by default a temporary one.
    #[arg(long)]
    dir: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Arguments::parse()).await {
        Ok(End::Done | End::Stopped) => ExitCode::SUCCESS,
        Ok(End::Unfinished) => ExitCode::FAILURE,
        Err(error) => {
            println!("{}", lease_core::error_chain(&*error));
            ExitCode::FAILURE
        }
    }
}

/// How a run ends.
enum End {
    /// Every message is done, and the ledger is sound.
    Done,
    /// Somebody pressed Ctrl-C; what was done is sound, and the rest is still in the queue.
    Stopped,
    /// Something is left over, or wrong.
    Unfinished,
}

async fn run(arguments: Arguments) -> Result<End, Failure> {
    let embedded = match &arguments.server {
        Some(_) => None,
        None => Some(LeaseStore::start(StoreConfig::in_memory()).await?),
    };
    let temporary = tempfile::tempdir()?;
    let dir = arguments
        .dir
        .clone()
        .unwrap_or_else(|| temporary.path().join("ledger"));
    let ledger = Ledger::open(SledStore::open(&dir)?);
    let queue = Arc::new(Queue::of_season(arguments.jobs)?);

    let (stop, stopping) = watch::channel(false);
    let workers = start_workers(&arguments, embedded.as_ref(), &ledger, &queue, stopping).await?;
    let tally = finish(workers, &stop).await?;
    let audit = ledger.audit().await?;
    println!("\n{tally}");
    println!(
        "ledger: {} rewards, {} gold in total, {}",
        audit.claims,
        audit.granted,
        soundness(&audit)
    );

    ledger.close().await?;
    if let Some(store) = embedded {
        store.shutdown().await?;
    }
    Ok(match () {
        () if !audit.is_clean() || tally.failed > 0 => End::Unfinished,
        () if queue.is_empty() => End::Done,
        () if *stop.borrow() => End::Stopped,
        () => End::Unfinished,
    })
}

/// The workers, and their clients for the end.
struct Workers {
    running: JoinSet<Tally>,
    clients: Vec<FenceClient>,
}

async fn start_workers(
    arguments: &Arguments,
    embedded: Option<&LeaseStore>,
    ledger: &Ledger,
    queue: &Arc<Queue>,
    stopping: watch::Receiver<bool>,
) -> Result<Workers, Failure> {
    let mut workers = Workers {
        running: JoinSet::new(),
        clients: Vec::new(),
    };
    for number in 1..=arguments.workers {
        let name = format!("worker-{number}");
        let client = connect(arguments, embedded, &name).await?;
        workers.clients.push(client.clone());
        let worker = Worker {
            name,
            client,
            ledger: ledger.clone(),
            queue: Arc::clone(queue),
        };
        workers.running.spawn(worker.run(stopping.clone()));
    }
    Ok(workers)
}

/// Waits until the queue is empty, or somebody presses Ctrl-C and the messages in hand are done.
async fn finish(mut workers: Workers, stop: &watch::Sender<bool>) -> Result<Tally, Failure> {
    let mut tally = Tally::default();
    loop {
        tokio::select! {
            biased;
            ended = workers.running.join_next() => match ended {
                Some(ended) => tally.add(&ended?),
                None => break,
            },
            pressed = tokio::signal::ctrl_c(), if !*stop.borrow() => {
                pressed?;
                println!("shutting down after in-flight messages finish");
                stop.send_replace(true);
            }
        }
    }
    for client in workers.clients {
        client.settle(SETTLE).await;
    }
    Ok(tally)
}

async fn connect(
    arguments: &Arguments,
    embedded: Option<&LeaseStore>,
    name: &str,
) -> Result<FenceClient, Failure> {
    // Several processes may have a worker-1: an owner must be unique.
    let owner = OwnerId::new(format!("{name}@{}", std::process::id()))?;
    let builder = FenceClient::builder().owner(owner);
    match (&arguments.server, embedded) {
        (_, Some(store)) => Ok(builder.embedded(store.clone())?),
        (Some(server), None) => builder.connect(server).await.map_err(|error| {
            let advice =
                "start a server with `cargo run --release`, or omit --server to use an embedded store";
            format!("{}\n{advice}", lease_core::error_chain(&error)).into()
        }),
        (None, None) => Err("no server or embedded store is configured".into()),
    }
}

fn soundness(audit: &AuditReport) -> String {
    match audit.violations_found {
        0 => "audit clean".to_owned(),
        found => format!("{found} violations: {:?}", audit.violations),
    }
}
