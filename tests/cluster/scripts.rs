//! Scripts on three nodes: they are replicated, run exactly once, and work through followers while leaders die.

use lease_core::wire::Reply;
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::show::show;
use tests::sweep::sample;
use tests::{Client, http};

use crate::callers::{Callers, GoesOn, attempt};

/// Increments a long-lived counter, which reveals any duplicate execution.
const RAISE: &str = "local seen = redis.call('get', KEYS[1]) if not seen then seen = 0 end \
    redis.call('set', KEYS[1], seen + 1, 'PX', ARGV[1]) return seen + 1";
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";
const UNKNOWN: &str = "ffffffffffffffffffffffffffffffffffffffff";
const NO_SCRIPT: &str = "-NOSCRIPT No matching script. Please use EVAL.";

/// The number of clients per follower. `KILLS` leaders are killed.
const CLIENTS: usize = 6;
const KILLS: usize = 2;
/// The number of read-only script calls.
const LOOKS: usize = 200;

fn load(client: &mut Client, text: &str) -> String {
    match client.call_args(&["SCRIPT", "LOAD", text]) {
        Reply::Bulk(digest) => String::from_utf8(digest.to_vec()).unwrap(),
        other => panic!("{}", show(&other)),
    }
}

/// Returns the total number of entries that the nodes have proposed.
fn entries(trio: &Trio) -> u64 {
    let proposed = |id: &u64| {
        let metrics = http::get(trio.node(*id).admin(), "/metrics").body;
        let line = metrics
            .lines()
            .find_map(|line| line.strip_prefix("lease_entries_proposed_total "));
        line.unwrap_or_else(|| panic!("{metrics}"))
            .parse::<u64>()
            .unwrap()
    };
    NODES.iter().map(proposed).sum()
}

#[test]
fn a_script_that_one_node_was_given_is_known_to_all_and_outlives_the_leader() {
    let mut trio = Trio::form(NODES);
    let leader = trio.leader();
    let [here, there] = others(leader);
    let (mut one, mut other) = (trio.client(here), trio.client(there));
    let release = load(&mut one, RELEASE);
    let extend = load(&mut one, EXTEND);
    assert_eq!(other.say("SET lock me NX PX 600000"), "+OK");
    assert_eq!(
        other.say(&format!("SCRIPT EXISTS {release} {UNKNOWN} {extend}")),
        "[:1, :0, :1]"
    );
    assert_eq!(other.say(&format!("EVALSHA {extend} 1 lock me 700000")), ":1");
    assert_eq!(other.say(&format!("EVALSHA {UNKNOWN} 1 lock me")), NO_SCRIPT);

    trio.kill(leader);
    // A loaded script is replicated, so it need not be reloaded as it would after a Redis failover.
    for client in [&mut one, &mut other] {
        assert_eq!(client.say(&format!("EVALSHA {extend} 1 lock me 600000")), ":1");
        assert_eq!(client.say(&format!("EVALSHA {UNKNOWN} 1 lock me")), NO_SCRIPT);
    }
    assert_eq!(one.say(&format!("EVALSHA {release} 1 lock another")), ":0");
    one.expect_effect(&format!("EVALSHA {release} 1 lock me"), ":1");
    assert_eq!(other.say("EXISTS lock"), ":0");

    // A flush applies to all nodes, and clients that have the source load it again.
    assert_eq!(one.say("SCRIPT FLUSH"), "+OK");
    for client in [&mut one, &mut other] {
        assert_eq!(client.say(&format!("EVALSHA {release} 1 lock me")), NO_SCRIPT);
    }
    assert_eq!(
        other.call_args(&["EVAL", RELEASE, "1", "lock", "me"]),
        Reply::Integer(0)
    );
    trio.start(leader);
    assert_eq!(
        trio.client(leader).say(&format!("EVALSHA {extend} 1 lock me 1")),
        NO_SCRIPT
    );
}

#[test]
fn a_script_through_a_follower_that_changes_nothing_costs_no_entry() {
    let trio = Trio::form(NODES);
    let [here, there] = others(trio.leader());
    let (mut one, mut other) = (trio.client(here), trio.client(there));
    assert_eq!(one.say("SET lock me NX PX 600000"), "+OK");
    let release = load(&mut one, RELEASE);
    let (before, began) = (entries(&trio), now());
    for _ in 0..LOOKS / 2 {
        // Release a lock that was never acquired, as lock libraries do, through the node that did not receive the SET.
        assert_eq!(one.say(&format!("EVALSHA {release} 1 lock another")), ":0");
        assert_eq!(
            other.call_args(&["EVAL_RO", "return redis.call('get', KEYS[1])", "1", "lock"]),
            Reply::bulk("me")
        );
    }
    let more = entries(&trio) - before;
    // Allow for the leader's one tick per second, and for storing the second script once.
    let own = 2 * (began.elapsed().as_secs() + 1);
    assert!(more < LOOKS as u64 / 8 + own, "{more} entries for {LOOKS} looks");
    other.expect_effect(&format!("EVALSHA {release} 1 lock me"), ":1");
    assert_eq!(
        one.say("EXISTS lock"),
        ":0",
        "a look through any node sees what was done through another"
    );
}

/// Increments a client's own key until stopped, and returns the key and the replies in order.
fn raise(goes_on: &GoesOn, mut client: Client, key: &str) -> (String, Vec<String>) {
    let mut answers = Vec::new();
    while goes_on.yet() {
        answers.push(attempt(&mut client, &["EVAL", RAISE, "1", key, "600000"]));
    }
    (key.to_owned(), answers)
}

/// Asserts that each successful call added one, each call with an unknown outcome at most one, and no other call any.
#[track_caller]
fn expect_each_once(answers: &[String], key: &str) -> (u64, u64) {
    let (mut last, mut unknown, mut unknown_in_all) = (0, 0, 0);
    for answer in answers {
        if answer.starts_with("-UNKNOWN ") {
            unknown += 1;
            unknown_in_all += 1;
        } else if !answer.starts_with("-CLUSTERDOWN ") {
            let number = answer
                .strip_prefix(':')
                .and_then(|number| number.parse::<u64>().ok());
            let number = number.unwrap_or_else(|| panic!("{key}: {answer}"));
            assert!(
                (last + 1..=last + 1 + unknown).contains(&number),
                "{key}: {number} after {last}, with {unknown} unknown in between"
            );
            (last, unknown) = (number, 0);
        }
    }
    (last, unknown_in_all)
}

#[test]
fn scripts_through_followers_are_done_once_while_leaders_are_killed() {
    let mut trio = Trio::form(NODES);
    let (mut raised, mut unknown) = (0, 0);
    for round in sample(1, 0..KILLS) {
        let leader = trio.leader();
        let followers = others(leader);
        let callers = Callers::of(&trio, (&followers, CLIENTS), round, raise);
        let mut watcher = trio.client(leader);
        wait_until("a client has raised its key several times", || {
            let raised = watcher.say(&format!("GET {round}-{}-0", followers[0]));
            raised
                .trim_matches('"')
                .parse::<u64>()
                .ok()
                .filter(|raised| *raised > 2)
        });
        trio.kill(leader);
        for id in followers {
            let key = format!("after-{round}-{id}");
            let said = trio.client(id).call_args(&["EVAL", RAISE, "1", &key, "600000"]);
            assert!(matches!(said, Reply::Integer(_)), "{said:?}");
        }
        for (key, answers) in callers.stop() {
            let (last, of_client) = expect_each_once(&answers, &key);
            let stands = trio.client(followers[0]).say(&format!("GET {key}"));
            let stands = stands.trim_matches('"').parse::<u64>().unwrap_or_default();
            assert!(
                stands >= last && stands <= last + of_client,
                "{key}: {stands}, answered {last}"
            );
            raised += last;
            unknown += of_client;
        }
        trio.start(leader);
    }
    println!("raised {raised} times, {unknown} without an answer");
    assert!(raised > 0);
}
