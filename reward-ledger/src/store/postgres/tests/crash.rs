//! Kills workers, at named points and at random times, while others continue. Every acknowledged claim must be stored
//! once, and all workers must get the same receipt.
//!
//! Each test runs its own binary as the worker, in [`child_main`], which prints the acknowledged claims.

use std::io::{BufRead, BufReader};
use std::process::Child;

use test_servers::sweep::sample;

use super::{database, gold};
use crate::core::ClaimOutcome;
use crate::ledger::Ledger;
use crate::store::postgres::{PostgresConfig, PostgresStage, PostgresStore};
use crate::testing::crash::{self, Acknowledged, CrashPoint, acknowledge, say};

const URL: &str = "REWARD_LEDGER_CHILD_URL";
/// Which worker this is, out of those that share the events.
const WORKER: &str = "REWARD_LEDGER_CHILD_WORKER";
const PLAYERS: i64 = 8;

fn child_main() {
    let (url, worker) = (std::env::var(URL).unwrap(), std::env::var(WORKER).unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(claim_for_ever(&url, worker.parse().unwrap()));
}

/// All workers claim the same events in the same order, under the same locks. A later claim is replayed, or
/// refused for its stale token.
async fn claim_for_ever(url: &str, worker: u64) {
    let crash = CrashPoint::from_environment();
    let config = PostgresConfig::builder(url)
        .on_stage(move |stage| {
            crash.pass(&stage.to_string());
            Ok(())
        })
        // Only a worker that waits for each statement can die with its rows written and no COMMIT sent.
        .pipelines(worker != 1)
        .build()
        .unwrap();
    let ledger = Ledger::open(PostgresStore::open_with(config).await.unwrap());
    let mut callers = tokio::task::JoinSet::new();
    for player in 0..PLAYERS {
        let ledger = ledger.clone();
        callers.spawn(async move {
            for number in 0..4_000_u64 {
                let event = format!("e{number}");
                // Tokens rise with the events, so that slower workers are stale where others are ahead.
                let claim = gold(number + 1, player, &event)
                    .attempt(format!("{worker}-{player}-{event}"))
                    .build()
                    .unwrap();
                match ledger.claim(claim).await.unwrap() {
                    ClaimOutcome::Applied(receipt) | ClaimOutcome::Replayed(receipt) => {
                        acknowledge(player, &event, receipt.as_bytes());
                    }
                    ClaimOutcome::Stale {
                        applied: Some(receipt),
                        ..
                    } => acknowledge(player, &event, receipt.as_bytes()),
                    ClaimOutcome::Stale { .. }
                    | ClaimOutcome::Conflict { .. }
                    | ClaimOutcome::SpellingConflict { .. }
                    | ClaimOutcome::Voided(_)
                    | ClaimOutcome::Rejected { .. } => {
                        say(&format!("broken {player} {event}"));
                    }
                }
            }
        });
    }
    callers.join_all().await;
}

fn spawn_child(url: &str, worker: u64, crash: Option<&str>) -> Child {
    let mut command = crash::child(crash);
    command
        .env(URL, url)
        .env(WORKER, worker.to_string())
        .spawn()
        .unwrap()
}

/// Reads the child's output until it ends, and kills it after `kill_after` acknowledgements. Returns all
/// acknowledgements.
fn read(mut child: Child, kill_after: usize) -> Acknowledged {
    let out = BufReader::new(child.stdout.take().unwrap());
    let (mut told, mut acknowledged) = (Acknowledged::default(), 0);
    for line in out.lines() {
        let line = line.unwrap();
        let words: Vec<&str> = line.split(' ').collect();
        match words.as_slice() {
            ["@ack", player, event, receipt] => {
                told.note(player, event, receipt);
                acknowledged += 1;
            }
            ["@broken", ..] => panic!("{line}"),
            _ => {}
        }
        if acknowledged == kill_after {
            child.kill().unwrap();
        }
    }
    child.wait().unwrap();
    told
}

async fn verify(told: &Acknowledged, url: &str, context: &str) {
    let ledger = Ledger::open(PostgresStore::open(url).await.unwrap());
    told.are_in(&ledger, context).await;
    ledger.close().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn whatever_was_acknowledged_survives_a_worker_that_dies_at_each_named_point() {
    crash::run_if_child(child_main);
    let stages = [
        PostgresStage::BeforeTransaction,
        PostgresStage::BeforeWrites,
        PostgresStage::BeforeCommit,
        PostgresStage::AfterCommit,
    ];
    for stage in sample(2, stages) {
        let url = database().await;
        let mut told = Acknowledged::default();
        for (worker, groups) in [(0, 0), (1, 1), (2, 11)] {
            let crash = format!("{stage}:{groups}");
            told.append(read(spawn_child(&url, worker, Some(&crash)), usize::MAX));
            verify(&told, &url, &format!("{crash} of worker {worker}")).await;
        }
        assert!(told.len() > 0, "{stage}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn whatever_was_acknowledged_survives_workers_that_are_killed_beside_each_other() {
    crash::run_if_child(child_main);
    let url = database().await;
    let mut told = Acknowledged::default();
    for round in sample(2, 0..4_usize) {
        let workers: Vec<_> = (0..3_usize)
            .map(|worker| {
                let child = spawn_child(&url, (3 * round + worker).try_into().unwrap(), None);
                let kill_after = 20 + 67 * ((round + 2 * worker) % 5);
                std::thread::spawn(move || read(child, kill_after))
            })
            .collect();
        for worker in workers {
            told.append(worker.join().unwrap());
        }
        verify(&told, &url, &format!("round {round}")).await;
    }
    assert!(told.len() > 60, "{}", told.len());
}
