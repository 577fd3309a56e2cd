//! Measures the time from killing the leader to the first grant by a surviving node.

use std::time::Duration;

use lease_core::wire::Reply;
use tokio::task::JoinSet;

use super::pipelines::LONG_TTL_MS;
use super::report::Verdict;
use super::resp::{Connection, unexpected};
use super::rows::Row;
use super::servers::{Build, Starter};
use super::slow::Speed;
use super::systems::System;
use crate::Error;
use crate::samples::{Samples, millis};
use crate::stopwatch::Stopwatch;

const KILLS_MAX: usize = 7;
/// How long the cluster serves writes before the kill.
const STEADY: Duration = Duration::from_secs(1);
/// The pause between a client's requests.
const PAUSE: Duration = Duration::from_millis(5);
const GIVE_UP: Duration = Duration::from_secs(30);

/// Kills the leader of a new cluster once per round, and reports the median.
pub(super) async fn run(starter: &Starter, row: &Row, rounds: usize) -> Result<Verdict, Error> {
    let (mut current, mut baseline) = (Samples::default(), Samples::default());
    for _ in 0..rounds.min(KILLS_MAX) {
        for &build in starter.builds(System::ThreeNodes) {
            let times = if build == Build::Current {
                &mut current
            } else {
                &mut baseline
            };
            times.push(kill_leader(starter, build).await?);
        }
    }
    let longest = row.unit.show(millis(current.max()));
    let details = format!("Median of {} kills; longest {longest}", current.len());
    let baseline = (!baseline.is_empty()).then(|| row.unit.show(millis(baseline.median())));
    Ok(row.verdict(millis(current.median()), details, baseline))
}

async fn kill_leader(starter: &Starter, build: Build) -> Result<Duration, Error> {
    let mut running = starter.start(System::ThreeNodes, build, Speed::Native).await?;
    let mut survivors = Vec::new();
    for node in running.nodes.iter().skip(1) {
        survivors.push(Connection::open(*node).await?);
    }
    let (started, mut number) = (Stopwatch::start(), 0);
    while started.elapsed() < STEADY {
        for survivor in &mut survivors {
            number += 1;
            survivor.fill(number..number + 1).await?;
        }
        tokio::time::sleep(PAUSE).await;
    }
    if !super::lease::leads(running.leader()?, None).await? {
        return Err("the leader changed before the kill; use an idle host".into());
    }
    let killed = Stopwatch::start();
    // Dropping the process sends SIGKILL and waits for its exit, so it cannot answer the requests below.
    drop(running.processes.remove(0));
    let attempts = survivors
        .into_iter()
        .zip(1..)
        .map(|(survivor, at)| acquire(survivor, at << 32));
    let mut attempts: JoinSet<_> = attempts.collect();
    let first = tokio::time::timeout(GIVE_UP, attempts.join_next()).await;
    first.ok().flatten().ok_or("no grant after the kill")???;
    Ok(killed.elapsed())
}

/// Tries new names until one is granted.
async fn acquire(mut connection: Connection, mut number: u64) -> Result<(), Error> {
    loop {
        number += 1;
        connection.add_set(number, LONG_TTL_MS);
        connection.send().await?;
        match connection.receive_any().await? {
            reply if reply == Reply::OK => return Ok(()),
            Reply::Error(_) => tokio::time::sleep(PAUSE).await,
            other => return Err(unexpected("SET", &other)),
        }
    }
}
