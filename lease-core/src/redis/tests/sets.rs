//! What a key that holds a set is answered: as Redis 8.4 does, whose `DELEX` has words of its own.

use super::{Lab, tell};

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";
const DELEX: &str = "-ERR Key should be of string type if conditions are specified";

#[test]
fn a_set_is_a_key_like_any_other_to_commands_on_all_kinds() {
    tell(&[
        ("SADD s", "-ERR wrong number of arguments for 'sadd' command"),
        ("SADD s a b a", ":2"),
        ("SADD s b c", ":1"),
        ("SADD s c", ":0"),
        ("TYPE s", "+set"),
        ("EXISTS s s none", ":2"),
        ("PEXPIRE s 5000", ":1"),
        ("SADD s d", ":1"),
        ("PTTL s", ":5000"),
        ("PERSIST s", ":1"),
        ("TTL s", ":-1"),
        ("MGET s none", "*2 $-1 $-1"),
        ("SETNX s v", ":0"),
        ("SET s v NX", "$-1"),
        ("MSETNX s v none v", ":0"),
        ("LEASE.TOKEN s a", "$-1"),
        ("DEL s", ":1"),
        ("SADD s a", ":1"),
        ("DELEX s", ":1"),
        ("SADD s a", ":1"),
        ("EXPIRE s 0", ":1"),
        ("TYPE s", "+none"),
    ]);
}

#[test]
fn commands_on_strings_are_refused_and_change_nothing() {
    let mut lab = Lab::new();
    lab.say("SADD s a");
    lab.say("SET k v");
    for command in [
        "SADD k v",
        "GET s",
        "GETDEL s",
        "GETRANGE s 0 1",
        "STRLEN s",
        "DIGEST s",
        "SET s v GET",
        "SET s v NX GET",
        "SET s v XX GET",
        "SET s v IFEQ a",
        "SET s v IFNE a",
        "SET s v IFDEQ 0123456789abcdef",
        "SET s v IFDNE 0123456789abcdef",
        "SET s v IFDEQ zzzzzzzzzzzzzzzz",
        "SET s v IFDNE zzzzzzzzzzzzzzzz",
        "SET s v IFDEQ abc",
        "SET s v IFDNE abc",
        "DELIFEQ s a",
    ] {
        assert_eq!(lab.say(command), WRONG_TYPE, "{command}");
    }
    for condition in [
        "IFEQ a",
        "IFNE a",
        "IFDEQ 0123456789abcdef",
        "IFDNE zzzzzzzzzzzzzzzz",
        "IFDNE abc",
        "BAD a",
    ] {
        assert_eq!(lab.say(&format!("DELEX s {condition}")), DELEX, "{condition}");
    }
    assert_eq!(lab.say("SADD s a"), ":0");
    assert_eq!(lab.say("GET k"), "$1 v");
}

#[test]
fn a_string_takes_the_place_of_a_set() {
    for store in ["SET s v", "SET s v XX", "SETEX s 9 v", "MSET s v"] {
        tell(&[("SADD s a", ":1"), (store, "+OK"), ("GET s", "$1 v")]);
    }
}
