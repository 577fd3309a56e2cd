//! Runs one workload on a sled ledger with balances, and prints its cost as JSON. `run.py` builds and runs it.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures real time")]
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the script reads the results there"
)]

mod mix;
#[expect(dead_code, reason = "the comparison uses the rest")]
#[path = "../src/rewards.rs"]
mod rewards;
mod sqlite;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use reward_ledger::testing::{ArchiveTable, Snapshot};
use reward_ledger::{Claim, ClaimOutcome, Ledger, RewardEventId, RewardOutcome, Rewards, SledStore, Store};
use tokio::task::JoinSet;

use crate::mix::Entry;
use crate::rewards::{GOLD, Reward};
use crate::sqlite::Sqlite;

type Error = Box<dyn std::error::Error + Send + Sync>;

const USAGE: &str = "usage: probe COMMAND DIR CLAIMS CALLERS SECONDS, with one of the commands fill, fill-grants, \
                     fill-purchases, fill-sqlite, open, new, returning, mix, mix-sqlite, audit and export";
const BATCH_CLAIMS: u32 = 250;
const FIRST_EVENT: &str = "season-34:rank-3";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let arguments = Vec::from_iter(std::env::args());
    let [_, command, dir, claims, callers, seconds] = arguments.as_slice() else {
        return Err(USAGE.into());
    };
    let (claims, callers, length) = (
        claims.parse()?,
        callers.parse()?,
        Duration::from_secs(seconds.parse()?),
    );
    let (elapsed, mut times) = match command.as_str() {
        "fill-sqlite" => {
            let start = Instant::now();
            mix::fill(Sqlite::open(dir.as_ref())?, claims, Entry::purchase).await?;
            (start.elapsed(), Vec::new())
        }
        "mix-sqlite" => (
            length,
            mix::play(Sqlite::open(dir.as_ref())?, claims, callers, length).await?,
        ),
        "mix" => {
            let rewards = Rewards::unfenced(Ledger::open(SledStore::open_existing(dir)?));
            std::mem::forget(rewards.clone());
            (length, mix::play(rewards, claims, callers, length).await?)
        }
        _ => beside_grants(command, dir, claims, callers, length).await?,
    };

    times.sort_unstable();
    let seconds = elapsed.as_secs_f64();
    let rate = times.len() as f64 / seconds;
    let p999 = times
        .get(times.len() * 999 / 1_000)
        .map_or(0.0, Duration::as_secs_f64)
        * 1e3;
    let peak = peak_kibibytes()? / 1_024;
    println!(r#"{{"seconds": {seconds}, "peak_mib": {peak}, "rate": {rate}, "p999_ms": {p999}}}"#);
    // The ledger is not closed, as in a crash.
    std::process::exit(0)
}

/// Runs a command while the callers make grants. Returns its time, and that of each grant.
async fn beside_grants(
    command: &str,
    dir: &str,
    claims: u32,
    callers: u32,
    length: Duration,
) -> Result<(Duration, Vec<Duration>), Error> {
    if !std::fs::exists(dir)? {
        SledStore::create(dir)?;
    }
    let opened_at = Instant::now();
    let store = SledStore::open_existing(dir)?;
    let snapshot = match command {
        "export" => Some(store.snapshot().await?),
        _ => None,
    };
    let ledger = Ledger::builder(store).allow_unfenced().open();
    ledger.keep_balances().await?;

    let traffic = Arc::new(Traffic {
        rewards: Rewards::unfenced(ledger.clone()),
        next: AtomicU32::new(ledger.standing().await?.last.get().try_into()?),
        returning: (command == "returning").then_some(claims),
        has_ended: AtomicBool::new(false),
    });
    let start = if command == "open" {
        opened_at
    } else {
        Instant::now()
    };
    let callers: JoinSet<_> = (0..callers).map(|_| Arc::clone(&traffic).call()).collect();
    match (command, snapshot) {
        (_, Some(snapshot)) => export(snapshot).await?,
        ("fill", _) => fill(&ledger, claims).await?,
        ("fill-grants", _) => mix::fill(traffic.rewards.clone(), claims, Entry::grant).await?,
        ("fill-purchases", _) => mix::fill(traffic.rewards.clone(), claims, Entry::purchase).await?,
        ("open", _) => assert!(traffic.rewards.balance(Reward::number(0).player, "gold").await? >= GOLD),
        ("new" | "returning", _) => tokio::time::sleep(length).await,
        ("audit", _) => {
            let report = ledger.audit().await?;
            assert!(report.is_clean() && report.wallet_checked && report.claims >= claims.into());
        }
        _ => return Err(USAGE.into()),
    }
    let elapsed = start.elapsed();
    traffic.has_ended.store(true, Ordering::Relaxed);
    let times = callers
        .join_all()
        .await
        .into_iter()
        .collect::<Result<Vec<_>, _>>()?;
    std::mem::forget(ledger);
    Ok((elapsed, times.concat()))
}

struct Traffic {
    rewards: Rewards,
    next: AtomicU32,
    /// The number of existing players to choose from. Without it, every player is new.
    returning: Option<u32>,
    has_ended: AtomicBool,
}

impl Traffic {
    /// Grants one reward after another, and returns the time of each.
    async fn call(self: Arc<Self>) -> Result<Vec<Duration>, Error> {
        let mut times = Vec::new();
        while !self.has_ended.load(Ordering::Relaxed) {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let (player, event) = match self.returning {
                Some(players) => (
                    number.wrapping_mul(0x85eb_ca6b) % players,
                    format!("quest-{number}"),
                ),
                None => (number, FIRST_EVENT.to_owned()),
            };
            let start = Instant::now();
            let result = self
                .rewards
                .grant(Reward::number(player).player, event, [("gold", GOLD)])
                .await?;
            times.push(start.elapsed());
            assert_eq!(result.outcome, RewardOutcome::Applied);
            assert_eq!(
                result.balances.get("gold") > Some(&GOLD),
                self.returning.is_some()
            );
        }
        Ok(times)
    }
}

/// Gives each player one unfenced claim.
async fn fill(ledger: &Ledger, claims: u32) -> Result<(), Error> {
    for from in (0..claims).step_by(BATCH_CLAIMS as usize) {
        let batch = (from..claims.min(from + BATCH_CLAIMS))
            .map(Reward::number)
            .map(unfenced);
        for outcome in ledger.claim_each(batch.collect::<Result<_, _>>()?).await? {
            assert!(matches!(outcome, ClaimOutcome::Applied(_)), "{outcome:?}");
        }
    }
    Ok(())
}

/// The claim that `Rewards::unfenced` makes.
fn unfenced(reward: Reward) -> Result<Claim, Error> {
    let claim = Claim::unfenced_builder(reward.player, RewardEventId::parse(FIRST_EVENT)?, GOLD);
    Ok(claim.item("gold").build()?)
}

/// Reads all rows of an export, without formatting them.
async fn export(mut snapshot: Box<dyn Snapshot>) -> Result<(), Error> {
    for table in ArchiveTable::ALL {
        let mut after = snapshot.archive(table, None).await?.next;
        while after.is_some() {
            after = snapshot.archive(table, after).await?.next;
        }
    }
    Ok(())
}

fn peak_kibibytes() -> Result<u64, Error> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
    Ok(words.nth(1).ok_or("the system reports no peak memory")?.parse()?)
}
