//! S7: the database commits, but the reply is lost because the process is killed right after the commit. The other
//! points of a transaction at which a worker can be killed are covered too.
//!
//! Each test re-executes itself as that process, in [`child_main`]. Its ledger pauses at a named point of the
//! transaction, reports that, and is killed there.

use std::io::{BufRead as _, BufReader, Write as _};
use std::sync::Arc;

use reward_ledger::testing::Protection;
use tests::child;
use tests::sweep::is_whole;

use crate::books::{applied, broken, granted_twice, hold_exactly, replayed};
use crate::desk::{Home, Opening, Place, Point};
use crate::ladder::{Failures, Trial};
use crate::stage::{GOLD, PLAYER, claim, fence, gold, rank_3};

const HOME: &str = "SCENARIO_CHILD_HOME";
/// The variable that names the point at which the child pauses.
const STOP_AT: &str = "SCENARIO_CHILD_STOP_AT";
/// The line that the child prints at that point.
const THERE: &str = "@there";

/// The worker of [`claimed_and_killed_at`].
pub(crate) fn child_main() {
    let (home, stop_at) = (std::env::var(HOME).unwrap(), std::env::var(STOP_AT).unwrap());
    let opening = Opening::usual().at_points(move |point| {
        if format!("{point:?}") == stop_at {
            let mut out = std::io::stdout().lock();
            out.write_all(format!("\n{THERE}\n").as_bytes())
                .and_then(|()| out.flush())?;
            // Wait to be killed.
            loop {
                std::thread::park();
            }
        }
        Ok(())
    });
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let ledger = Home::at(&home).open(opening).await;
        let told = claim(&ledger, gold(fence(101), rank_3()).attempt("message-7")).await;
        panic!("the answer was not lost: {told:?}");
    });
}

/// Starts a process that claims the reward in a new ledger, and kills it at `point`.
pub(crate) async fn claimed_and_killed_at(point: Point, place: Place) -> Arc<Home> {
    let home = Home::new(place).await;
    let mut child = child::command()
        .env(HOME, home.address())
        .env(STOP_AT, format!("{point:?}"))
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let there = lines.map_while(Result::ok).any(|line| line == THERE);
    child.kill().unwrap();
    let ended = child.wait().unwrap();
    assert!(there, "{place:?}: the child never came to {point:?}: {ended}");
    home
}

#[tokio::test]
async fn s07_after_a_kill_between_commit_and_answer_the_retry_gets_the_first_receipt() {
    child::run_if_child(child_main);
    for place in Place::durable() {
        let home = claimed_and_killed_at(Point::Durable, place).await;
        let ledger = home.open(Opening::usual()).await;
        let first = ledger.get(PLAYER, &rank_3()).await.unwrap();
        // Redeliver the same message, and then another message for the same reward.
        let again = replayed(claim(&ledger, gold(fence(101), rank_3()).attempt("message-7")).await);
        assert_eq!(again.as_bytes(), first.as_bytes());
        let other = replayed(claim(&ledger, gold(fence(101), rank_3()).attempt("message-8")).await);
        assert_eq!(other.as_bytes(), first.as_bytes());
        assert_eq!(first.attempt().as_str(), "message-7");
        hold_exactly(&ledger, &[(PLAYER, rank_3(), GOLD)]).await;
        ledger.close().await;
    }
}

/// The same, but the lease is lost meanwhile. The successor gets the first receipt under its own token.
#[tokio::test]
async fn s07_the_successor_of_the_killed_process_gets_its_receipt() {
    child::run_if_child(child_main);
    for place in Place::durable() {
        let home = claimed_and_killed_at(Point::Durable, place).await;
        let ledger = home.open(Opening::usual()).await;
        let told = replayed(claim(&ledger, gold(fence(102), rank_3()).attempt("message-7")).await);
        assert_eq!(told.token(), Some(fence(101).token), "it says who was granted it");
        hold_exactly(&ledger, &[(PLAYER, rank_3(), GOLD)]).await;
        ledger.close().await;
    }
}

/// A kill before the commit grants nothing, so the same retry becomes the first grant. This shows that the point of the
/// kill matters.
#[tokio::test]
async fn s07_after_a_kill_before_the_commit_the_retry_is_the_first_grant() {
    child::run_if_child(child_main);
    for place in Place::durable() {
        for point in [Point::Undecided, Point::Decided] {
            let home = claimed_and_killed_at(point, place).await;
            let ledger = home.open(Opening::usual()).await;
            assert_eq!(ledger.get(PLAYER, &rank_3()).await, None, "{place:?}, {point:?}");
            applied(claim(&ledger, gold(fence(101), rank_3()).attempt("message-7")).await);
            hold_exactly(&ledger, &[(PLAYER, rank_3(), GOLD)]).await;
            ledger.close().await;
        }
    }
}

/// Wherever the worker is killed, a retry either applies the grant or replays it, and no partial state remains. Only a
/// kill during the commit has an unpredictable outcome.
#[tokio::test]
async fn s07_wherever_the_worker_is_killed_the_retry_ends_in_one_whole_grant() {
    child::run_if_child(child_main);
    // The tests above cover the other points.
    let points: &[Point] = if is_whole() {
        &Point::ALL
    } else {
        &[Point::Written]
    };
    for place in Place::durable() {
        for &point in points {
            let home = claimed_and_killed_at(point, place).await;
            let ledger = home.open(Opening::usual()).await;
            let told = claim(&ledger, gold(fence(101), rank_3()).attempt("message-7")).await;
            assert!(told.is_accepted(), "{place:?}, {point:?}: {told:?}");
            hold_exactly(&ledger, &[(PLAYER, rank_3(), GOLD)]).await;
            ledger.close().await;
        }
    }
}

/// Control: without a unique key, a service that has forgotten its attempt sends a new one.
#[tokio::test]
async fn s07_without_the_unique_key_the_retry_pays_twice() {
    child::run_if_child(child_main);
    for place in Place::durable() {
        let home = claimed_and_killed_at(Point::Durable, place).await;
        let ledger = home.open(Opening::usual().without(Protection::UniqueEvent)).await;
        applied(claim(&ledger, gold(fence(101), rank_3()).attempt("message-7 again")).await);
        assert!(granted_twice(&broken(&ledger).await));
        ledger.close().await;
    }
}

/// Ladder: A gets no reply to its commit, and retries under the same lock.
pub(crate) async fn ladder_row(trial: Trial) -> Failures {
    let a = trial.start_a().await;
    let _lost = trial.pay(&a).await;
    let reply = trial.pay(&a).await;
    trial.failures(&[rank_3()]).await.with_replies(&[reply])
}
