//! Pipelined requests are answered in order, and each sees the effects of the earlier ones.

use lease_core::wire::Reply;
use tests::clock::repeat_while;
use tests::resp::{encoded, has_no_outcome, words};
use tests::show::show;
use tests::sweep::is_whole;
use tests::{Client, Launch, Node};

fn pipeline(commands: impl IntoIterator<Item = String>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for command in commands {
        bytes.extend_from_slice(&encoded(&words(&command)));
    }
    bytes
}

/// Sends commands together, and again if the host stalls meanwhile.
fn call_together(client: &mut Client, commands: impl IntoIterator<Item = String>) -> Vec<Reply> {
    let commands = Vec::from_iter(commands);
    client.call_pipeline(&Vec::from_iter(commands.iter().map(|command| words(command))))
}

fn entries(node: &Node) -> u64 {
    let metrics = tests::http::get(node.admin(), "/metrics").body;
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix("lease_entries_proposed_total "));
    count.unwrap().parse().unwrap()
}

#[test]
fn reads_and_no_op_writes_alone_take_no_entry() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SET a 1"), "+OK");
    let round = ["GET a", "SET a 2 NX", "DEL b"];
    client.send_raw(&pipeline(round.repeat(100).into_iter().map(str::to_owned)));
    for _ in 0..100 {
        assert_eq!(round.map(|_| client.hear()), ["\"1\"", "nil", ":0"]);
    }
    let metrics = tests::http::get(node.admin(), "/metrics").body;
    assert!(metrics.contains("lease_commit_seconds_count 1\n"), "{metrics}");
}

#[test]
fn a_read_behind_a_stalled_reply_sees_the_current_time() {
    let node = Launch::in_memory().start();
    let (mut client, mut observer) = (node.client(), node.client());
    let left = |client: &mut Client| match client.receive() {
        Reply::Integer(millis) => millis,
        other => panic!("{other:?}"),
    };
    assert_eq!(client.say(&format!("SET large {}", "v".repeat(1_000_000))), "+OK");
    assert_eq!(client.say("SET key v PX 600000"), "+OK");
    // More than the socket buffers hold.
    let commands = std::iter::repeat_n("GET large", 64).chain(["PTTL key"]);
    client.send_raw(&pipeline(commands.map(str::to_owned)));
    client.receive();
    observer.send("PTTL key");
    let before = left(&mut observer);
    for _ in 1..64 {
        client.receive();
    }
    assert!(left(&mut client) < before);
}

#[test]
fn large_values_are_read_in_order_too() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    for letter in ["v", "w"] {
        let value = letter.repeat(5_000);
        let commands = [
            &format!("SET a {value}"),
            "GET a",
            "SET b 1",
            "STRLEN a",
            "SET c 1",
            "GET a",
        ];
        client.send_raw(&pipeline(commands.map(str::to_owned)));
        let value = format!("\"{value}\"");
        assert_eq!(
            commands.map(|_| client.hear()),
            ["+OK", &value, "+OK", ":5000", "+OK", &value]
        );
    }
}

#[test]
fn a_thousand_sets_each_with_its_token_are_answered_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path()).start();
    let mut client = node.client();
    let commands = (0..1_000).flat_map(|number| {
        [
            format!("SET lock:{number} owner-{number} NX PX 60000"),
            format!("LEASE.TOKEN lock:{number} owner-{number}"),
        ]
    });
    let mut last = 0;
    for (number, replies) in call_together(&mut client, commands).chunks(2).enumerate() {
        assert_eq!(replies[0], Reply::OK, "SET {number}");
        let Reply::Integer(token) = replies[1] else {
            panic!("no token of {number}")
        };
        assert!(token > last, "{number}: {token} after {last}");
        last = token;
    }
    let entries = entries(&node);
    assert!(entries < 100, "the pipeline took {entries} entries");
    node.stop();
}

#[test]
fn changes_are_grouped_and_still_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path()).start();
    let mut client = node.client();
    let sets = (0..1_000).map(|number| format!("SET lock:{number} me NX PX 60000"));
    let tokens = (0..1_000).map(|number| format!("LEASE.TOKEN lock:{number} me"));
    let replies = call_together(&mut client, sets.chain(tokens));
    let (stored, tokens) = replies.split_at(1_000);
    assert_eq!(stored, vec![Reply::OK; 1_000]);
    let Reply::Integer(first) = tokens[0] else {
        panic!()
    };
    let expected: Vec<_> = (first..first + 1_000).map(Reply::Integer).collect();
    assert_eq!(
        tokens, expected,
        "granted in the order in which they were asked for"
    );
    let entries = entries(&node);
    assert!(
        entries < 100,
        "a thousand changes of one pipeline took {entries} entries"
    );
    node.stop();
}

#[test]
fn changes_of_one_key_take_effect_in_their_order_however_many_there_are() {
    for workers in ["1", "4"] {
        let node = Launch::in_memory().args(["--workers", workers]).start();
        let mut client = node.client();
        let changes = (0..500).flat_map(|number| {
            [
                format!("SET a {number} NX"),
                "SET a other NX".to_owned(),
                "DEL a a".to_owned(),
                "DEL a".to_owned(),
            ]
        });
        for (number, replies) in call_together(&mut client, changes).chunks(4).enumerate() {
            let answers: Vec<_> = replies.iter().map(show).collect();
            assert_eq!(
                answers,
                ["+OK", "nil", ":1", ":0"],
                "round {number}, {workers} workers"
            );
        }
    }
}

/// Sends more writes than the proposer's mailbox holds, while another thread drains it.
#[test]
fn a_change_that_waits_for_room_is_not_overtaken_by_the_next_of_its_pipeline() {
    let node = Launch::in_memory().args(["--workers", "2"]).start();
    let mut clients: Vec<_> = (0..16).map(|_| node.client()).collect();
    let mut keys = 0..;
    let mut count_up_new_keys = || {
        for (client, key) in clients.iter_mut().zip(&mut keys) {
            client.send_raw(&pipeline((0..=512).map(|value| format!("SET {key} {value} GET"))));
        }
        let receive = |client: &mut Client| Vec::from_iter((0..=512).map(|_| client.receive()));
        Vec::from_iter(clients.iter_mut().map(receive))
    };
    let has_stalled = |replies: &Vec<Vec<Reply>>| replies.iter().flatten().any(has_no_outcome);
    let mut expected = vec![Reply::Nil];
    expected.extend((0..512).map(|before| Reply::bulk(before.to_string())));
    let rounds = if is_whole() { 12 } else { 4 };
    for _ in 0..rounds {
        for replies in repeat_while(has_stalled, &mut count_up_new_keys) {
            assert_eq!(replies, expected);
        }
    }
}

#[test]
fn a_script_that_is_flushed_on_its_way_keeps_its_place_in_the_pipeline() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let eval = "EVAL return(redis.call('set',KEYS[1],ARGV[1])) 1 k first";
    assert_eq!(client.say(eval), "+OK");
    let commands = ["SCRIPT FLUSH", eval, "SET k second", "GET k"];
    client.send_raw(&pipeline(commands.map(str::to_owned)));
    assert_eq!(
        commands.map(|_| client.hear()),
        ["+OK", "+OK", "+OK", "\"second\""]
    );
}

#[test]
fn a_flushed_script_at_the_end_of_a_pipeline_is_sent_again_with_its_text() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let eval = "EVAL return(redis.call('incr',KEYS[1])) 1 k";
    assert_eq!(client.say(eval), ":1");
    let commands = [
        "SCRIPT FLUSH",
        eval,
        "PING",
        "SCRIPT FLUSH",
        eval,
        eval,
        "ECHO end",
    ];
    client.send_raw(&pipeline(commands.map(str::to_owned)));
    assert_eq!(
        commands.map(|_| client.hear()),
        ["+OK", ":2", "+PONG", "+OK", ":3", ":4", "\"end\""]
    );
}

#[test]
fn a_script_that_stops_writing_soon_stops_taking_entries() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let lock = |key| format!("EVAL return(redis.call('setnx',KEYS[1],'me')) 1 lock:{key}");
    for key in 0..40 {
        assert_eq!(client.say(&lock(key)), ":1");
    }
    let commits = || {
        let metrics = tests::http::get(node.admin(), "/metrics").body;
        let mut lines = metrics.lines();
        let count = lines.find_map(|line| line.strip_prefix("lease_commit_seconds_count "));
        count.unwrap().parse::<u64>().unwrap()
    };
    let before = commits();
    for _ in 0..100 {
        assert_eq!(client.say(&lock(0)), ":0");
    }
    assert!(commits() - before < 16);
}

#[test]
fn a_mistake_within_a_pipeline_is_answered_in_its_place() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let commands = [
        "SET a 1 NX",
        "SET a",
        "GET a",
        "DEL a",
        "WHAT",
        "EXISTS a",
        "SET a 2 XX",
        "SET a 2 NX",
        "PEXPIRE a 60000",
        "LEASE.RENEW a nonsense",
        "GET a",
        "PING",
    ];
    client.send_raw(&pipeline(commands.map(str::to_owned)));
    let answers: Vec<_> = commands.iter().map(|_| client.hear()).collect();
    assert_eq!(answers[0], "+OK");
    assert_eq!(answers[1], "-ERR wrong number of arguments for 'set' command");
    assert_eq!(answers[2..4], ["\"1\"", ":1"]);
    assert!(answers[4].starts_with("-ERR unknown command 'WHAT'"));
    assert_eq!(answers[5..9], [":0", "nil", "+OK", ":1"]);
    assert!(answers[9].starts_with("-ERR token"));
    assert_eq!(answers[10..], ["\"2\"", "+PONG"]);
}

#[test]
fn a_wait_holds_up_what_stands_behind_it_and_not_what_stands_before() {
    let node = Launch::in_memory().start();
    let mut holder = node.client();
    assert_eq!(holder.say("SET a holder NX PX 60000"), "+OK");
    let mut client = node.client();
    client.send_raw(&pipeline(
        [
            "SET b 1 NX",
            "LEASE.ACQUIRE a me 60000 WAIT 60000 REQ r",
            "GET b",
            "PING",
        ]
        .map(str::to_owned),
    ));
    assert_eq!(client.hear(), "+OK", "what stands before is answered at once");
    tests::clock::wait_until("it waits", || {
        holder.say("LEASE.GET a").contains(", :1, ").then_some(())
    });
    assert_eq!(holder.say("DEL a"), ":1");
    assert!(client.hear().starts_with("[\"granted\", "));
    assert_eq!(
        (client.hear(), client.hear()),
        ("\"1\"".to_owned(), "+PONG".to_owned())
    );
}
