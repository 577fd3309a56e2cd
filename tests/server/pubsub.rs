//! Pub/sub: published messages and lease events.

use lease_core::wire::Reply;
use tests::clock::{Deadline, SOON};
use tests::{Client, Launch};

fn push(words: &[&str]) -> String {
    let words: Vec<String> = words.iter().map(|word| format!("\"{word}\"")).collect();
    format!("({})", words.join(", "))
}

#[track_caller]
fn token(client: &mut Client, command: &str) -> i64 {
    match client.call(command) {
        Reply::Integer(token) => token,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_message_reaches_who_listens_by_name_or_by_pattern_and_nobody_else() {
    let node = Launch::in_memory().start();
    let (mut by_name, mut by_pattern, mut speaker) = (node.client(), node.client(), node.client());
    by_name.call("HELLO 3");
    by_pattern.call("HELLO 3");
    assert_eq!(by_name.say("SUBSCRIBE news"), "(\"subscribe\", \"news\", :1)");
    assert_eq!(by_pattern.say("PSUBSCRIBE n*"), "(\"psubscribe\", \"n*\", :1)");
    assert_eq!(speaker.say("PUBLISH news first"), ":2");
    assert_eq!(speaker.say("PUBLISH other second"), ":0");
    assert_eq!(speaker.say("PUBLISH new third"), ":1");
    assert_eq!(by_name.hear(), push(&["message", "news", "first"]));
    assert_eq!(by_pattern.hear(), push(&["pmessage", "n*", "news", "first"]));
    assert_eq!(by_pattern.hear(), push(&["pmessage", "n*", "new", "third"]));
    assert_eq!(
        speaker.say("PUBSUB NUMSUB news other"),
        "[\"news\", :1, \"other\", :0]"
    );
    assert_eq!(speaker.say("PUBSUB NUMPAT"), ":1");
    assert_eq!(speaker.say("PUBSUB CHANNELS"), "[\"news\"]");
    // In RESP3 a subscribed connection goes on to serve commands.
    assert_eq!(by_name.say("SET a b"), "+OK");
    assert_eq!(by_name.say("UNSUBSCRIBE"), "(\"unsubscribe\", \"news\", :0)");
    assert_eq!(speaker.say("PUBLISH news last"), ":1");
    assert_eq!(by_name.say("PING"), "+PONG", "it hears nothing any more");
}

#[test]
fn a_resp2_connection_that_listens_takes_only_what_cannot_be_mistaken() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    assert_eq!(client.say("SUBSCRIBE a"), "[\"subscribe\", \"a\", :1]");
    assert_eq!(
        client.say("GET a"),
        "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    );
    assert_eq!(client.say("PING"), "[\"pong\", \"\"]");
    assert_eq!(client.say("PING hi"), "[\"pong\", \"hi\"]");
    assert_eq!(client.say("UNSUBSCRIBE a"), "[\"unsubscribe\", \"a\", :0]");
    assert_eq!(client.say("UNSUBSCRIBE"), "[\"unsubscribe\", nil, :0]");
    assert_eq!(client.say("GET a"), "nil");
    client.call("PSUBSCRIBE x*");
    assert_eq!(client.say("RESET"), "+RESET");
    assert_eq!(client.say("GET a"), "nil");
}

#[test]
fn grants_and_losses_are_published_with_their_reasons() {
    let node = Launch::in_memory().start();
    let (mut listener, mut client) = (node.client(), node.client());
    listener.call("HELLO 3");
    listener.call("SUBSCRIBE lease:lock");
    let mut expect = |what: String| assert_eq!(listener.hear(), push(&["message", "lease:lock", &what]));
    client.call("SET lock me NX PX 60000");
    let first = token(&mut client, "LEASE.TOKEN lock me");
    expect(format!("granted {first} 0"));
    client.call("DELIFEQ lock me");
    expect(format!("ended {first} 0 released"));
    client.call("SELECT 2");
    client.call("SET lock you");
    let second = token(&mut client, "LEASE.TOKEN lock you");
    expect(format!("granted {second} 2"));
    client.call("SET lock me");
    let third = token(&mut client, "LEASE.TOKEN lock me");
    expect(format!("ended {second} 2 superseded"));
    expect(format!("granted {third} 2"));
    client.call("LEASE.FORCE lock stuck");
    expect(format!("ended {third} 2 forced:stuck"));
    client.call("SET lock me PX 30");
    let Reply::Array(granted) = client.call("LEASE.HISTORY lock COUNT 1") else {
        panic!("a history")
    };
    let Reply::Array(newest) = &granted[0] else {
        panic!("an event")
    };
    let Reply::Integer(fourth) = newest[1] else {
        panic!("a token")
    };
    expect(format!("granted {fourth} 2"));
    expect(format!("ended {fourth} 2 expired"));
}

#[test]
fn a_force_sends_the_unlock_messages_of_redisson_to_the_waiters_of_that_lock() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    for (name, channel) in [
        ("lock", "redisson_lock__channel:{lock}"),
        ("lock", "redisson_lock__channel:{lock}:client:1"),
        ("lock", "redisson_rwlock:{lock}"),
        ("{tag}lock", "redisson_lock__channel:{tag}lock"),
    ] {
        let mut waiter = node.client();
        waiter.call("HELLO 3");
        for channel in [channel, "redisson_lock__channel:{tag}lock-2", "end"] {
            waiter.call(&format!("SUBSCRIBE {channel}"));
        }
        for command in [
            format!("HSET {name} alice 1"),
            format!("DEL {name}"),
            format!("HSET {name} alice 1 bob 1"),
            format!("LEASE.FORCE {name}"),
        ] {
            client.call(&command);
        }
        client.call("PUBLISH end now");
        assert_eq!(waiter.hear(), push(&["message", channel, "1"]));
        assert_eq!(waiter.hear(), push(&["message", channel, "0"]));
        assert_eq!(waiter.hear(), push(&["message", "end", "now"]));
    }
}

#[test]
fn a_subscriber_that_does_not_read_is_cut_off_and_holds_up_nobody() {
    let node = Launch::in_memory().start();
    let (mut deaf, mut speaker) = (node.client(), node.client());
    deaf.call("SUBSCRIBE news");
    let message = vec![b'm'; 256 * 1_024];
    let before = node.resident_bytes();
    // Messages are delivered until the socket buffers and the mailbox are full. The subscriber is then disconnected.
    let deadline = Deadline::after(SOON);
    while speaker.call_args(&[b"PUBLISH".as_slice(), b"news", &message]) != Reply::Integer(0) {
        assert!(deadline.left().is_some(), "the subscriber is never cut off");
    }
    assert_eq!(speaker.say("PING"), "+PONG");
    let grown = node.resident_bytes().saturating_sub(before);
    assert!(
        grown < 256 * 1_024 * 1_024,
        "{grown} bytes for a client that does not read"
    );
}

#[test]
fn subscriptions_are_bounded() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    client.call("HELLO 3");
    for pattern in 0..1_024 {
        let answer = client.say(&format!("PSUBSCRIBE {pattern}*"));
        assert!(answer.starts_with("("), "{answer}");
    }
    assert!(client.say("PSUBSCRIBE more*").starts_with("-LIMIT "));
    let long = "x".repeat(1_025);
    for with_pattern in ["PSUBSCRIBE", "PUBSUB CHANNELS", "KEYS", "SCAN 0 MATCH"] {
        let refused = node.client().say(&format!("{with_pattern} {long}"));
        assert_eq!(
            refused,
            "-LIMIT pattern is too long: 1025 bytes, the limit is 1024"
        );
    }
    assert!(
        node.client()
            .say(&format!("SUBSCRIBE {long}"))
            .starts_with("[\"subscribe\"")
    );
}

#[test]
fn patterns_that_search_are_bounded_together_and_prefixes_are_not_kept_out_by_them() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    let mut is_refused = |command: String| client.say(&command).starts_with("-LIMIT ");
    let costly = "a".repeat(1_000);
    let refused = [1, 2, 3].map(|number| is_refused(format!("PSUBSCRIBE *{costly}{number}*")));
    assert_eq!(refused, [false, false, true]);
    assert!(!is_refused(format!("PSUBSCRIBE {costly}*")));
    assert!(!is_refused(format!("PUNSUBSCRIBE *{costly}1*")));
    assert!(!is_refused(format!("PSUBSCRIBE *{costly}3*")));
}

#[test]
fn a_subscriber_that_reads_gets_more_messages_of_one_entry_than_its_backlog_holds() {
    const KEYS: usize = 2_100;
    let node = Launch::in_memory().start();
    let (mut listener, mut speaker) = (node.client(), node.client());
    let pairs: String = (0..KEYS).map(|key| format!(" {key} v")).collect();
    assert_eq!(speaker.say(&format!("MSET{pairs}")), "+OK");
    listener.call("PSUBSCRIBE lease:*");
    speaker.send(&format!("MSET{pairs}"));
    // One end event and one grant event for each key.
    for _ in 0..2 * KEYS {
        assert!(listener.hear().contains("pmessage"));
    }
}
