//! A leader transfers leadership before it shuts down, so clients of other nodes see a short delay and no error.

use std::time::Duration;

use rustix::process::Signal;
use tests::Client;
use tests::clock::now;
use tests::cluster::{NODES, Trio, others};
use tests::show::show;
use tests::sweep::sample;

use crate::callers::{Callers, GoesOn};

const CLIENTS: usize = 4;
const STOPS: usize = 3;
/// Without a transfer, the followers would wait at least half a second for an election. The transfer takes a few round
/// trips, and the rest allows for a busy host.
const GAP_MAX: Duration = Duration::from_millis(1_500);

/// Sets, reads and deletes distinct keys in sequence, and returns the latency of the slowest call. No call may fail.
fn slowest_call(goes_on: &GoesOn, mut client: Client, name: &str) -> Duration {
    let mut slowest = Duration::ZERO;
    let mut number = 0_u64;
    while goes_on.yet() {
        number += 1;
        let key = format!("{name}-{number}");
        for (command, expected) in [
            (format!("SET {key} me NX PX 60000"), "+OK"),
            (format!("GET {key}"), "\"me\""),
            (format!("DEL {key}"), ":1"),
        ] {
            let asked_at = now();
            assert_eq!(show(&client.call(&command)), expected, "{command}");
            slowest = slowest.max(asked_at.elapsed());
        }
    }
    slowest
}

/// Tests that depend on the length of a leader change.
mod timed {
    use super::*;

    #[test]
    fn a_leader_that_is_stopped_hands_over_and_nobody_sees_more_than_a_short_gap() {
        let mut trio = Trio::form(NODES);
        let mut gaps = Vec::new();
        for round in sample(1, 0..STOPS) {
            let leader = trio.leader();
            let followers = others(leader);
            let callers = Callers::of(&trio, (&followers, CLIENTS), round, slowest_call);
            let stopped = trio.take(leader);
            stopped.signal(Signal::TERM);
            let exit = stopped.wait();
            assert!(exit.stderr.contains("leadership transferred"), "{exit:#?}");
            exit.expect_clean();
            trio.leader_among(&followers);
            followers.into_iter().for_each(|id| trio.wait_for_write(id));
            gaps.extend(callers.stop());
            trio.start(leader);
        }
        let worst = gaps.iter().max().unwrap();
        println!(
            "the slowest call of {} clients took {} ms",
            gaps.len(),
            worst.as_millis()
        );
        assert!(*worst < GAP_MAX, "{gaps:?}");
    }
}
