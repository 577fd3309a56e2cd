//! Forwarded requests: a leader's death is either invisible to the client, or leaves no effect behind.

use lease_core::wire::Reply;
use tests::Client;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};
use tests::sweep::sample;

use crate::callers::{Callers, GoesOn, attempt};

/// Clients per follower. There are enough that some are awaiting a reply whenever the leader is killed.
const CLIENTS: usize = 8;
const KILLS: usize = 3;
/// Flushes, each directly after a write. There are enough that the follower lags behind some of the writes.
const FLUSHES: usize = 100;

#[test]
fn plain_sets_through_followers_survive_the_leader_and_leave_no_orphan() {
    let mut trio = Trio::form(NODES);
    let mut sets = Vec::new();
    for round in sample(1, 0..KILLS) {
        let leader = trio.leader();
        let followers = others(leader);
        let callers = Callers::of(&trio, (&followers, CLIENTS), round, set_keys);
        let mut watcher = trio.client(leader);
        wait_until("a client has set several keys", || {
            (watcher.say(&format!("KEYS {round}-*-2")) != "[]").then_some(())
        });
        trio.kill(leader);
        followers.into_iter().for_each(|id| trio.wait_for_write(id));
        sets.extend(callers.stop().into_iter().flatten());
        trio.start(leader);
    }
    let counted = |word: &str| sets.iter().filter(|(_, answer)| answer.starts_with(word)).count();
    let (set, unknown, refused) = (counted("+OK"), counted("-UNKNOWN"), counted("-CLUSTERDOWN"));
    println!("{set} sets, {unknown} without an answer, {refused} refused");
    assert!(
        set > 0 && set + unknown + refused == sets.len(),
        "every other answer is wrong: a key is set once"
    );
    let mut client = trio.client(trio.leader());
    for (key, answer) in sets {
        if answer == "+OK" {
            assert_eq!(client.say(&format!("GET {key}")), "\"me\"");
        } else {
            wait_until("nobody holds what nobody was told of", || {
                (client.call(&format!("EXISTS {key}")) == Reply::Integer(0)).then_some(())
            });
        }
    }
}

/// Sets distinct keys in sequence, each with a TTL far longer than the test.
fn set_keys(goes_on: &GoesOn, mut client: Client, name: &str) -> Vec<(String, String)> {
    let mut sets = Vec::new();
    while goes_on.yet() {
        let key = format!("{name}-{}", sets.len());
        let reply = attempt(&mut client, &["SET", &key, "me", "NX", "PX", "600000"]);
        sets.push((key, reply));
    }
    sets
}

#[test]
fn a_flush_through_a_follower_ends_what_was_set_before_it() {
    let spawn = |trio: &mut Trio, id| {
        let launch = trio.launch(id).args(["--allow-flush"]);
        trio.spawn_as(id, launch);
    };
    let trio = Trio::form_by(NODES, spawn);
    let leader = trio.leader();
    let mut setter = trio.client(leader);
    let rounds = others(leader).into_iter().cycle().take(FLUSHES).enumerate();
    for (round, follower) in sample(25, rounds) {
        assert_eq!(setter.say(&format!("SET key-{round} v")), "+OK");
        // This follower may not have applied the SET yet.
        assert_eq!(trio.client(follower).say("FLUSHDB"), "+OK");
        assert_eq!(
            setter.say("DBSIZE"),
            ":0",
            "after flush {round}, by node {follower}"
        );
    }
}
