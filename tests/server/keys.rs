//! Redis's keys: the README's story, and what a SET does to a lease.

use lease_core::wire::Reply;
use tests::clock::wait_until;
use tests::resp::{encoded, words};
use tests::{Client, Launch};

use crate::admin::metrics;

#[track_caller]
fn token(client: &mut Client, name: &str, owner: &str) -> i64 {
    match client.call(&format!("LEASE.TOKEN {name} {owner}")) {
        Reply::Integer(token) => token,
        other => panic!("{other:?}"),
    }
}

#[test]
fn any_redis_client_takes_a_lock_and_asks_for_its_token() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path()).start();
    let mut client = node.client();
    assert_eq!(client.say("SET lock:reward:player-42 worker-a NX PX 5000"), "+OK");
    assert_eq!(client.say("SET lock:reward:player-42 worker-b NX PX 5000"), "nil");
    assert_eq!(
        client.say("SET lock:reward:player-42 worker-a NX PX 5000"),
        "nil",
        "by the same value, too"
    );
    let token = token(&mut client, "lock:reward:player-42", "worker-a");
    assert!(token > 0);
    assert_eq!(client.say("LEASE.TOKEN lock:reward:player-42 worker-b"), "nil");
    let Reply::Array(held) = client.call("LEASE.ACQUIRE lock:reward:player-42 worker-b 5000") else {
        panic!("held is an array");
    };
    assert_eq!(held[0], Reply::bulk("held"));
    assert_eq!(held[1], Reply::Integer(token));
    assert!(matches!(held[2], Reply::Integer(1..=5_000)), "{held:?}");
    assert_eq!(held[3], Reply::bulk("worker-a"));
    assert!(matches!(held[4], Reply::Integer(0..=5_000)), "{held:?}");
    assert_eq!(held[5], Reply::Integer(0));
    assert_eq!(held.len(), 6);
    assert_eq!(
        client.say(&format!("LEASE.RELEASE lock:reward:player-42 {token}")),
        "[\"released\"]"
    );
    assert_eq!(client.say("SET lock:reward:player-42 worker-b NX PX 5000"), "+OK");
    node.stop();
}

#[test]
fn a_set_that_proves_ownership_is_a_renewal_and_any_other_supersedes() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SET a me NX PX 60000"), "+OK");
    let first = token(&mut client, "a", "me");
    for renewal in [
        "SET a me XX PX 90000",
        "SET a me IFEQ me PX 90000",
        "SET a me XX KEEPTTL",
    ] {
        assert_eq!(client.say(renewal), "+OK", "{renewal}");
        assert_eq!(token(&mut client, "a", "me"), first, "{renewal}");
    }
    let Reply::Integer(left) = client.call("PTTL a") else {
        panic!()
    };
    assert!((60_001..=90_000).contains(&left), "{left}");
    for refused in ["SET a you NX", "SET a you IFEQ you", "SET a you IFNE me"] {
        assert_eq!(client.say(refused), "nil", "{refused}");
        assert_eq!(token(&mut client, "a", "me"), first, "{refused}");
    }
    let mut last = first;
    for taken in [
        "SET a me",
        "SET a me PX 60000",
        "SET a you XX",
        "SET a me IFEQ you",
        "SET a me IFNE you",
    ] {
        assert_eq!(client.say(taken), "+OK", "{taken}");
        let owner = if taken.contains("a you") { "you" } else { "me" };
        let next = token(&mut client, "a", owner);
        assert!(next > last, "{taken}: {next} after {last}");
        last = next;
    }
    assert_eq!(
        client.say(&format!("LEASE.RENEW a {first} 1000")),
        "[\"lost\", \"superseded\"]"
    );
    assert_eq!(client.say("SET none me IFEQ me"), "nil");
    assert_eq!(client.say("EXISTS none"), ":0");
    assert_eq!(
        client.say("SET none me IFNE me"),
        "+OK",
        "a missing key has another value"
    );
    for mixed in ["SET a b NX IFEQ c", "SET a b IFEQ c IFNE d", "SET a b IFEQ"] {
        assert_eq!(client.say(mixed), "-ERR syntax error", "{mixed}");
    }
}

#[test]
fn del_and_expiry_free_a_lock_and_tell_its_holder() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SET a me NX PX 60000"), "+OK");
    let token_ = token(&mut client, "a", "me");
    assert_eq!(client.say("DEL a"), ":1");
    assert_eq!(
        client.say(&format!("LEASE.RENEW a {token_}")),
        "[\"lost\", \"overridden\"]"
    );
    let granted = client.say("LEASE.ACQUIRE a you 60000");
    assert!(granted.starts_with("[\"granted\", :"), "{granted}");
    assert_eq!(client.say("PEXPIRE a 1"), ":1");
    let freed = client.say("LEASE.ACQUIRE a third 60000 WAIT 60000");
    assert!(freed.starts_with("[\"granted\", :"), "{freed}");
    assert_eq!(client.say("GET a"), "\"third\"");
}

#[test]
fn a_lock_by_setnx_and_pexpire_runs_out_as_expired() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SETNX a me"), ":1");
    let token = token(&mut client, "a", "me");
    assert_eq!(client.say("PEXPIRE a 5"), ":1");
    wait_until("it runs out", || (client.say("EXISTS a") == ":0").then_some(()));
    assert_eq!(
        client.say(&format!("LEASE.RENEW a {token}")),
        "[\"lost\", \"expired\"]"
    );
}

#[test]
fn every_key_that_set_takes_shows_its_token() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let long = "n".repeat(5_000);
    for (key, value) in [("", "v"), ("k", ""), ("", ""), (&long, "v"), ("k", &long)] {
        assert_eq!(client.call_args(&["SET", key, value, "NX"]), Reply::OK);
        let token = client.call_args(&["LEASE.TOKEN", key, value]);
        assert!(matches!(token, Reply::Integer(1..)), "{token:?}");
        let Reply::Array(lease) = client.call_args(&["LEASE.GET", key]) else {
            panic!("it is held")
        };
        assert_eq!(lease[1], token);
        assert_eq!(client.call_args(&["DEL", key]), Reply::Integer(1));
    }
}

/// The tests of lock libraries do this, to run their scripts against a key that is not a string.
#[test]
fn a_set_fails_what_is_for_strings_within_a_script_too() {
    let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SADD lock a b"), ":2");
    assert_eq!(client.say("GET lock"), wrong);
    let get = "return redis.call('get', KEYS[1])";
    let said = tests::show::show(&client.call_args(&["EVAL", get, "1", "lock"]));
    assert!(said.starts_with(wrong), "{said}");
    let add = "return {redis.call('sadd', KEYS[1], 'b', 'c'), redis.call('type', KEYS[1])}";
    let said = tests::show::show(&client.call_args(&["EVAL", add, "1", "lock"]));
    assert_eq!(said, "[:1, +set]");
    assert!(matches!(client.call("LEASE.GET lock"), Reply::Array(_)));
    assert_eq!(client.say("SET lock me NX"), "nil");
    assert_eq!(client.say("SET lock me"), "+OK");
    assert_eq!(client.say("SADD lock a"), wrong);
}

#[test]
fn values_and_keys_are_bytes() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let odd: Vec<u8> = (0..=255).collect();
    assert_eq!(
        client.call_args(&[b"SET".as_slice(), &odd, &odd, b"NX"]),
        Reply::OK
    );
    assert_eq!(client.call_args(&[b"GET".as_slice(), &odd]), Reply::bulk(&odd));
    assert_eq!(
        client.call_args(&[b"LEASE.TOKEN".as_slice(), &odd, b"x"]),
        Reply::Nil
    );
    let token = client.call_args(&[b"LEASE.TOKEN".as_slice(), &odd, &odd]);
    assert!(matches!(token, Reply::Integer(_)));
    // Redis accepts empty keys and values.
    assert_eq!(client.call_args(&["SET", "", "", "NX"]), Reply::OK);
    assert_eq!(client.call_args(&["GET", ""]), Reply::bulk(""));
    assert_eq!(client.call_args(&["DEL", ""]), Reply::Integer(1));
}

#[test]
fn a_value_beyond_the_bound_is_refused_and_the_connection_goes_on() {
    let node = Launch::in_memory().args(["--max-value", "100"]).start();
    let mut client = node.client();
    let (fits, long) = (vec![b'v'; 100], vec![b'v'; 101]);
    assert_eq!(client.call_args(&[b"SET".as_slice(), b"a", &fits]), Reply::OK);
    let refused = client.call_args(&[b"SET".as_slice(), b"a", &long]);
    let refused = tests::show::show(&refused);
    assert!(
        refused.starts_with("-LIMIT ") && refused.contains("--max-value"),
        "{refused}"
    );
    for command in [&b"GET"[..], b"DEL", b"PTTL", b"EXISTS"] {
        let refused = tests::show::show(&client.call_args(&[command, &long]));
        assert!(refused.starts_with("-LIMIT "), "{refused}");
    }
    assert_eq!(client.call("GET a"), Reply::bulk(&fits));
    let refusals = tests::http::metric(node.admin(), "lease_requests_over_limit_total");
    assert_eq!(refusals, Some(5.0));
    // Far above the limit, the declared length alone closes the connection, before anything is buffered.
    client.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$536870912\r\n");
    assert_eq!(client.hear(), "-ERR Protocol error: invalid bulk length");
    client.expect_end();
}

/// Sends `SET a` with a value of `mib` MiB in full before reading, as most clients do.
fn send_large_set(client: &mut Client, mib: usize) {
    let chunk = vec![b'v'; 1 << 20];
    client.send_raw(format!("*4\r\n$3\r\nSET\r\n$1\r\na\r\n${}\r\n", mib << 20).as_bytes());
    (0..mib).for_each(|_| client.send_raw(&chunk));
    client.send_raw(b"\r\n$2\r\nNX\r\n");
}

#[test]
fn an_oversized_request_gets_a_readable_error_and_takes_no_memory() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let before = node.resident_bytes();
    assert_eq!(client.say("MULTI"), "+OK");
    send_large_set(&mut client, 128);
    assert_eq!(
        client.hear(),
        "-LIMIT an argument is 134217728 bytes, but --max-value is 1048576"
    );
    assert!(client.say("EXEC").starts_with("-EXECABORT"));
    let mut many = vec![vec![b'v'; 1 << 20]; 13];
    many[0] = b"MSET".to_vec();
    let refused = tests::show::show(&client.call_args(&many));
    assert!(
        refused.starts_with("-LIMIT the request is too large"),
        "{refused}"
    );
    assert_eq!(client.say("DBSIZE"), ":0");
    assert!(node.resident_bytes() < before + (64 << 20));
}

#[test]
fn times_without_end_and_beyond_reason_are_kept() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SET a b NX"), "+OK");
    assert_eq!(
        (client.say("TTL a"), client.say("PTTL a")),
        (":-1".to_owned(), ":-1".to_owned())
    );
    assert!(client.say("LEASE.GET a").contains(", :-1, "));
    assert_eq!(client.say("SET c d PX 2702159776422297"), "+OK");
    let Reply::Integer(left) = client.call("PTTL c") else {
        panic!()
    };
    assert!(
        (2_702_159_776_422_297 - 10_000..=2_702_159_776_422_297).contains(&left),
        "{left}"
    );
}

/// Lock libraries poll for held locks, and release locks that they never acquired.
#[test]
fn a_command_that_changes_nothing_costs_no_entry() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    client.call("MSET held me kept me");
    client.call("PEXPIRE held 600000");
    let losers = [
        ("SET held other NX PX 60000", "nil"),
        ("SETNX held other", ":0"),
        ("MSETNX free other held other", ":0"),
        ("SET free other XX", "nil"),
        ("SET held other IFEQ other", "nil"),
        (
            "SET held other IFDEQ abc",
            "-ERR must be exactly 16 hexadecimal characters",
        ),
        ("DEL free", ":0"),
        ("DELEX held IFEQ other", ":0"),
        ("DELIFEQ held other", ":0"),
        ("GETDEL free", "nil"),
        ("PEXPIRE free 5000", ":0"),
        ("PEXPIRE held 5000 GT", ":0"),
        ("EXPIRE free 0", ":0"),
        ("PERSIST kept", ":0"),
    ];
    let entries = || metrics(&node)["lease_entries_proposed_total"];
    let before = entries();
    for _ in 0..10 {
        for (command, answer) in losers {
            assert_eq!(client.say(command), answer, "{command}");
        }
        for command in ["MULTI", "SET held other NX", "DEL free"] {
            client.call(command);
        }
        assert_eq!(client.say("EXEC"), "[nil, :0]");
    }
    // Allow for the leader's one tick per second.
    let more = entries() - before;
    assert!(more < 50.0, "{more} entries for 150 requests that change nothing");
}

#[test]
fn a_losing_command_in_a_pipeline_has_seen_the_commands_before_it() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    client.call("SET lock me");
    let story = [
        ("SET lock other NX", "nil"),
        ("DEL lock", ":1"),
        ("SET lock other NX", "+OK"),
        ("SET lock third NX", "nil"),
        ("DEL free", ":0"),
        ("DEL lock", ":1"),
        ("DEL lock", ":0"),
        ("GET lock", "nil"),
        ("SET lock third NX", "+OK"),
        ("DELIFEQ lock other", ":0"),
        ("DELIFEQ lock third", ":1"),
        ("SET lock me", "+OK"),
    ];
    for _ in 0..50 {
        let asked: Vec<u8> = story
            .iter()
            .flat_map(|(command, _)| encoded(&words(command)).to_vec())
            .collect();
        client.send_raw(&asked);
        for (command, answer) in story {
            assert_eq!(client.hear(), answer, "{command}");
        }
    }
}

/// After a protocol error, the server discards input only until the client is silent for a second.
mod timed {
    use std::time::Duration;

    use tests::clock::wait_within;

    use super::*;

    #[test]
    fn a_request_too_large_to_skip_gets_a_readable_error_and_takes_no_memory() {
        let node = Launch::in_memory().start();
        let mut client = node.client();
        let before = node.resident_bytes();
        send_large_set(&mut client, 512);
        assert!(node.resident_bytes() < before + (64 << 20));
        assert_eq!(client.hear(), "-ERR Protocol error: invalid bulk length");
        client.expect_end();
    }

    /// Redis's "Protocol desync regression test" gives up after 30 s.
    #[test]
    fn a_client_that_keeps_sending_after_a_protocol_error_is_disconnected_with_that_error() {
        let node = Launch::in_memory().start();
        let mut client = node.client();
        client.send_raw(b"*x\r\n");
        wait_within(Duration::from_secs(20), "the node disconnects", || {
            client.try_send_raw(b"payload").err()
        });
        assert!(client.hear().starts_with("-ERR Protocol error"));
    }
}
