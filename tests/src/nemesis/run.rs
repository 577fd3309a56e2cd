//! One run from its start to its report: the safety phase, the liveness phase, the judgement.

use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::control::Protection;
use super::failure::{Failure, Result, catching};
use super::faults::{Family, Kind, Nemesis};
use super::pace::{Pace, lock};
use super::report::{Report, seconds};
use super::system::{Binaries, System};
use super::workload::{REDIS_CLIENTS, Store, reuse_owner};
use super::{judge, liveness};
use crate::books::Books;
use crate::clock::SOON;
use crate::random::Random;

const SUPERVISE_EVERY: Duration = Duration::from_millis(50);

/// What a run shall do.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Decides the faults, their order, victims and lengths, and the work. It does not decide how processes are scheduled.
    pub seed: u64,
    /// How long faults are injected at the least: it goes on until each kind has taken effect.
    pub safety: Duration,
    /// The faults.
    pub kinds: Vec<Kind>,
    /// What a negative control does without.
    pub without: Option<Protection>,
    /// What is started.
    pub binaries: Binaries,
    /// A new directory for data, logs and the journal. It is left to the caller.
    pub directory: PathBuf,
}

/// Runs a plan, and tells its progress line by line. No process is left when it returns.
///
/// The binary that calls this must play a [`Role`](super::Role) when it is started with one.
#[must_use]
pub fn run(plan: &Plan, pace: &Pace, tell: &(dyn Fn(&str) + Sync)) -> Report {
    let mut report = Report::of(plan);
    let ran = catching(|| {
        let (system, chronicle) = (&System::start(plan, pace.clock)?, &Mutex::default());
        supervised(
            Nemesis {
                plan,
                system,
                pace,
                chronicle,
                tell,
            },
            &mut report,
        )
    });
    for failure in pace.failure().into_iter().chain(ran.err()) {
        report.failed(failure);
    }
    report
}

/// What the workers saw of the lease store is judged also when the run has not come to its end.
fn supervised(nemesis: Nemesis<'_>, report: &mut Report) -> Result {
    let Nemesis { system, pace, .. } = nemesis;
    let watch_leaders = || lock(nemesis.chronicle).leaderships.look(&system.host, pace.clock);
    let books = std::thread::scope(|scope| {
        let phases = scope.spawn(|| or_fail(pace, || phases(nemesis, report)));
        while !phases.is_finished() && pace.pass(SUPERVISE_EVERY).is_ok() {
            or_fail(pace, || system.supervise().map(|()| watch_leaders()));
        }
        // Whoever still waits for an answer gets its end.
        or_fail(pace, || {
            system
                .host
                .processes()
                .iter()
                .try_for_each(|process| process.kill())
        });
        phases.join().ok().flatten()
    });
    watch_leaders();
    std::fs::write(
        system.host.directory.join("postgres.log"),
        system.database_server.log(),
    )?;
    let (mut journal, chronicle) = (lock(&system.journal), lock(nemesis.chronicle));
    report.injected(&chronicle.faults);
    if pace.failure() == Some(Failure::Interrupted) {
        return Ok(());
    }
    (nemesis.tell)("checking the history and the ledgers");
    journal.catch_up()?;
    if let Some(books) = books {
        report.gate(judge::unmet(&journal));
        for (store, books) in books {
            judge::ledger(&journal, store, books, report);
        }
    }
    judge::logs(&system.host, report);
    judge::leases(&journal, &chronicle, &system.host, report)
}

fn phases(nemesis: Nemesis<'_>, report: &mut Report) -> Result<Vec<(Store, Books)>> {
    let Nemesis {
        plan,
        system,
        pace,
        tell,
        ..
    } = nemesis;
    if plan.without == Some(Protection::Sync) {
        system.sled.skip_syncs(pace)?;
    }
    liveness::wait_until_all_work(system, pace)?;
    tell(&format!(
        "safety phase: {} kinds of faults for {:?}",
        plan.kinds.len(),
        plan.safety
    ));
    let began = pace.clock.now();
    let end = began.saturating_add(u64::try_from(plan.safety.as_micros()).unwrap_or(u64::MAX));
    let mut random = Random::new(plan.seed);
    let nodes: Vec<_> = system
        .cluster
        .seats
        .iter()
        .map(|seat| seat.clients.listen)
        .collect();
    let is_healed = AtomicBool::new(false);
    let (healed, observed) = std::thread::scope(|scope| {
        let families = Family::ALL.map(|family| {
            let seed = random.bits();
            scope.spawn(move || or_fail(pace, || nemesis.inject_family(family, seed, end)))
        });
        let (nodes, is_done) = (&nodes, || is_healed.load(Ordering::Relaxed));
        let clients = [(); REDIS_CLIENTS].map(|()| {
            let seed = random.bits();
            scope.spawn(move || or_fail(pace, || reuse_owner(seed, nodes, pace, is_done)))
        });
        families.into_iter().for_each(|family| drop(family.join()));
        is_healed.store(true, Ordering::Relaxed);
        (
            pace.clock.now(),
            clients.map(|client| client.join().ok().flatten()),
        )
    });
    report.safety_seconds = seconds(healed - began);
    pace.failure().map_or(Ok(()), Err)?;
    for observed in observed.iter().flatten() {
        judge::late_writes(observed, &lock(nemesis.chronicle), report);
    }

    tell("liveness phase: all faults are healed");
    liveness::wait_until_all_work(system, pace)?;
    report.working_after_seconds = Some(seconds(pace.clock.now() - healed));
    pace.wait_within(4 * SOON, || {
        judge::unmet(&lock(&system.journal)).is_empty().then_some(())
    })?;
    liveness::wait_until_at_rest(system, pace)?;
    report.at_rest_after_seconds = Some(seconds(pace.clock.now() - healed));
    nemesis.run_sick_leader_trials(random.bits(), report)?;
    liveness::final_books(system, pace)
}

/// What `work` gives; its failure is that of the run.
fn or_fail<T>(pace: &Pace, work: impl FnOnce() -> Result<T>) -> Option<T> {
    catching(work).map_err(|failure| pace.fail(failure)).ok()
}
