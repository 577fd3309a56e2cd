//! Counters and collections on three nodes.

use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};

use crate::recovery::{OFTEN, index};

/// Changes a key of each type.
fn update(trio: &Trio, id: u64, round: u64) {
    let mut client = trio.client(id);
    for command in [
        "INCRBY counter $",
        "INCR redisson_lock_token:{hash}",
        "HINCRBY hash holder-$ 1",
        "HINCRBY hash holder-1 1",
        "SADD set $",
        "LPUSH list $",
        "ZADD sorted -$.5 $",
    ] {
        let reply = client.say(&command.replace('$', &round.to_string()));
        assert!(reply.starts_with(':'), "{command}: {reply}");
    }
}

fn contents(trio: &Trio, id: u64) -> [String; 9] {
    let mut client = trio.client(id);
    let reads = [
        "GET counter",
        "GET redisson_lock_token:{hash}",
        "HKEYS hash",
        "HGET hash holder-1",
        "LEASE.TOKEN hash holder-1",
        "LEASE.TOKEN hash holder-2",
        "SMEMBERS set",
        "LRANGE list 0 -1",
        "ZRANGE sorted 0 -1 WITHSCORES",
    ];
    reads.map(|command| {
        let reply = client.say(command);
        assert!(
            !reply.starts_with(['-', 'n']) && reply != "[]",
            "{command}: {reply}"
        );
        reply
    })
}

#[test]
fn collections_and_their_tokens_survive_a_snapshot_a_failover_and_a_restart() {
    let spawn = |trio: &mut Trio, id| trio.spawn_as(id, trio.launch(id).args(OFTEN));
    let mut trio = Trio::form_by(NODES, spawn);
    trio.wait_for_latest_version();
    let leader = trio.leader();
    let [behind, other] = others(leader);
    update(&trio, other, 1);
    let known = index(&trio, leader, "last_index").unwrap();
    trio.kill(behind);
    let mut round = 1;
    wait_until("the log no longer has what the stopped node needs", || {
        round += 1;
        update(&trio, other, round);
        index(&trio, leader, "purged_index").filter(|purged| *purged > known + 20)
    });
    let expected = contents(&trio, leader);

    spawn(&mut trio, behind);
    trio.wait_until_ready(behind);
    assert_eq!(contents(&trio, behind), expected, "from a snapshot");
    trio.kill(leader);
    for id in [behind, other] {
        assert_eq!(contents(&trio, id), expected, "after the failover");
    }

    update(&trio, behind, round + 1);
    let expected = contents(&trio, other);
    for id in [behind, other] {
        trio.kill(id);
    }
    for id in NODES {
        spawn(&mut trio, id);
    }
    for id in NODES {
        trio.wait_until_ready(id);
        assert_eq!(contents(&trio, id), expected, "after the restart");
    }
}

/// A push or a pop whose outcome is unknown cannot be repeated.
mod timed {
    use tests::Client;

    use super::*;

    /// Returns a client that is blocked on the list `queue`.
    fn waiter(trio: &Trio, id: u64) -> Client {
        let mut client = trio.client(id);
        client.send("BLPOP other queue 0");
        // A later call that waits for its whole timeout gives the first one time to block.
        assert_eq!(trio.client(id).say("BLPOP unused 0.05"), "nil");
        client
    }

    #[test]
    fn blpop_is_woken_through_another_node_and_under_a_new_leader() {
        let mut trio = Trio::form(NODES);
        trio.wait_for_latest_version();
        let leader = trio.leader();
        let [here, there] = others(leader);
        let mut waiters = NODES.map(|id| waiter(&trio, id));
        assert_eq!(trio.client(there).say("RPUSH queue 1 2 3 4"), ":4");
        let mut popped = waiters.each_mut().map(Client::hear);
        popped.sort();
        assert_eq!(
            popped,
            [1, 2, 3].map(|element| format!(r#"["queue", "{element}"]"#))
        );
        assert_eq!(trio.client(here).say("LPOP queue 9"), r#"["4"]"#);

        let mut survivor = waiter(&trio, here);
        trio.kill(leader);
        trio.wait_for_write(there);
        assert_eq!(trio.client(there).say("RPUSH queue 5"), ":1");
        assert_eq!(survivor.hear(), r#"["queue", "5"]"#);
    }
}
