//! Pub/sub on three nodes: a message published on one node is delivered on all.

use lease_core::wire::Reply;
use tests::Client;
use tests::cluster::{NODES, Trio, others};

/// Returns a client that is subscribed to `channels`.
fn listener(trio: &Trio, id: u64, channels: &str) -> Client {
    let mut client = trio.client(id);
    client.call("HELLO 3");
    client.send(&format!("SUBSCRIBE {channels}"));
    for _ in channels.split(' ') {
        assert!(client.hear().starts_with("(\"subscribe\""));
    }
    client
}

/// Returns the payloads of the messages before the next one that starts with `last`, and that one.
fn heard_until(client: &mut Client, last: &str) -> Vec<String> {
    let mut heard: Vec<String> = Vec::new();
    while !heard.last().is_some_and(|text| text.starts_with(last)) {
        heard.push(match client.receive() {
            Reply::Push(parts) => match parts.as_slice() {
                [_, _, Reply::Bulk(text)] => String::from_utf8_lossy(text).into_owned(),
                other => panic!("no message: {other:?}"),
            },
            other => panic!("no message: {other:?}"),
        });
    }
    heard
}

#[test]
fn a_message_and_a_grant_are_heard_once_on_every_node_and_in_one_order_across_a_change_of_leaders() {
    let mut trio = Trio::form(NODES);
    let leader = trio.leader();
    let [here, there] = others(leader);
    let mut listeners = [leader, here, there].map(|id| listener(&trio, id, "news lease:lock"));
    let mut speaker = trio.client(here);
    for number in 0..20 {
        // The reply counts only this node's subscribers.
        assert_eq!(speaker.say(&format!("PUBLISH news {number}")), ":1");
    }
    assert!(
        speaker
            .say("LEASE.ACQUIRE lock me 600000 REQ r")
            .contains("granted")
    );
    let Reply::Integer(token) = speaker.call("LEASE.TOKEN lock me") else {
        panic!("it is held")
    };
    let mut expected: Vec<String> = (0..20).map(|number| number.to_string()).collect();
    expected.push(format!("granted {token} 0"));
    let [mut heard, at_followers @ ..] = listeners
        .each_mut()
        .map(|listener| heard_until(listener, "granted"));
    assert_eq!(at_followers, [heard.clone(), heard.clone()]);
    // A publish with an unknown outcome is repeated, so its message may arrive twice.
    assert!(
        heard.len() <= expected.len() + speaker.unknown_attempts(),
        "{heard:?}"
    );
    heard.dedup();
    assert_eq!(heard, expected);

    let [_, mut at_here, mut at_there] = listeners;
    trio.kill(leader);
    assert_eq!(trio.client(there).say("PUBLISH news after"), ":1");
    assert_eq!(heard_until(&mut at_here, "after"), ["after"]);
    assert_eq!(heard_until(&mut at_there, "after"), ["after"]);
}

#[test]
fn no_node_passes_its_own_subscribers_off_as_all_of_them() {
    let trio = Trio::form(NODES);
    for id in NODES {
        let reply = trio.client(id).say("PUBSUB NUMSUB lock");
        assert!(
            reply.starts_with("-ERR PUBSUB NUMSUB is not supported on a cluster"),
            "{reply}"
        );
    }
}
