//! A whole reward from Rust: `Rewards::grant` on three nodes and sled, against a Redis lock and one SQL statement.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use fence_client::FenceClient;
use reward_ledger::{Ledger, Rewards, SledStore};

use super::generator::{Load, drive};
use super::grants_by_hand::ByHand;
use super::options::Options;
use super::report::{table, thousands, time};
use super::results::ratio;
use super::servers::{Build, Running, Starter, Target};
use super::slow::Speed;
use super::systems::System;
use super::work::{Turn, Work};
use crate::progress::say;
use crate::rewards::{GOLD, Reward};
use crate::samples::{Samples, median};
use crate::stopwatch::Stopwatch;
use crate::{Error, database};

/// Measures each number of callers on new servers and an empty database, and returns a Markdown table.
pub(super) async fn run(starter: &Starter, options: &Options) -> Result<String, Error> {
    let postgres = database::start(&starter.directory).await?;
    let mut out = table(
        "`grant` on three nodes and sled / Redis lock and one SQL statement",
        "Callers | Ratio | Range of the rounds | Per second | Median | p99",
    );
    for &callers in &options.grants {
        say(format_args!("grants, {callers} at a time"));
        let url = postgres.database().await;
        let turns = rounds(starter, options, &url, callers).await?;
        writeln!(out, "| {callers} | {} |", figures(&turns))?;
    }
    Ok(out)
}

/// The turns of the ledger and of the hand-written code, after one warm-up round.
async fn rounds(
    starter: &Starter,
    options: &Options,
    url: &str,
    callers: usize,
) -> Result<[Vec<Turn>; 2], Error> {
    let start = |system| starter.start(system, Build::Current, Speed::Native);
    let mut nodes = start(System::ThreeNodesClient).await?;
    let mut redis = start(System::RedisReplicated).await?;
    let granter = Granter::open(&nodes).await?;
    let by_hand = ByHand::open(redis.leader()?, url, callers).await?;

    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..=options.rounds {
        for side in [round % 2, 1 - round % 2] {
            match side {
                0 => ours.push(turn(vec![granter.clone(); callers], options.time).await?),
                _ => theirs.push(turn(by_hand.clone(), options.time).await?),
            }
        }
        nodes.check()?;
        redis.check()?;
    }

    let paid = |turns: &[Turn]| u32::try_from(turns.iter().map(|turn| turn.operations).sum::<usize>());
    granter.check_balances(paid(&ours)?).await?;
    ByHand::check_balances(url, paid(&theirs)?).await?;
    granter.rewards.ledger().close().await?;
    Ok([ours.split_off(1), theirs.split_off(1)])
}

async fn turn(callers: Vec<impl Load>, time: Duration) -> Result<Turn, Error> {
    drive(callers, Work::AcquireRelease, time, &[]).await
}

fn figures(turns: &[Vec<Turn>; 2]) -> String {
    let [ours, theirs] = turns;
    let ratios = ours
        .iter()
        .zip(theirs)
        .map(|(ours, theirs)| ours.rate / theirs.rate);
    let (lowest, highest) = (
        ratios.clone().fold(f64::MAX, f64::min),
        ratios.fold(0.0, f64::max),
    );
    let both = |of: fn(&Turn) -> f64, show: fn(f64) -> String| {
        let medians = [ours, theirs].map(|turns| median(&Vec::from_iter(turns.iter().map(of))));
        medians.map(show).join(" / ")
    };
    format!(
        "{:.2} | {lowest:.2} to {highest:.2} | {} | {} | {}",
        ratio(ours, theirs).unwrap_or_default(),
        both(|turn| turn.rate, thousands),
        both(|turn| turn.median_us, time),
        both(|turn| turn.p99_us, time),
    )
}

/// A caller of the ledger. Clones share one client, as the tasks of a service do.
#[derive(Clone)]
struct Granter {
    rewards: Rewards,
    client: FenceClient,
    next: Arc<AtomicU32>,
}

impl Granter {
    async fn open(nodes: &Running) -> Result<Self, Error> {
        let Target::Client(endpoints) = &nodes.target else {
            return Err("the system has no endpoints for a client".into());
        };
        let ledger = Ledger::open(SledStore::open(nodes.files.child("ledger"))?);
        ledger.keep_balances().await?;
        let client = FenceClient::connect(endpoints).await?;
        Ok(Self {
            rewards: Rewards::new(ledger, client.clone()),
            client,
            next: Arc::default(),
        })
    }

    async fn check_balances(&self, paid: u32) -> Result<(), Error> {
        for (player, expected) in Reward::balances_after(paid) {
            let balance = self.rewards.balance(player, "gold").await?;
            if balance != expected {
                return Err(format!("player {player} has {balance} gold instead of {expected}").into());
            }
        }
        Ok(())
    }
}

impl Load for Granter {
    async fn step(&mut self, seen: &mut Samples) -> Result<(), Error> {
        let Reward { player, event, .. } =
            Reward::of_returning_player(self.next.fetch_add(1, Ordering::Relaxed));
        let asked = Stopwatch::start();
        let result = self.rewards.grant(player, event, [("gold", GOLD)]).await?;
        seen.push(asked.elapsed());
        if !result.fenced || !result.balances.contains_key("gold") {
            return Err(format!("unexpected result of a grant: {result:?}").into());
        }
        Ok(())
    }

    /// The last leases are released in the background, which must not take time from the other side's turn.
    async fn clean_up(self) -> Result<(), Error> {
        self.client.settle(Duration::from_secs(5)).await;
        Ok(())
    }
}
