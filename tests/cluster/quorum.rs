//! C16: a node that has lost its quorum reports that promptly, and serves no acquire, renewal or read.

use std::time::{Duration, Instant};

use tests::Client;
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::resp::has_no_outcome;
use tests::resp::{encoded, words};
use tests::sweep::sample;

/// A node replies within 2 s. The rest allows for a busy host.
const ANSWERED_WITHIN: Duration = Duration::from_millis(2_500);

/// The limit on one connection's writes in flight.
const UNDER_WAY_MAX: usize = 256;
/// How long each of them waits for a leader.
const WAITS_FOR: Duration = Duration::from_millis(1_400);

#[test]
fn a_long_pipeline_takes_no_more_of_a_node_at_once_than_its_bound() {
    // The stall limit must outlast both parts, or the second is refused without waiting.
    let trio = Trio::form_by(NODES, |trio, id| {
        trio.spawn_as(id, trio.launch(id).args(["--election-timeout", "5s"]));
    });
    let [alone, _] = others(trio.leader());
    for id in others(alone) {
        trio.pause(id);
    }
    let mut client = trio.client(alone);
    let sets = (0..2 * UNDER_WAY_MAX).flat_map(|number| {
        let set = format!("SET lock-{number} me NX PX 60000");
        encoded(&words(&set))
    });
    let sent = now();
    client.send_raw(&sets.collect::<Vec<u8>>());
    let mut answer = || assert!(has_no_outcome(&client.receive()));
    (0..UNDER_WAY_MAX).for_each(|_| answer());
    answer();
    // The writes beyond the limit did not start until the earlier ones had timed out.
    assert!(sent.elapsed() >= 2 * WAITS_FOR, "{:?}", sent.elapsed());
    for id in others(alone) {
        trio.resume(id);
    }
}

/// Sends the commands concurrently, each on its own connection, and checks that none succeeds.
fn nothing_is_done(trio: &Trio, alone: u64, commands: &[String]) {
    let asked: Vec<(&String, Client, Instant)> = commands
        .iter()
        .map(|command| {
            let mut client = trio.client(alone);
            client.send(command);
            (command, client, now())
        })
        .collect();
    let mut slowest = Duration::ZERO;
    for (command, mut client, sent) in asked {
        let reply = client.receive();
        assert!(has_no_outcome(&reply), "{command}: {reply:?}");
        slowest = slowest.max(sent.elapsed());
    }
    println!(
        "alone, a node has answered everything after {} ms",
        slowest.as_millis()
    );
    assert!(slowest < ANSWERED_WITHIN, "{slowest:?}");
}

fn goes_on(client: &mut Client, new: &str, plain: &str) {
    // With its request id, an acquire yields one grant, whether or not the first attempt was applied.
    let mut granted = || {
        let answer = client.say(&format!("LEASE.ACQUIRE {new} me 600000 REQ r"));
        assert!(answer.starts_with("[\"granted\", "), "{answer}");
        answer.split(", ").nth(1).unwrap().to_owned()
    };
    assert_eq!(granted(), granted());
    // A grant without a request id is undone if its reply was never delivered.
    wait_until("nobody holds what nobody was told of", || {
        (client.say(&format!("SET {plain} another NX PX 600000")) == "+OK").then_some(())
    });
}

/// Tests that depend on the time to report a lost quorum or a hung disk.
mod timed {
    use super::*;

    #[test]
    fn c16_a_node_without_a_quorum_says_so_in_time_and_goes_on_when_the_others_are_back() {
        let trio = Trio::form(NODES);
        assert_eq!(trio.client(1).say("SET held me NX PX 600000"), "+OK");
        let mut token = trio.client(2).say("LEASE.TOKEN held me");
        // Isolate the leader first, and then a follower.
        for follows in sample(1, [false, true]) {
            let leader = trio.leader();
            let [follower, _] = others(leader);
            let alone = if follows { follower } else { leader };
            for id in others(alone) {
                trio.pause(id);
            }
            let number = token.trim_start_matches(':');
            let new = format!("new-{alone}-{follows}");
            let plain = format!("plain-{alone}-{follows}");
            let commands = [
                format!("LEASE.ACQUIRE {new} me 600000 REQ r"),
                format!("SET {plain} me NX PX 600000"),
                format!("LEASE.RENEW held {number} 600000"),
                format!("LEASE.RELEASE held {number}"),
                "LEASE.GET held".to_owned(),
                "LEASE.TOKEN held me".to_owned(),
                "GET held".to_owned(),
                "PTTL held".to_owned(),
                "LEASE.LIST".to_owned(),
                "LEASE.ACQUIRE held other 600000 WAIT 60000".to_owned(),
            ];
            // By the second call, Raft no longer accepts proposals. The leadership still resumes when the others
            // return, because no other node has as long a log.
            nothing_is_done(&trio, alone, &["DEL nothing".to_owned()]);
            nothing_is_done(&trio, alone, &commands);
            for id in others(alone) {
                trio.resume(id);
            }
            trio.leader();
            goes_on(&mut trio.client(alone), &new, &plain);
            // The release had an unknown outcome, so it may have been applied.
            let mut client = trio.client(alone);
            assert_eq!(client.say("SET held me PX 600000"), "+OK");
            token = client.say("LEASE.TOKEN held me");
        }
    }
}
