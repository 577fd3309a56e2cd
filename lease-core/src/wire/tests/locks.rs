//! `LEASE.LOCK` and its reply.

use proptest::collection::{btree_set, vec};
use proptest::option::of;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::lease_commands::{name, owner, request_id, token, ttl};
use super::*;
use crate::limits::{LOCK_NAMES_MAX, PERMITS_MAX, WAIT_MS_MAX};
use crate::types::{FenceToken, LeaseNames, Metadata, OwnerId, Sharing};

fn command() -> impl Strategy<Value = LockCommand> {
    let names = btree_set(name(), 1..=LOCK_NAMES_MAX)
        .prop_map(Vec::from_iter)
        .prop_shuffle();
    let semaphore =
        (1..=PERMITS_MAX, 1..=PERMITS_MAX).prop_map(|(a, b)| Sharing::semaphore(a.max(b), a.min(b)).unwrap());
    let sharing = of(prop_oneof![Just(Sharing::SHARED), semaphore]);
    let wait_ms = prop_oneof![Just(0), 0..=WAIT_MS_MAX];
    let metadata = of(vec(any::<u8>(), 0..100).prop_map(|bytes| Metadata::new(bytes).unwrap()));
    (names, owner(), ttl(), request_id(), sharing, wait_ms, metadata).prop_map(
        |(names, owner, ttl, request, sharing, wait_ms, metadata)| LockCommand {
            sharing,
            wait_ms,
            metadata,
            ..LockCommand::new(LeaseNames::try_from(names).unwrap(), owner, ttl, request)
        },
    )
}

fn parse(arguments: &str) -> Result<LockCommand, CommandError> {
    let words: Vec<&str> = [LockCommand::NAME]
        .into_iter()
        .chain(arguments.split(' '))
        .collect();
    LockCommand::parse(&request_of(&words))
}

fn granted(tokens: Vec<LockTokens>) -> LockReply {
    let result = AcquireReply::Granted {
        token: tokens[0].token,
        remaining_ms: Some(100),
        waited_ms: 5,
    };
    LockReply { result, tokens }
}

fn assert_round_trip(reply: &LockReply) {
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let read = LockReply::from_reply(over_the_wire(&reply.to_reply(), protocol));
        assert_eq!(&read.unwrap(), reply);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_command_is_parsed_as_it_was_encoded(command in command()) {
        let mut out = BytesMut::new();
        command.encode(&mut out);
        let (requests, error) = read_requests(open(), &[&out]);
        prop_assert_eq!((requests.len(), error), (1, None));
        prop_assert_eq!(LockCommand::parse(&requests[0]), Ok(command));
    }

    #[test]
    fn a_grant_is_parsed_as_it_was_encoded(pairs in vec((token(), token()), 1..=LOCK_NAMES_MAX)) {
        let tokens = pairs.into_iter().map(|(token, fence)| LockTokens { token, fence });
        assert_round_trip(&granted(tokens.collect()));
    }
}

#[test]
fn options_come_in_any_order_and_case_and_permits_default_to_one() {
    let command = parse("2 b a me 100 r meta m permits 2 Wait 7 limit 8").unwrap();
    assert_eq!(
        Vec::from_iter(command.names.iter().map(ToString::to_string)),
        ["b", "a"]
    );
    assert_eq!(
        (command.sharing, command.wait_ms),
        (Sharing::semaphore(8, 2).ok(), 7)
    );
    assert_eq!(
        parse("1 a me 100 r LIMIT 8").unwrap().sharing,
        Sharing::semaphore(8, 1).ok()
    );
    assert_eq!(parse("1 a me 100 r").unwrap().sharing, None);
}

#[test]
fn syntax_errors_name_the_problem_and_show_the_usage() {
    let usage = "use LEASE.LOCK numnames name [name ...] owner ttl-ms request-id \
        [SHARED | LIMIT n [PERMITS k]] [WAIT ms] [META bytes]";
    for (arguments, problem) in [
        ("1 a me 100", "an argument is missing"),
        ("3 a b", "an argument is missing"),
        ("1 a me 100 r WAIT", "an argument is missing"),
        ("1 a me 100 r NX", "unknown option 'NX'"),
        ("1 a me 100 r SHARED shared", "SHARED is given twice"),
        (
            "1 a me 100 r SHARED LIMIT 2",
            "SHARED and LIMIT exclude each other",
        ),
        ("1 a me 100 r PERMITS 2", "PERMITS needs LIMIT"),
        ("1 a me 100 r SHARED PERMITS 2", "PERMITS needs LIMIT"),
    ] {
        let error = parse(arguments).unwrap_err();
        assert_eq!(error.to_string(), format!("syntax error: {problem}; {usage}"));
        assert_eq!(error.word(), ErrorWord::Err);
    }
}

#[test]
fn invalid_values_are_refused_with_their_range() {
    for (arguments, text) in [
        ("0 me 100 r", "numnames must be a decimal number, 1 to 64"),
        ("65 a me 100 r", "numnames must be a decimal number, 1 to 64"),
        ("3 a b a me 100 r", "name number 3 is given twice"),
        (
            "1 a me 100 r LIMIT 0",
            "LIMIT must be a decimal number, 1 to 1000000000",
        ),
        (
            "1 a me 100 r LIMIT 1000000001",
            "LIMIT must be a decimal number, 1 to 1000000000",
        ),
        (
            "1 a me 100 r LIMIT 2 PERMITS 0",
            "PERMITS must be a decimal number, 1 to 1000000000",
        ),
        ("1 a me 100 r LIMIT 2 PERMITS 3", "permits must be 1 to 2, not 3"),
    ] {
        assert_eq!(parse(arguments).unwrap_err().to_string(), text);
    }
    assert_eq!(parse("1 a me 0 r"), Err(CommandError::Ttl));
    assert_eq!(parse("2 a a me 100 r").unwrap_err().word(), ErrorWord::BadName);
}

#[test]
fn a_grant_lists_each_token_before_its_fencing_token() {
    let [token, fence] = [8, 7].map(|number| FenceToken::new(number).unwrap());
    let mut out = BytesMut::new();
    granted(vec![LockTokens { token, fence }])
        .to_reply()
        .encode(Protocol::Resp2, &mut out);
    let text = String::from_utf8(out.to_vec()).unwrap();
    assert!(
        text.ends_with("granted\r\n:8\r\n:100\r\n:5\r\n*1\r\n*2\r\n:8\r\n:7\r\n"),
        "{text:?}"
    );
}

#[test]
fn other_replies_are_those_of_acquire() {
    let held = AcquireReply::Held {
        token: FenceToken::MIN,
        remaining_ms: None,
        owner: OwnerId::new("shared (3 holders)").unwrap(),
        held_for_ms: 1,
        waiters: 2,
    };
    let (token, reason) = (None, LossReason::Cancelled);
    for result in [held, AcquireReply::Ended { token, reason }] {
        let reply = LockReply::from(result.clone());
        assert_eq!(reply.to_reply(), result.to_reply());
        assert_round_trip(&reply);
    }
}

#[test]
fn a_grant_without_valid_tokens_is_an_error() {
    let (token, fence) = (FenceToken::MIN, FenceToken::MIN);
    let Reply::Array(fields) = granted(vec![LockTokens { token, fence }]).result.to_reply() else {
        panic!("a grant is an array");
    };
    let half_a_pair = Reply::Array(vec![Reply::Array(vec![Reply::count(1)])]);
    for list in [None, Some(Reply::count(1)), Some(half_a_pair)] {
        let reply = Reply::Array(fields.iter().cloned().chain(list).collect());
        assert!(LockReply::from_reply(reply).is_err());
    }
}
