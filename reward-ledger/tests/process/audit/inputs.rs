//! An audit is clean only if all of its input was used and matched.

use std::fs;

use serde_json::Value;
use test_servers::sweep::sample;

use crate::done;
use crate::export::import::{fails, fill, saved_forms, sled};
use crate::program::{Exit, Serving, run};

const EXPECTED: &str = r#"{"reward_event_id": "s34:player-42:rank-3", "amount": "500"}
{"kind": "weekly", "amount": 500}
"#;
const EFFECTS: &str = r#"{"idempotency_key": "grant/42/s34:player-42:rank-3", "amount": 500, "item": "gold", "player_id": 42}
{"idempotency_key": "grant/43/s34:player-43:rank-7:weekly", "reward_event_id": "s34:player-43:rank-7:weekly"}
{"idempotency_key": "reverse/43/s34:player-43:rank-7:weekly", "amount": -500.0}
{"idempotency_key": "reverse/44/s34:player-44:rank-9", "amount": "500"}
"#;
const CHARGES: &str = r#"{"payment_attempt_id": "pay-2", "amount": 9900, "currency": "eur", "order_id": "order-1"}
"#;

fn audit(store: &str, option: &str, input: impl AsRef<[u8]>) -> Exit {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("input.jsonl");
    fs::write(&file, input).unwrap();
    run(store, &["audit", "--json", option, file.to_str().unwrap()])
}

fn checks(report: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(report).unwrap();
    let violations = report["violations"].as_array().unwrap();
    assert_eq!(report["clean"], violations.is_empty());
    Vec::from_iter(
        violations
            .iter()
            .map(|found| found["check"].as_str().unwrap().to_owned()),
    )
}

/// An option, its input, and the checks that fail.
fn cases() -> Vec<(&'static str, String, &'static [&'static str])> {
    let unpaid = |event| format!("{{\"reward_event_id\": \"{event}\", \"amount\": \"500\"}}\n");
    let unpaid = [
        EXPECTED,
        &unpaid("s34:player-50:rank-4"),
        &unpaid("s34:player-51:rank-5"),
    ];
    vec![
        ("--expected", EXPECTED.repeat(2), &[]),
        ("--expected", unpaid.concat(), &["amount", "amount"]),
        ("--expected", EXPECTED.replace("weekly", "weakly"), &["amount"]),
        (
            "--expected",
            EXPECTED.replace("500", "400") + EXPECTED,
            &["input", "input"],
        ),
        ("--expected", String::new(), &["input"]),
        ("--outside", [EFFECTS, CHARGES].concat(), &[]),
        ("--outside", CHARGES.replace("9900", "990000"), &["payment"]),
        ("--outside", CHARGES.replace("9900", "\"-9900\""), &["payment"]),
        ("--outside", CHARGES.replace("eur", "usd"), &["payment"]),
        ("--outside", CHARGES.replace("order-1", "order-2"), &["payment"]),
        ("--outside", EFFECTS.replace(": 500", ": -500"), &["C5"]),
        ("--outside", EFFECTS.replace("-500", "-50"), &["C5"]),
        ("--outside", EFFECTS.replace("gold", "gems"), &["C5"]),
        ("--outside", EFFECTS.replace(": 42", ": 43"), &["C5"]),
        ("--outside", EFFECTS.replace(": \"s34", ": \"s35"), &["C5"]),
        ("--outside", "\n".to_owned(), &["input"]),
        ("--receipts", String::new(), &["input"]),
    ]
}

fn all_input_is_compared(store: &str) {
    fill(store);
    for (option, input, expected) in sample(5, cases()) {
        let exit = audit(store, option, &input);
        assert_eq!(checks(&exit.stdout), expected, "{input}: {exit:#?}");
        assert_eq!(exit.code, Some(if expected.is_empty() { 0 } else { 4 }));
    }
    // Under the wrong option the lines are still compared.
    let exit = audit(store, "--receipts", CHARGES.replace("9900", "99"));
    assert_eq!(checks(&exit.stdout), ["payment", "input"]);

    let serving = Serving::start(store);
    for (_, input, expected) in cases() {
        let books = Vec::from_iter(input.lines()).join(",");
        let (status, report) = serving.post("/v1/audit", &format!(r#"{{"books": [{books}]}}"#));
        assert_eq!(status, 200, "{report}");
        assert_eq!(checks(&report), expected, "{input}: {report}");
    }
}

#[test]
fn on_sled_all_input_is_compared() {
    let dir = tempfile::tempdir().unwrap();
    all_input_is_compared(&crate::created(sled(dir.path())));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_all_input_is_compared() {
    all_input_is_compared(&crate::postgres_ledger().await);
}

#[test]
fn input_is_read_however_an_editor_saved_it_and_what_is_not_compared_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let store = crate::created(sled(dir.path()));
    fill(&store);
    for (option, input) in [("--expected", EXPECTED), ("--outside", EFFECTS)] {
        for saved in saved_forms(input) {
            done(&audit(&store, option, saved), r#""clean":true"#);
        }
    }
    let exit = audit(&store, "--outside", CHARGES.replace("amount", "Amount"));
    done(&exit, "were not compared: Amount");
    done(&exit, "deliveries were not compared");
    done(&audit(&store, "--outside", EFFECTS), "payments were not compared");
}

#[test]
fn a_line_that_cannot_be_used_is_named_with_its_file_and_cause() {
    for (line, cause) in [
        (
            &br#"{"payment_attempt_id": "a", "amount": "99.00"}"#[..],
            "amount: expected a 64-bit integer",
        ),
        (
            br#"{"payment_attempt_id": "a", "amount": 99.5}"#,
            "amount: expected a 64-bit integer",
        ),
        (
            br#"{"payment_attempt_id": "a", "amount": {"value": 9}}"#,
            "amount: expected a string or a number",
        ),
        (
            br#"{"payment_attempt_id": "a", "idempotency_key": "b"}"#,
            "cannot be combined",
        ),
        (
            br#"{"kind": "a", "reward_event_id": "b", "amount": "1"}"#,
            "cannot be combined",
        ),
        (br#"{"kind": "a", "amount": "1", "item": "gold"}"#, "item: "),
        (br#"{"id": "ch_1"}"#, "no identifying field"),
        (
            br#"{"payment_attempt_id": "a", "amount": 1, "amount": 2}"#,
            "amount: appears more than once",
        ),
        (b"kind,amount", "one JSON object"),
        (b"{\"kind\": \"caf\xe9\"}", "not UTF-8"),
    ] {
        let exit = audit("memory:", "--outside", [CHARGES.as_bytes(), b"\n", line].concat());
        fails(&exit, 1, cause);
        fails(&exit, 1, "input.jsonl");
        fails(&exit, 1, " line 3: ");
    }
}
