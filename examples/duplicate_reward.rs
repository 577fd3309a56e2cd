//! Two workers receive the same reward, and one pauses. A Redis lock pays it twice, and a fencing token pays it once.
//!
//! `cargo run -p examples --example duplicate_reward`
//!
//! It needs no server, because the lease store in this process also speaks the Redis protocol. To take the plain lock
//! on a real Redis, add `-- --redis redis://127.0.0.1:6379`.

#![expect(clippy::print_stdout, reason = "the example prints its steps")]

use std::time::Duration;

use clap::{CommandFactory as _, Parser, error::ErrorKind, value_parser};
use fence_client::{FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, Server, ServerConfig, StoreConfig, TokenFloor};
use redis::aio::MultiplexedConnection;
use reward_ledger::{Claim, ClaimOutcome, Ledger, MemoryStore, RewardEventId, Rewards};
use tokio::time::sleep;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const LOCK: &str = "example:lock:player-42";
const PLAYER: i64 = 42;
const GOLD: i64 = 500;

/// Shows how a reward is paid twice under a plain expiring lock, and how a fencing token prevents it.
#[derive(Parser)]
#[command(name = "duplicate_reward")]
struct Arguments {
    /// Time to live of the lock, in milliseconds.
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u64).range(100..=60_000))]
    ttl_ms: u64,
    /// How long worker A pauses, in milliseconds (default: twice the TTL).
    #[arg(long)]
    pause_ms: Option<u64>,
    /// The Redis server for the plain lock (default: the lease store in this process).
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let ttl = Duration::from_millis(arguments.ttl_ms);
    let pause = arguments.pause_ms.map_or(2 * ttl, Duration::from_millis);
    if pause < ttl + 100.millis() {
        let message = "--pause-ms must exceed --ttl-ms by at least 100, so that the lock expires";
        Arguments::command()
            .error(ErrorKind::ValueValidation, message)
            .exit();
    }
    let store = StoreConfig::in_memory().token_floor(TokenFloor::At(100));
    let any_port = "127.0.0.1:0".parse()?;
    let server = Server::start(ServerConfig::new(store, any_port, any_port)).await?;
    let own_url = format!("redis://{}", server.ready().resp);

    println!("Player {PLAYER} has earned {GOLD} gold. Workers A and B both receive the message.");
    println!("\nWith a plain lock (SET NX PX):");
    let plain = with_plain_lock(&arguments.redis.unwrap_or(own_url), ttl, pause).await?;
    println!("  balance: {plain} gold");
    assert_eq!(plain, 2 * GOLD);

    println!("\nWith a fencing token:");
    let fenced = with_fencing_token(server.store(), ttl, pause).await?;
    println!("  balance: {fenced} gold");
    assert_eq!(fenced, GOLD);
    Ok(server.shutdown().await?)
}

/// Returns the balance. The lock works correctly, but it cannot stop a worker that has already made its check.
async fn with_plain_lock(url: &str, ttl: Duration, pause: Duration) -> Result<i64> {
    let mut redis = redis::Client::open(url)?
        .get_multiplexed_async_connection()
        .await?;
    let mut balance = 0;

    lock(&mut redis, "worker-a", ttl).await?;
    let a_found_it_unpaid = balance == 0;
    println!("  A takes the lock for {ttl:?}, finds the reward unpaid, and pauses for {pause:?}");
    let a_resumes = sleep(pause);

    lock(&mut redis, "worker-b", ttl).await?;
    if balance == 0 {
        balance += GOLD;
        println!("  The lock expires. B takes it, finds the reward unpaid, and pays");
    }

    a_resumes.await;
    if a_found_it_unpaid {
        balance += GOLD;
        println!("  A resumes and pays again");
    }
    Ok(balance)
}

/// Waits until `owner` has the lock.
async fn lock(redis: &mut MultiplexedConnection, owner: &str, ttl: Duration) -> Result<()> {
    let mut set = redis::cmd("SET");
    set.arg((LOCK, owner, "NX", "PX", u64::try_from(ttl.as_millis())?));
    while !set.query_async::<bool>(redis).await? {
        sleep(10.millis()).await;
    }
    Ok(())
}

/// Returns the balance. Each write carries its lease's token, and the ledger refuses one below the highest it has seen.
async fn with_fencing_token(store: &LeaseStore, ttl: Duration, pause: Duration) -> Result<i64> {
    let a = FenceClient::embedded(store.clone())?;
    let b = FenceClient::embedded(store.clone())?;
    let ledger = Ledger::open(MemoryStore::new());
    ledger.keep_balances().await?;
    let event = RewardEventId::parse("season-34:rank-3")?;
    let claim = |fence| Claim::builder(fence, PLAYER, event.clone(), GOLD).item("gold");
    let wait = ttl + 30.secs();

    // A paused process renews nothing, but still has its fence.
    let fence = a.lease(LOCK).ttl(ttl).wait(wait).acquire().await?.into_fence()?;
    println!("  A acquires token {}, and pauses for {pause:?}", fence.token);
    let a_resumes = sleep(pause);

    let lease = b.lease(LOCK).wait(wait).acquire().await?;
    assert!(ledger.claim(claim(lease.fence()).build()?).await?.is_accepted());
    println!(
        "  The lease expires. B acquires token {}, and pays",
        lease.token()
    );
    lease.release().await?;

    a_resumes.await;
    let outcome = ledger.claim(claim(fence).build()?).await?;
    let ClaimOutcome::Stale { presented, seen, .. } = outcome else {
        return Err(format!("A's late claim was not refused: {outcome:?}").into());
    };
    println!("  A resumes and is refused: token {presented} is below {seen}");
    Ok(Rewards::new(ledger, b).balance(PLAYER, "gold").await?)
}
