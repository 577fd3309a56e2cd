//! An expensive command, such as a release to a crowd of waiters, costs no other lease and causes no election.

use std::time::Duration;

use lease_core::wire::Reply;
use tests::Client;
use tests::clock::now;
use tests::cluster::{NODES, Trio, others};

use crate::kills::number;
use crate::links::status;

/// Fits the usual limit of 1,024 open files. `scripts/soak` sets `LEASE_TEST_WAITERS` to nearly `--max-connections`.
const WAITERS: u64 = 900;
const NAMES: usize = 64;

fn granted_token(reply: Reply) -> i64 {
    match &reply {
        Reply::Array(fields) => match fields.as_slice() {
            [Reply::Bulk(word), Reply::Integer(token), ..] if *word == "granted" => *token,
            _ => panic!("not granted: {reply:?}"),
        },
        _ => panic!("not granted: {reply:?}"),
    }
}

/// Tests that depend on the absence of stalls and elections.
mod timed {
    use super::*;

    #[test]
    fn a_release_to_a_crowd_of_waiters_costs_no_other_lease_and_no_election() {
        let trio = Trio::form(NODES);
        let leader = trio.leader();
        let mut writer = trio.client(leader).without_repeats();
        let token = granted_token(writer.call("LEASE.LOCK 1 n0 writer 600000 r"));
        let names = Vec::from_iter((0..NAMES).map(|name| format!("n{name}"))).join(" ");
        let count = number("LEASE_TEST_WAITERS", WAITERS);
        let mut waiters = Vec::<Client>::new();
        for reader in 1..=count {
            let mut client = trio.client(leader);
            client.send(&format!(
                "LEASE.LOCK {NAMES} {names} reader-{reader} 600000 r{reader} SHARED WAIT 600000"
            ));
            waiters.push(client);
            if reader % 100 == 0 || reader == count {
                writer.wait_for_waiters("n0", reader.try_into().unwrap());
            }
        }
        let term = status(&trio, leader, "term");
        let mut holder = trio.client(others(leader)[0]).without_repeats();
        let held = granted_token(holder.call("LEASE.ACQUIRE unrelated holder 2000"));

        let slowest = std::thread::scope(|scope| {
            let granting = scope.spawn(|| {
                assert!(
                    writer
                        .say(&format!("LEASE.RELEASE n0 {token}"))
                        .contains("released")
                );
                for waiter in &mut waiters {
                    assert!(granted_token(waiter.receive()) > token);
                }
            });
            let mut slowest = Duration::ZERO;
            loop {
                let (is_last, sent) = (granting.is_finished(), now());
                let reply = holder.say(&format!("LEASE.RENEW unrelated {held}"));
                assert!(reply.contains("renewed"), "{reply}");
                slowest = slowest.max(sent.elapsed());
                if is_last {
                    return slowest;
                }
            }
        });
        println!("{count} waiters: the slowest renewal took {slowest:?}");
        assert_eq!(NODES.map(|id| status(&trio, id, "term")), [term; 3]);
    }

    #[test]
    fn endless_scripts_cost_no_other_lease_and_no_election() {
        let trio = Trio::form(NODES);
        let leader = trio.leader();
        let term = status(&trio, leader, "term");
        let mut neighbor = trio.client(leader);
        let mut holder = trio.client(others(leader)[0]).without_repeats();
        // The write sends the script through the log, and its arguments enlarge its budget.
        let mut script = vec!["EVAL", "redis.call('set', 'k', 1) while true do end", "0"];
        script.extend(["x"; 2_000]);
        let held = granted_token(holder.call("LEASE.ACQUIRE unrelated holder 2000"));
        for _ in 0..5 {
            neighbor.send_raw(&tests::resp::encoded(&script));
            let reply = holder.say(&format!("LEASE.RENEW unrelated {held}"));
            assert!(reply.contains("renewed"), "{reply}");
            let reply = neighbor.hear();
            assert!(reply.starts_with("-LIMIT"), "{reply}");
        }
        assert_eq!(NODES.map(|id| status(&trio, id, "term")), [term; 3]);
    }
}
