//! A power cut of a real process: the library in `tests/faults` undoes all unsynced writes, and ends the process. Every
//! receipt that was returned before the cut must survive.
//!
//! Each test re-executes itself as that process, in [`child_main`], which prints the receipts that it receives.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};

use reward_ledger::testing::{Protection, Protections};
use reward_ledger::{Claim, Ledger, OpenError, RewardEventId, SledConfig, SledStore};
use tests::sweep::sample;
use tests::{artifact, child};

use crate::books::applied;
use crate::stage::{fence, in_background};

const DIR: &str = "POWER_CUT_CHILD_DIR";
/// The variable that gives each process distinct events.
const ROUND: &str = "POWER_CUT_CHILD_ROUND";
const BARRIER: &str = "POWER_CUT_CHILD_BARRIER";
const PLAYERS: i64 = 16;
/// The exit status after a power cut.
const CUT_STATUS: i32 = 86;

/// Whether a caller in this process got the error that the ledger has stopped.
static HAS_STOPPED: AtomicBool = AtomicBool::new(false);

#[tokio::main(worker_threads = 2)]
async fn child_main() {
    let (dir, round) = (std::env::var(DIR).unwrap(), std::env::var(ROUND).unwrap());
    let protections = match std::env::var(BARRIER).as_deref() {
        Ok("off") => Protections::all_without(Protection::DurabilityBarrier),
        _ => Protections::ALL,
    };
    let config = SledConfig::builder(&dir)
        .protections(protections)
        .build()
        .unwrap();
    let opened = match SledStore::open_with(config.clone()) {
        Err(OpenError::NoLedger { .. }) => {
            SledStore::create_with_outbox(&dir).and_then(|()| SledStore::open_with(config))
        }
        opened => opened,
    };
    let ledger = match opened {
        Err(OpenError::Files { .. }) => return say(NOT_OPENED),
        store => Ledger::open(store.unwrap()),
    };
    say(OPENED);
    let callers: Vec<_> = (0..PLAYERS)
        .map(|player| {
            let (ledger, round) = (ledger.clone(), round.clone());
            in_background(async move { claim_for_ever(&ledger, player, &round).await })
        })
        .collect();
    for caller in callers {
        caller.await.unwrap();
    }
    // The ledger has stopped, so it makes no write that would trigger the cut.
    std::fs::write(std::env::var_os("FAULTS_ORDER").unwrap(), "power cut\n").unwrap();
    std::fs::write(Path::new(&dir).join("cut"), "now").unwrap();
}

async fn claim_for_ever(ledger: &Ledger, player: i64, round: &str) {
    for number in 0.. {
        let event = format!("r{round}-e{number}");
        let fence = fence(1);
        let claim = Claim::builder(fence, player, RewardEventId::parse(&event).unwrap(), 500)
            .item("gold")
            .build()
            .unwrap();
        // Before the call: a receipt from before the failure may reach its caller after another caller's error.
        let had_stopped = HAS_STOPPED.load(Ordering::SeqCst);
        match ledger.claim(claim.clone()).await {
            Ok(_) if had_stopped => panic!("{event} was answered after the ledger had stopped"),
            Ok(outcome) => say(&format!(
                "{player} {event} {}",
                hex::encode(applied(outcome).as_bytes())
            )),
            Err(_) => return ask_until_the_disk_is_well(ledger, claim).await,
        }
    }
}

/// Checks that a stopped ledger accepts nothing more, even after its disk recovers.
async fn ask_until_the_disk_is_well(ledger: &Ledger, claim: Claim) {
    if !HAS_STOPPED.swap(true, Ordering::SeqCst) {
        say(STOPPED);
    }
    let order = std::env::var_os("FAULTS_ORDER").unwrap();
    while Path::new(&order).exists() {
        assert!(ledger.claim(claim.clone()).await.is_err());
    }
    let told = ledger.claim(claim).await.unwrap_err();
    assert!(told.is_retryable() && !told.may_have_applied(), "{told:?}");
    say("refused");
}

/// The line that a child prints when its ledger has stopped.
const STOPPED: &str = "stopped";
const OPENED: &str = "opened";
/// The line that a child prints when its ledger fails to open because of the disk.
const NOT_OPENED: &str = "not-opened";

/// Prints one whole line, bypassing the test harness's capture.
fn say(words: &str) {
    let line = format!("\n@ {words}\n");
    let mut out = std::io::stdout().lock();
    out.write_all(line.as_bytes()).and_then(|()| out.flush()).unwrap();
}

/// The acknowledged receipts, by player and event.
type Answered = BTreeMap<(i64, String), String>;

fn spawn(dir: &Path, order: &Path, round: u32, barrier: &str) -> Child {
    child::command()
        .env(DIR, dir)
        .env(ROUND, round.to_string())
        .env(BARRIER, barrier)
        .env("LD_PRELOAD", artifact::fault_library())
        .env("FAULTS_UNDER", dir)
        .env("FAULTS_ORDER", order)
        .env("FAULTS_UNSYNCED", "noted")
        .spawn()
        .unwrap()
}

/// Runs a process on `dir`, and cuts its power after `answers` replies.
fn cut_after(answers: usize, dir: &Path, round: u32, barrier: &str, answered: &mut Answered) {
    let orders = tempfile::tempdir().unwrap();
    let order = orders.path().join("order");
    let mut child = spawn(dir, &order, round, barrier);
    let out = BufReader::new(child.stdout.take().unwrap());
    let mut heard = 0;
    for line in out.lines() {
        let line = line.unwrap();
        let words: Vec<&str> = line.split(' ').collect();
        if let ["@", player, event, receipt] = words.as_slice() {
            let key = (player.parse().unwrap(), (*event).to_owned());
            answered.insert(key, (*receipt).to_owned());
            heard += 1;
            if heard == answers {
                std::fs::write(&order, "power cut\n").unwrap();
            }
        }
    }
    let status = child.wait().unwrap();
    assert_eq!(
        status.code(),
        Some(CUT_STATUS),
        "harness: the power was not cut: {status}"
    );
}

/// Returns how many acknowledged receipts are missing or different.
async fn lost(dir: &Path, answered: &Answered) -> usize {
    let ledger = Ledger::open(SledStore::open_existing(dir).unwrap());
    let mut lost = 0;
    for ((player, event), receipt) in answered {
        let found = ledger
            .get(*player, &RewardEventId::parse(event).unwrap())
            .await
            .unwrap();
        lost += usize::from(found.is_none_or(|found| hex::encode(found.as_bytes()) != *receipt));
    }
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean(), "{:#?}", report.violations);
    ledger.close().await.unwrap();
    lost
}

#[tokio::test]
async fn l16_every_acknowledged_claim_has_its_receipt_after_power_cuts() {
    child::run_if_child(child_main);
    let dir = tempfile::tempdir().unwrap();
    let mut answered = Answered::new();
    for (round, answers) in [(0, 1), (1, 40), (2, 300), (3, 7), (4, 150)] {
        cut_after(answers, dir.path(), round, "on", &mut answered);
        let lost = lost(dir.path(), &answered).await;
        assert_eq!(lost, 0, "of {} in round {round}", answered.len());
    }
    assert!(answered.len() >= 498, "{}", answered.len());
}

/// Control: replies are sent before the sync.
#[tokio::test]
async fn l16_without_the_barrier_a_power_cut_takes_receipts() {
    child::run_if_child(child_main);
    let dir = tempfile::tempdir().unwrap();
    let mut answered = Answered::new();
    cut_after(40, dir.path(), 0, "off", &mut answered);
    assert!(lost(dir.path(), &answered).await > 0, "of {}", answered.len());
}

/// L15: a sync fails and later ones succeed, although the kernel has dropped the first one's data. The ledger must stop
/// instead of retrying, so that every acknowledged receipt survives a power cut.
#[tokio::test]
async fn l15_after_a_sync_that_failed_nothing_is_answered_also_when_the_next_would_succeed() {
    child::run_if_child(child_main);
    let (dir, orders) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let order = orders.path().join("order");
    let mut child = spawn(dir.path(), &order, 0, "on");
    let mut answered = Answered::new();
    let mut refused = 0;
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["@", player, event, receipt] => {
                let key = (player.parse().unwrap(), (*event).to_owned());
                answered.insert(key, (*receipt).to_owned());
                if answered.len() == 60 {
                    std::fs::write(&order, "sync EIO\n").unwrap();
                }
            }
            ["@", STOPPED] => std::fs::remove_file(&order).unwrap(),
            ["@", "refused"] => refused += 1,
            _ => {}
        }
    }
    let status = child.wait().unwrap();
    assert_eq!(refused, PLAYERS, "each caller was refused for good");
    assert_eq!(status.code(), Some(CUT_STATUS), "harness: the power was not cut");
    assert_eq!(lost(dir.path(), &answered).await, 0, "of {}", answered.len());
}

/// A regression test from the nemesis: when sled was dropped after a failed sync, it synced again and panicked.
#[test]
fn whichever_sync_of_a_start_fails_the_error_names_the_disk_and_nothing_panics() {
    child::run_if_child(child_main);
    let (dir, orders) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let order = orders.path().join("order");
    cut_after(20, dir.path(), 0, "on", &mut Answered::new());
    let opens = |dir: &Path, spared: u32| {
        std::fs::write(&order, format!("sync EIO\nspare {spared}\n")).unwrap();
        let mut child = spawn(dir, &order, 1, "on");
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let said = lines.find_map(|line| line.unwrap().strip_prefix("@ ").map(str::to_owned));
        child.kill().unwrap();
        child.wait().unwrap();
        said.unwrap_or_else(|| panic!("a panic or another error after {spared} syncs")) == OPENED
    };
    // The last count spares every sync of a start.
    let counts = || sample(25, 0..99).into_iter().chain([99]);
    let of_old = counts().find(|spared| opens(dir.path(), *spared));
    let of_new = counts().find(|spared| opens(tempfile::tempdir().unwrap().path(), *spared));
    assert!(
        of_old.min(of_new) > Some(5),
        "harness: it opened after {of_old:?} and {of_new:?} syncs"
    );
}
