//! Measures a set of cells in interleaved rounds on fresh servers, so that host noise affects all of them alike.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use fence_client::FenceClient;

use super::client::ClientCaller;
use super::embedded::EmbeddedCaller;
use super::etcd::EtcdCaller;
use super::generator::{Worker, all, drive};
use super::lease::LeaseCaller;
use super::options::Options;
use super::pipelines::Pipeline;
use super::redis::{RedisCaller, Replicas};
use super::results::{Cell, Results};
use super::servers::{Build, Running, Starter, Target};
use super::slow::{self, Speed};
use super::work::{Caller, Turn, Work};
use crate::Error;

/// The turns of the servers under test, and those of the baseline binary.
#[derive(Debug, Default)]
pub(super) struct Trial {
    pub(super) results: Results,
    pub(super) baseline: Results,
}

/// Runs one warm-up round and then the measured rounds.
pub(super) async fn run(
    starter: &Starter,
    options: &Options,
    mut order: Vec<(Cell, Build)>,
    speed: Speed,
) -> Result<Trial, Error> {
    let mut systems = BTreeMap::new();
    for &(cell, build) in &order {
        if let Entry::Vacant(entry) = systems.entry((cell.system, build)) {
            let running = entry.insert(starter.start(cell.system, build, speed).await?);
            if speed == Speed::Slow {
                verify_delays(running, cell).await?;
            }
        }
    }
    let mut trial = Trial::default();
    for round in 0..=options.rounds {
        for &(cell, build) in &order {
            let running = systems.get_mut(&(cell.system, build)).ok_or("not started")?;
            let measured = turn(running, cell, round, options.time).await;
            running.check()?;
            let (system, work) = (cell.system.title(), cell.work.title());
            let measured = measured.map_err(|error| format!("{system}, {work}: {error}"))?;
            match build {
                _ if round == 0 => {}
                Build::Current => trial.results.add(cell, measured),
                Build::Baseline => trial.baseline.add(cell, measured),
            }
        }
        order.reverse();
    }
    for running in systems.into_values() {
        if let Target::Embedded(store) = &running.target {
            store.shutdown().await?;
        }
    }
    Ok(trial)
}

/// Fails unless a single client's writes take as long as the delays imply and, in a cluster, pass through the relays.
async fn verify_delays(running: &Running, cell: Cell) -> Result<(), Error> {
    let relayed = || running.relays.iter().map(slow::Relay::messages).sum::<usize>();
    let (before, alone) = (relayed(), Cell::new(cell.work, 1, cell.system));
    let probe = turn(running, alone, usize::MAX, Duration::from_millis(200)).await?;
    let (messages, hops) = (relayed() - before, if running.nodes.len() > 1 { 2 } else { 0 });
    let least = slow::SYNC_DELAY + slow::LINK_DELAY * hops;
    if probe.median_us < crate::samples::micros(least) || (hops > 0 && messages < 2 * probe.operations) {
        let system = cell.system.title();
        return Err(format!(
            "{system} bypasses the delays: {} writes took a median of {:.0} us (expected at least {least:?}) and \
             {messages} relayed messages; check that it syncs with fsync or fdatasync",
            probe.operations, probe.median_us
        )
        .into());
    }
    Ok(())
}

async fn turn(running: &Running, cell: Cell, round: usize, time: Duration) -> Result<Turn, Error> {
    let (clients, servers) = (0..cell.connections, running.process_ids());
    let plan = (cell.work, round, time, servers.as_slice());
    match &running.target {
        Target::LeaseStore(address, _) | Target::Redis(address, _) if cell.work.is_batched() => {
            let pipelines = all(clients.map(|at| Pipeline::open(*address, cell, at))).await?;
            drive(pipelines, cell.work, time, &servers).await
        }
        Target::LeaseStore(address, tls) if cell.work.needs_resp() => {
            let open = |at| RedisCaller::open(*address, tls.clone(), Replicas::None, at);
            work(all(clients.map(open)).await?, plan).await
        }
        Target::LeaseStore(address, _) => {
            work(
                all(clients.map(|at| LeaseCaller::open(*address, at))).await?,
                plan,
            )
            .await
        }
        Target::Redis(address, replicas) => {
            let open = |at| RedisCaller::open(*address, None, *replicas, at);
            work(all(clients.map(open)).await?, plan).await
        }
        Target::Etcd(address, leases) => {
            let open = |at| EtcdCaller::open(*address, *leases, at);
            work(all(clients.map(open)).await?, plan).await
        }
        Target::Client(endpoints) => {
            let client = FenceClient::connect(endpoints).await?;
            work(clients.map(|_| ClientCaller::new(client.clone())).collect(), plan).await
        }
        Target::Embedded(store) => {
            let callers = clients.map(|at| EmbeddedCaller::new(store.clone(), at));
            work(callers.collect::<Result<_, _>>()?, plan).await
        }
    }
}

async fn work<C: Caller>(
    callers: Vec<C>,
    (work, round, time, servers): (Work, usize, Duration, &[u32]),
) -> Result<Turn, Error> {
    drive(Worker::prepare(callers, work, round).await?, work, time, servers).await
}
