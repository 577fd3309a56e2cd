//! Fuzzes client and admin requests with a few thousand nearly valid inputs.
//!
//! `LEASE_FUZZ_SECONDS` sets a duration instead. Input must parse identically however it is split.

use lease_core::wire::{Access, RequestDecoder, RequestLimits, encode_request};
use serde_json::Value;
use tests::effort::Effort;
use tests::random::Random;
use tests::{Launch, http};

/// The number of fuzzed requests in a whole sweep.
const CASES: u64 = 20_000;

const VALUE_BYTES_MAX: usize = 4_096;

/// Valid requests, which are then mutated.
const CORPUS: [&[u8]; 12] = [
    b"*3\r\n$3\r\nGET\r\n$1\r\na\r\n$0\r\n\r\n",
    b"*1\r\n$4\r\nPING\r\n",
    b"PING\r\n",
    b"HELLO 3 AUTH default secret SETNAME me\r\n",
    b"SET \"a b\" '\\x41' NX PX 5000\n",
    b"*0\r\n*-1\r\n\r\n\r\nPING\r\n",
    b"*1000000000\r\n",
    b"*1\r\n$536870912\r\nab",
    b"*2\r\n$-1\r\n$1\r\nx\r\n",
    b"*1\r\n*1\r\n*1\r\n",
    b"*5\r\n$3\r\nSET\r\n$4\r\nlock\r\n$2\r\nme\r\n$2\r\nNX\r\n$4\r\nKEEP\r\n",
    b"*1\r\n$10\r\n\0\r\n\xff\xfe\r\n\r\n$\r\n",
];

fn bent(random: &mut Random) -> Vec<u8> {
    let mut bytes = Vec::new();
    for _ in 0..=random.below(4) {
        if random.percent(20) {
            let args: Vec<Vec<u8>> = (0..=random.below(40))
                .map(|at| vec![b'x'; usize::try_from(at).unwrap()])
                .collect();
            let mut out = bytes::BytesMut::new();
            encode_request(&args, &mut out);
            bytes.extend_from_slice(&out);
        } else {
            bytes.extend_from_slice(random.choose::<&[u8]>(&CORPUS));
        }
    }
    bend(random, &mut bytes, b"\r\n*$-0123456789\"'\\ \0\xffPx");
    bytes
}

/// Changes a few bytes, mostly to ones that are significant to the parser.
fn bend(random: &mut Random, bytes: &mut Vec<u8>, marks: &[u8]) {
    for _ in 0..random.below(6) {
        let at = usize::try_from(random.below(bytes.len() as u64)).unwrap();
        let byte = *random.choose(marks);
        match random.below(4) {
            0 => bytes[at] = byte,
            1 => bytes.insert(at, byte),
            2 if bytes.len() > 1 => drop(bytes.remove(at)),
            _ => {
                let copied: Vec<u8> = bytes[at..].iter().take(9).copied().collect();
                bytes.splice(at..at, copied);
            }
        }
    }
}

/// Parses `bytes` in pieces of at most `piece` bytes. Returns the requests, and the error that ends them.
fn read(
    bytes: &[u8],
    access: Access,
    mut piece: impl FnMut() -> usize,
) -> (Vec<Vec<Vec<u8>>>, Option<String>) {
    let mut decoder = RequestDecoder::new(RequestLimits::for_values(VALUE_BYTES_MAX), access);
    let (mut requests, mut rest) = (Vec::new(), bytes);
    while !rest.is_empty() {
        let (now, later) = rest.split_at(piece().clamp(1, rest.len()));
        rest = later;
        {
            let mut space = decoder.space();
            bytes::BufMut::put_slice(&mut space, now);
        }
        loop {
            match decoder.next_request() {
                Ok(Some(request)) => requests.push(request.args().map(<[u8]>::to_vec).collect()),
                Ok(None) => break,
                Err(error) => return (requests, Some(error.to_string())),
            }
        }
    }
    (requests, None)
}

#[test]
fn whatever_is_read_is_the_same_in_one_piece_and_in_any_pieces() {
    let mut effort = Effort::of(CASES);
    let seed = Random::seed(7);
    let mut random = Random::new(seed);
    let (mut whole_requests, mut refused) = (0_usize, 0_u64);
    while effort.goes_on() {
        let rounds = effort.begun();
        let bytes = bent(&mut random);
        let access = *random.choose(&[Access::Authenticated, Access::Unauthenticated]);
        let whole = read(&bytes, access, || usize::MAX);
        let single = read(&bytes, access, || 1);
        let pieces = read(&bytes, access, || usize::try_from(random.below(12)).unwrap());
        assert!(
            whole == single && whole == pieces,
            "LEASE_TEST_SEED={seed}, round {rounds}: {}",
            bytes.escape_ascii()
        );
        whole_requests += whole.0.len();
        refused += u64::from(whole.1.is_some());
    }
    let rounds = effort.begun();
    // The run must have covered both valid and invalid input.
    assert!(
        whole_requests as u64 > rounds / 4 && refused > rounds / 100,
        "{rounds} rounds, {whole_requests} requests, {refused} refused"
    );
}

/// A body for every admin route that takes one. None of them changes a single node.
const BODIES: [(&str, &str); 4] = [
    ("/v1/cluster/add", r#"{"node": 4, "address": "10.0.0.4:7421"}"#),
    ("/v1/cluster/remove", r#"{"node": 4}"#),
    ("/v1/cluster/transfer", r#"{"to": 4}"#),
    (
        "/v1/force",
        r#"{"database": 3, "name": "lock:a", "token": 300, "reason": "stuck"}"#,
    ),
];
/// The limit on admin requests. Each uses a new connection, and the host's ports are finite.
const REQUESTS_MAX: u64 = 10_000;

#[test]
fn a_fuzzed_body_at_the_admin_address_is_accepted_or_refused_with_a_reason() {
    let node = Launch::in_memory().start();
    let mut effort = Effort::of(1_000);
    let seed = Random::seed(8);
    let mut random = Random::new(seed);
    let (mut malformed, mut read) = (0_u64, 0_u64);
    while effort.begun() < REQUESTS_MAX && effort.goes_on() {
        let (path, body) = *random.choose(&BODIES);
        let mut body = body.as_bytes().to_vec();
        bend(&mut random, &mut body, b"\"{}[]:,-0123456789.eE\\u \0\xff");
        let body = String::from_utf8_lossy(&body);
        let answer = http::Request::new("POST", path).json(&body).send(node.admin());
        let answer = answer.unwrap_or_else(|error| panic!("LEASE_TEST_SEED={seed}, {path} {body}: {error}"));
        let said: Value = serde_json::from_str(&answer.body).unwrap_or_default();
        let is_told = answer.status < 300 || said["detail"].is_string();
        assert!(
            is_told && answer.status < 500,
            "LEASE_TEST_SEED={seed}, {path} {body}: {answer:?}"
        );
        malformed += u64::from(matches!(answer.status, 400 | 422));
        read += u64::from(matches!(answer.status, 200..300 | 409));
    }
    // The run must have covered both valid and invalid input.
    assert!(malformed > 0 && read > 0, "{malformed} malformed, {read} read");
    assert_eq!(http::get(node.admin(), "/healthz").status, 200);
    node.stop();
}
