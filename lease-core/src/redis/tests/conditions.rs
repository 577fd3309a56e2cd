//! `IFEQ` and the like, `DELEX`, `DELIFEQ` and `DIGEST`: the answers of Redis 8.6, which has them from 8.4 on, and of Valkey.

use super::tell;

const NOT_16: &str = "-ERR must be exactly 16 hexadecimal characters";
const NO_CONDITION: &str = "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE";
const SYNTAX: &str = "-ERR syntax error";

#[test]
fn set_compares_what_is_stored_with_a_value() {
    tell(&[
        ("SET k v IFEQ v", "$-1"),
        ("SET k v IFNE v", "+OK"),
        ("SET k v IFNE v", "$-1"),
        ("SET k w IFNE v GET", "$1 v"),
        ("SET k w ifeq v get", "$1 v"),
        ("GET k", "$1 w"),
        ("SET none w IFEQ x GET", "$-1"),
        ("SET none w IFNE x GET", "$-1"),
        ("GET none", "$1 w"),
        ("SET k v IFEQ NX", "$-1"),
        ("SET k v EX 100 IFEQ w GET", "$1 w"),
        ("TTL k", ":100"),
        ("SET k v IFEQ v KEEPTTL", "+OK"),
        ("TTL k", ":100"),
    ]);
}

#[test]
fn options_that_exclude_each_other_are_a_syntax_error_and_of_one_repeated_the_last_counts() {
    tell(&[
        ("SET k v", "+OK"),
        ("SET k x IFEQ v IFEQ w", "$-1"),
        ("SET k x IFEQ w IFEQ v", "+OK"),
        ("SET k v IFEQ", SYNTAX),
        ("SET k v IFNE", SYNTAX),
        ("SET k v IFEQ x IFNE v", SYNTAX),
        ("SET k v IFDEQ x IFEQ x", SYNTAX),
        ("SET k v IFEQ x IFDNE 0123456789abcdef", SYNTAX),
        ("SET k v NX IFEQ x", SYNTAX),
        ("SET k v XX IFDEQ x", SYNTAX),
        ("SET k v IFEQ x NX", SYNTAX),
        ("SET k v IFEQ a b c", SYNTAX),
        ("SET k v IFEQ x EX 0", "-ERR invalid expire time in 'set' command"),
        (
            "SET k v EX 0 IFDEQ x",
            "-ERR invalid expire time in 'set' command",
        ),
        (
            "SET k v IFDNE x EX x",
            "-ERR value is not an integer or out of range",
        ),
        ("GET k", "$1 x"),
    ]);
}

#[test]
fn a_digest_is_looked_at_only_where_there_is_a_value() {
    tell(&[
        ("SET none w IFDEQ abc", "$-1"),
        ("SET none w IFDEQ abc GET", "$-1"),
        ("EXISTS none", ":0"),
        ("SET none w IFDNE abc GET", "$-1"),
        ("GET none", "$1 w"),
        ("DEL none", ":1"),
        ("SET none w IFDNE abc", "+OK"),
        ("SET none v IFDNE abc", NOT_16),
        ("SET none v IFDNE abc GET", NOT_16),
        ("SET none v IFDEQ 0123456789ABCDEFG GET", NOT_16),
        ("GET none", "$1 w"),
        ("DELEX other BAD x", ":0"),
        ("DELEX other IFDEQ abc", ":0"),
        ("DELEX other IFDNE abc", ":0"),
        ("DELEX none BAD x", NO_CONDITION),
        ("DELEX none IFDEQ abc", NOT_16),
        ("DELEX none IFDNE abc", NOT_16),
        ("DELEX none IFDEQ 00000000000000000", NOT_16),
        ("GET none", "$1 w"),
    ]);
}

#[test]
fn a_digest_is_read_in_letters_of_either_case_and_sixteen_other_characters_fit_no_value() {
    tell(&[
        ("SET k v", "+OK"),
        ("DIGEST k", "$16 f7042be43fb80714"),
        ("DIGEST none", "$-1"),
        ("SET k v IFDEQ F7042BE43FB80714", "+OK"),
        ("SET k v IFDNE f7042BE43fb80714", "$-1"),
        ("SET k w IFDEQ 0000000000000000", "$-1"),
        ("SET k w IFDEQ zzzzzzzzzzzzzzzz", "$-1"),
        ("SET k w IFDEQ zzzzzzzzzzzzzzzz GET", "$1 v"),
        ("SET k w IFDNE zzzzzzzzzzzzzzzz", "+OK"),
        ("SET k v IFDNE 0123456789abcdef GET", "$1 w"),
        ("DELEX k IFDNE F7042BE43FB80714", ":0"),
        ("DELEX k IFDEQ zzzzzzzzzzzzzzzz", ":0"),
        ("DELEX k IFDEQ F7042BE43FB80714", ":1"),
        ("SET k v", "+OK"),
        ("DELEX k IFDNE zzzzzzzzzzzzzzzz", ":1"),
    ]);
}

#[test]
fn a_key_is_deleted_if_it_is_as_expected() {
    let arity = "-ERR wrong number of arguments for 'delex' command";
    tell(&[
        ("SET k w", "+OK"),
        ("DELEX k IFEQ x", ":0"),
        ("DELIFEQ k x", ":0"),
        ("DELEX k IFNE w", ":0"),
        ("DELEX", arity),
        ("DELEX k IFEQ", arity),
        ("DELEX k NX", arity),
        ("DELEX k IFEQ w x", arity),
        ("DELEX k IFEQ w IFNE x", arity),
        (
            "DELIFEQ k",
            "-ERR wrong number of arguments for 'delifeq' command",
        ),
        ("DELIFEQ k w", ":1"),
        ("DELEX k ifeq w", ":0"),
        ("DELEX k IFNE w", ":0"),
        ("SET k v", "+OK"),
        ("DELEX k IFNE x", ":1"),
        ("SET k v", "+OK"),
        ("DELEX k", ":1"),
        ("DELEX k", ":0"),
    ]);
}
