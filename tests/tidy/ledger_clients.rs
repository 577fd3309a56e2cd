//! Every client has every call of `ledger_call`, with the same fields. `http/tests/sql.rs`, in the ledger, shows that the
//! function returns the HTTP API's objects.

use std::collections::BTreeSet;

use crate::workspace::must_read;

const SQL: &str = "reward-ledger/sql/functions/calls/json_calls.sql";
const RUST: &str = "reward-ledger/src";
const NODE: &str = "clients/node/src/ledger";
const JAVA: &str = "clients/java/fence-client/src/main/java/leasestore/ledger";

/// Each call, and its methods in Rust, Node.js and Java.
const CALLS: [(&str, [&str; 3]); 7] = [
    (
        "void",
        [
            "void_event void_source",
            "voidEvent voidSource",
            "voidEvent voidSource",
        ],
    ),
    ("refund_part", ["refund_part", "refundPart", "refundPart"]),
    (
        "retry_owed",
        ["retry_owed_event retry_owed_source", "retryOwed", "retryOwed"],
    ),
    ("get", ["get get_purchase", "get", "get getPurchase"]),
    ("balance", ["balance"; 3]),
    ("balances", ["balances"; 3]),
    ("history", ["history"; 3]),
];
/// Each result's type in the HTTP API, Rust and Java, and its interfaces in Node.js.
const RESULTS: [[&str; 4]; 6] = [
    [
        "RefundResult",
        "VoidResult",
        "VoidResult",
        "VoidReport RefundResult",
    ],
    [
        "RefundResult",
        "VoidResult",
        "RetryResult",
        "RetryResult VoidReport RefundResult",
    ],
    [
        "PartialRefundResult",
        "PartialRefundResult",
        "PartialRefundResult",
        "PartialRefundResult RefundResult",
    ],
    ["RewardRecord", "RewardRecord", "Reward", "RewardReport"],
    ["HistoryPage"; 4],
    ["HistoryEntry"; 4],
];

type Names = BTreeSet<String>;

fn read(folder: &str, files: &[&str]) -> String {
    files
        .iter()
        .map(|file| must_read(&format!("{folder}/{file}")))
        .collect()
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    found.unwrap_or_else(|| panic!("found no {start}")).0
}

/// A field's name without the conventions of its language.
fn plain(name: &str) -> String {
    let name = name.trim_end_matches('?').trim_end_matches("_ms");
    match name {
        "player_id" => "player".to_owned(),
        "reward_event_id" => "event".to_owned(),
        "status" => "voided".to_owned(),
        _ => name.replace('_', "").to_lowercase(),
    }
}

/// The fields of a struct or an interface, which has one on each line.
fn fields(body: &str) -> Names {
    let lines = body.lines().skip(1).map(str::trim);
    let declarations = lines.filter(|line| !line.starts_with(['/', '*', '#']));
    let names = declarations.filter_map(|line| line.split_once(':')?.0.rsplit(' ').next());
    names.map(plain).collect()
}

/// A record's components, and the field that Java derives from them.
fn java_fields(source: &str) -> Names {
    let components = between(source, "public record ", ") {").replace("Map<String, ", "Map<");
    let names = components
        .split(',')
        .filter_map(|component| component.rsplit(' ').next());
    let derived = source.contains(" wasGranted() {").then_some("wasGranted");
    names.chain(derived).map(plain).collect()
}

#[test]
fn every_client_has_every_call_with_the_same_fields() {
    let sql = must_read(SQL);
    let branches = between(&sql, "CASE request ->> 'call'", "END;")
        .split("WHEN '")
        .skip(1);
    let calls = Vec::from_iter(branches.map(|branch| branch.split_once('\'').unwrap().0));
    assert_eq!(calls, CALLS.map(|(call, _)| call));

    // Rust has one set of methods for a ledger and a transaction.
    for (language, prefix, folder, files) in [
        (
            0,
            "fn ",
            RUST,
            ["rewards/refunds.rs", "rewards/reads.rs"].as_slice(),
        ),
        (1, "\n    ", NODE, ["ledger.ts"].as_slice()),
        (1, "\n    ", NODE, ["types.ts"].as_slice()),
        (2, " ", JAVA, ["Ledger.java"].as_slice()),
        (2, " ", JAVA, ["LedgerTransaction.java"].as_slice()),
    ] {
        let source = read(folder, files).replace("<'a>", "");
        for method in CALLS.iter().flat_map(|(_, methods)| methods[language].split(' ')) {
            assert!(
                source.contains(&format!("{prefix}{method}(")),
                "{files:?} has no {method}"
            );
        }
    }

    let http = read(RUST, &["json/rewards.rs"]);
    let rust = read(RUST, &["types/reward.rs", "types/history.rs"]);
    let node = read(NODE, &["rewards/types.ts"]);
    for [object, structure, record, interfaces] in RESULTS {
        let expected = fields(between(&http, &format!("struct {object} "), "\n    }"));
        assert!(expected.len() > 1, "{object} has {expected:?}");
        let in_rust = fields(between(&rust, &format!("pub struct {structure} "), "\n}"));
        assert_eq!(in_rust, expected, "{structure} in Rust");
        let in_java = java_fields(&must_read(&format!("{JAVA}/{record}.java")));
        assert_eq!(in_java, expected, "{record} in Java");
        let interface = |name| fields(between(&node, &format!("interface {name} "), "\n}"));
        let in_node = Names::from_iter(interfaces.split(' ').flat_map(interface));
        assert_eq!(in_node, expected, "{interfaces} in Node.js");
    }
}

#[test]
fn a_field_is_recognized_in_each_language() {
    let expected = Names::from(["player", "grantedat", "owed"].map(str::to_owned));
    let http = "{\n/// Of: a grant\nplayer_id: Id = it.player,\ngranted_at_ms: Millis = it.at,\nowed?: Map = it.owed,";
    assert_eq!(fields(http), expected);
    let java = "public record R(String player, Instant grantedAt,\n    Map<String, Long> owed) {";
    assert_eq!(java_fields(java), expected);
    assert_ne!(
        fields("{\nreadonly player: string;\nreadonly grantedAt: Date;"),
        expected
    );
}
