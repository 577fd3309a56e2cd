//! Pipelines through a follower: batched, in order and linearizable.

use tests::Client;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};
use tests::proxy::Impairment;
use tests::resp::{encoded, words};
use tests::show::show;

fn send(client: &mut Client, commands: &[&str]) {
    let bytes = commands.iter().flat_map(|command| encoded(&words(command)));
    client.send_raw(&bytes.collect::<Vec<u8>>());
}

#[test]
fn reads_that_arrive_together_share_one_read_index() {
    let trio = Trio::form_on_wires();
    let leader = trio.leader();
    let [follower, _] = others(leader);
    let (mut writer, mut reader) = (trio.client(leader), trio.client(follower));
    let _slow = trio.wires().impair(Impairment::Latency(20));
    // A write commits in each round trip, so reads with a ReadIndex each would see many values.
    let (mut seen, last) = std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            send(&mut reader, &["GET key"; 50]);
            (0..50).map(|_| reader.hear()).collect::<Vec<_>>()
        });
        let mut last = 0;
        while last == 0 || !reading.is_finished() {
            last += 1;
            assert_eq!(writer.say(&format!("SET key {last}")), "+OK");
        }
        (reading.join().unwrap(), last)
    });
    seen.dedup();
    assert!(seen.len() <= 3, "{seen:?}");
    // A later batch does not reuse it.
    assert_eq!(reader.say("GET key"), format!("\"{last}\""));
}

#[test]
fn reads_of_a_value_that_a_script_makes_large_succeed() {
    let trio = Trio::form(NODES);
    trio.wait_for_latest_version();
    let mut client = trio.client(others(trio.leader())[0]);
    let value = "v".repeat(500_000);
    assert_eq!(client.say(&format!("SET large {value}")), "+OK");
    for key in ["a", "b", "c"] {
        let copy = format!("EVAL return(redis.call('set',KEYS[1],redis.call('get',KEYS[2]))) 2 {key} large");
        let read = format!("STRLEN {key}");
        let mut pipeline = vec![words(&copy)];
        pipeline.extend(vec![words(&read); 200]);
        let replies: Vec<String> = client.call_pipeline(&pipeline).iter().map(show).collect();
        assert_eq!(replies, [&["+OK"][..], &[":500000"; 200]].concat());
    }
}

/// Tests that depend on an election within the stall limit.
mod timed {
    use super::*;

    #[test]
    fn a_read_that_is_resent_does_not_see_the_writes_behind_it() {
        // An attempt proves nothing if the election outlasts the stall limit. That is likely if it needs a node that has
        // just restarted, so each attempt has a new cluster.
        wait_until("a resent read is answered", || {
            let mut trio =
                Trio::form_on_wires_with(&["--heartbeat-interval", "50ms", "--election-timeout", "300ms"]);
            let leader = trio.leader();
            let [follower, _] = others(leader);
            trio.wait_for_write(follower);
            let (mut client, mut observer) = (trio.client(follower), trio.client(leader).without_repeats());
            observer.call("SET key 0");
            trio.wires().cut(leader, follower);
            send(&mut client, &["SET key 1", "GET key", "SET key 2"]);
            let applied = (0..100).any(|_| observer.say("GET key") == "\"2\"");
            trio.kill(leader);
            let [set, get, _] = [(); 3].map(|()| client.hear());
            assert_ne!(get, "\"2\"");
            (applied && set == "+OK" && get == "\"1\"").then_some(())
        });
    }
}
