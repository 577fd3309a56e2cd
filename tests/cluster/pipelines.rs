//! Pipelines through a follower: batched, in order and linearizable.

use tests::Client;
use tests::clock::wait_until;
use tests::proxy::Impairment;
use tests::resp::{encoded, words};

use crate::trio::{Trio, others};

fn send(client: &mut Client, commands: &[&str]) {
    let bytes = commands.iter().flat_map(|command| encoded(&words(command)));
    client.send_raw(&bytes.collect::<Vec<u8>>());
}

#[test]
fn reads_that_arrive_together_share_one_read_index() {
    let trio = Trio::form_on_wires();
    let leader = trio.leader();
    let [follower, _] = others(leader);
    assert_eq!(trio.client(leader).say("SET key 1"), "+OK");
    let mut client = trio.client(follower);
    // With a ReadIndex for each read, the last would begin many seconds after the write below.
    let _slow = trio.wires().impair(Impairment::Latency(20));
    send(&mut client, &["GET key"; 200]);
    assert_eq!(client.hear(), "\"1\"");
    assert_eq!(trio.client(leader).say("SET key 2"), "+OK");
    for _ in 1..200 {
        assert_eq!(client.hear(), "\"1\"");
    }
    // A later batch does not reuse it.
    assert_eq!(client.say("GET key"), "\"2\"");
}

#[test]
fn a_read_that_is_resent_does_not_see_the_writes_behind_it() {
    let mut trio = Trio::form_on_wires_with(&["--heartbeat-interval", "50ms", "--election-timeout", "600ms"]);
    // An attempt proves nothing if the election outlasts the request.
    wait_until("a resent read is answered", || {
        let leader = trio.leader();
        let [follower, _] = others(leader);
        trio.wait_for_write(follower);
        let (mut client, mut observer) = (trio.client(follower), trio.client(leader));
        observer.call("SET key 0");
        trio.wires().cut(leader, follower);
        send(&mut client, &["SET key 1", "GET key", "SET key 2"]);
        let applied = (0..100).any(|_| observer.say("GET key") == "\"2\"");
        trio.kill(leader);
        let [set, get, _] = [(); 3].map(|()| client.hear());
        trio.wires().heal();
        trio.start(leader);
        assert_ne!(get, "\"2\"");
        (applied && set == "+OK" && get == "\"1\"").then_some(())
    });
}
