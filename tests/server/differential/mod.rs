//! Sends the same commands to this server and to Redis, and compares the replies byte for byte.
//!
//! Redis is the `redis-server` in `PATH`, version 7.0 or 8. If it is not installed, the test reports a skip, or fails
//! under `CI=true`.
//!
//! Features that Redis 7.0 lacks are omitted (see [`conditions`]). So are two intended differences between `WATCH` and
//! `EXEC`: a write that changes neither value nor TTL, and a key that is created and then deleted. Redis treats such a
//! key as modified, and this server as unchanged. Reported TTLs may differ slightly.
//!
//! For a longer run, use `LEASE_TEST_SEQUENCES=100000 cargo test --release -p tests --test server generated_sequences`.

mod author;
mod collections;
mod conditions;

use lease_core::wire::Protocol;
use tests::clock::{repeat_while, wait_until};
use tests::random::Random;
use tests::redis_server::{Redis, as_in_redis_8};
use tests::resp::encoded;
use tests::sweep::sample;
use tests::{Client, Launch};

use self::author::Author;

/// Sequences of commands, each from its own seed.
const SEQUENCES: u64 = 200;
/// The allowed difference between two reported TTLs, since the servers are queried in turn.
const TOLERANCE_MS: i64 = 20_000;
/// Any number above this is a time, because no count or length in these tests is as large.
const LEAST_TIME: i64 = 500;
/// The maximum number of differences to report.
const DISAGREEMENTS_SHOWN: usize = 4;

/// Returns the numbers of the sequences to run.
fn sequences() -> Vec<u64> {
    match std::env::var("LEASE_TEST_SEQUENCES") {
        Ok(count) => (0..count.parse().unwrap()).collect(),
        Err(_) => sample(40, 0..SEQUENCES),
    }
}

/// Whether two replies are equal, apart from small differences in times and the order of a listing.
fn agree(command: &[String], ours: &[u8], theirs: &[u8]) -> bool {
    if ours == theirs {
        return true;
    }
    let lines = |bytes: &[u8]| -> Vec<String> {
        String::from_utf8_lossy(bytes)
            .split("\r\n")
            .map(str::to_owned)
            .collect()
    };
    let (mut ours, mut theirs) = (lines(ours), lines(theirs));
    if ["KEYS", "SCAN"]
        .iter()
        .any(|name| command[0].eq_ignore_ascii_case(name))
    {
        ours.sort();
        theirs.sort();
    }
    ours.len() == theirs.len()
        && ours
            .iter()
            .zip(&theirs)
            .all(|(ours, theirs)| ours == as_in_redis_8(theirs) || are_near(ours, theirs))
}

/// Whether two replies are times within the tolerance of each other.
fn are_near(ours: &str, theirs: &str) -> bool {
    let time = |line: &str| {
        let number = line.strip_prefix(':')?.parse::<i64>().ok()?;
        (number > LEAST_TIME).then_some(number)
    };
    match (time(ours), time(theirs)) {
        (Some(ours), Some(theirs)) => ours.abs_diff(theirs) < TOLERANCE_MS.unsigned_abs(),
        _ => false,
    }
}

/// Calls `begin`, and returns a server's replies to a sequence. Begins again if a stall of the host leaves a command
/// without an outcome.
fn answers(
    client: &mut Client,
    begin: fn(&mut Client, Protocol),
    commands: &[Vec<String>],
    way: (Protocol, Pipelined),
) -> Vec<Vec<u8>> {
    let has_no_outcome =
        |reply: &Vec<u8>| reply.starts_with(b"-UNKNOWN ") || reply.starts_with(b"-CLUSTERDOWN ");
    let attempt = || {
        begin(client, way.0);
        let unknown_before = client.unknown_attempts();
        let replies = send_sequence(client, commands, way);
        let has_stalled = client.unknown_attempts() > unknown_before || replies.iter().any(has_no_outcome);
        (replies, has_stalled)
    };
    repeat_while(|(_, has_stalled)| *has_stalled, attempt).0
}

/// Sends a sequence one command at a time or pipelined, and returns the replies.
fn send_sequence(
    client: &mut Client,
    commands: &[Vec<String>],
    (protocol, pipelined): (Protocol, Pipelined),
) -> Vec<Vec<u8>> {
    match pipelined {
        Pipelined::No => commands.iter().map(|command| client.call_raw(command)).collect(),
        Pipelined::Yes => {
            let bytes: Vec<u8> = commands
                .iter()
                .flat_map(|command| encoded(command).to_vec())
                .collect();
            client.send_raw(&bytes);
            let answer = |_| {
                let mut bytes = bytes::BytesMut::new();
                client.receive().encode(protocol, &mut bytes);
                bytes.to_vec()
            };
            commands.iter().map(answer).collect()
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pipelined {
    No,
    Yes,
}

#[test]
#[ignore = "needs Redis"]
fn generated_sequences_are_answered_as_redis_answers_them() {
    let Some(redis) = Redis::start() else { return };
    let node = Launch::in_memory().start();
    let base = Random::seed(1);
    let (mut ours, mut theirs) = (node.client(), Client::connect(redis.address));
    let mut disagreements = Vec::new();
    for sequence in sequences() {
        let seed = base.wrapping_mul(1_000_000) + sequence;
        let mut random = Random::new(seed);
        let protocol = if random.percent(50) {
            Protocol::Resp2
        } else {
            Protocol::Resp3
        };
        let pipelined = if random.percent(50) {
            Pipelined::Yes
        } else {
            Pipelined::No
        };
        let way = (protocol, pipelined);
        let commands = Author::sequence(&mut random);
        let our_answers = answers(&mut ours, begin_anew, &commands, way);
        let their_answers = answers(&mut theirs, begin_anew, &commands, way);
        let compared = commands.iter().zip(our_answers.iter().zip(&their_answers));
        let differs = compared
            .enumerate()
            .find(|(_, (command, (ours, theirs)))| !agree(command, ours, theirs));
        if let Some((at, (_, (ours, theirs)))) = differs {
            let before: Vec<String> = commands[..=at].iter().map(|command| command.join(" ")).collect();
            disagreements.push(format!(
                "LEASE_TEST_SEED={base}, sequence {sequence}, {way:?}\n  {}\n  ours   {}\n  \
                 redis  {}",
                before[before.len().saturating_sub(12)..].join("\n  "),
                ours.escape_ascii(),
                theirs.escape_ascii()
            ));
        }
        assert!(
            disagreements.len() < DISAGREEMENTS_SHOWN,
            "{}",
            disagreements.join("\n\n")
        );
    }
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n\n"));
    node.stop();
}

/// Resets the connection, and empties the databases.
fn begin_anew(client: &mut Client, protocol: Protocol) {
    client.call("RESET");
    client.call(&format!("HELLO {}", protocol.number()));
    for database in ["0", "1", "15"] {
        client.call(&format!("SELECT {database}"));
        client.call_args(&["DEL", "a", "b", "c", ""]);
    }
    client.call("SELECT 0");
}

/// Keys expire in the same way on both servers.
#[test]
#[ignore = "needs Redis"]
fn keys_whose_time_runs_out_are_gone_as_with_redis() {
    let Some(redis) = Redis::start() else { return };
    let node = Launch::in_memory().start();
    let (mut ours, mut theirs) = (node.client(), Client::connect(redis.address));
    for end in [
        "PEXPIRE k 2",
        "SET k v PX 2",
        "SET k v XX PX 3",
        "PSETEX k 2 v",
        "SET k v KEEPTTL",
    ] {
        for client in [&mut ours, &mut theirs] {
            // Use a transaction, because on a busy host the key could expire between two requests.
            for command in ["MULTI", "SET k v PX 5", end, "EXEC"] {
                client.call(command);
            }
            wait_until("the key is gone", || {
                (client.say("EXISTS k") == ":0").then_some(())
            });
            let after = [
                "GET k",
                "TTL k",
                "PTTL k",
                "PEXPIRETIME k",
                "TYPE k",
                "PERSIST k",
                "EXPIRE k 9",
                "SET k v XX",
                "DBSIZE",
            ];
            let said: Vec<String> = after.iter().map(|command| client.say(command)).collect();
            assert_eq!(
                said,
                ["nil", ":-2", ":-2", ":-2", "+none", ":0", ":0", "nil", ":0"],
                "{end}"
            );
            assert_eq!(client.say("SET k w NX GET"), "nil");
            client.call("DEL k");
        }
    }
}

#[test]
fn the_comparison_sees_a_difference() {
    let command = |text: &str| vec![text.to_owned()];
    assert!(agree(&command("GET"), b"$-1\r\n", b"$-1\r\n"));
    assert!(!agree(&command("GET"), b"$-1\r\n", b"_\r\n"));
    assert!(agree(&command("pttl"), b":59000\r\n", b":60000\r\n"));
    assert!(!agree(&command("pttl"), b":10000\r\n", b":60000\r\n"));
    assert!(!agree(&command("PTTL"), b":-1\r\n", b":-2\r\n"));
    assert!(!agree(&command("PEXPIRE"), b":0\r\n", b":1\r\n"));
    assert!(agree(
        &command("EXEC"),
        b"*2\r\n:59000\r\n:1\r\n",
        b"*2\r\n:60000\r\n:1\r\n"
    ));
    assert!(!agree(
        &command("EXEC"),
        b"*2\r\n:59000\r\n:1\r\n",
        b"*2\r\n:60000\r\n:0\r\n"
    ));
    assert!(agree(
        &command("KEYS"),
        b"*2\r\n$1\r\na\r\n$1\r\nb\r\n",
        b"*2\r\n$1\r\nb\r\n$1\r\na\r\n"
    ));
}
