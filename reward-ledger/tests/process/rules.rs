//! Runs the tables in `tests/data/rules` against a service in this process, on sled and on PostgreSQL.
//!
//! The format extends that of `http-exchanges.txt`:
//!
//! | Line | Meaning |
//! |---|---|
//! | `== TITLE` | Starts a case on a new ledger. The lines before the first case run before each one. |
//! | `let NAME JSON` | Defines `$NAME`. |
//! | `METHOD PATH [JSON]` | Sends a request. The next line must check its reply. |
//! | `STATUS [JSON]` | The reply has this status and at least these fields. |
//! | `STATUS equals JSON` | The reply has exactly this body. |
//! | `STATUS contains "TEXT"` | The reply's body contains this text. |
//! | `save NAME` | Defines `$NAME` as the reply's body. |
//!
//! Consecutive JSON objects are merged, so `$claim {"amount": 5}` is that claim with another amount.
//! `<BOM>` and `<CRLF>` stand for those characters.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use reward_ledger::testing::server::PostgresServer;
use reward_ledger::{Access, Ledger, Service, SledStore};
use serde_json::{Deserializer, Value};
use test_servers::clock::wait_until;
use test_servers::http::Request;

#[tokio::test]
async fn the_rules_hold_on_sled() {
    for case in all_cases() {
        let dir = tempfile::tempdir().unwrap();
        SledStore::create_with_outbox(dir.path()).unwrap();
        run_case(Ledger::open(SledStore::open_existing(dir.path()).unwrap()), case).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_rules_hold_on_postgresql() {
    for case in all_cases() {
        let url = PostgresServer::shared().await.database_with_ledger().await;
        run_case(Ledger::on_postgres(&url).await.unwrap(), case).await;
    }
}

#[derive(Clone)]
struct Line {
    location: String,
    text: String,
}

impl Line {
    fn is_request(&self) -> bool {
        matches!(first_word(&self.text), ("GET" | "POST", _))
    }

    fn is_check(&self) -> bool {
        first_word(&self.text).0.parse::<u16>().is_ok()
    }
}

fn all_cases() -> impl Iterator<Item = Vec<Line>> {
    let tables = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/rules")).unwrap();
    tables.flat_map(|table| read_cases(table.unwrap().path().to_str().unwrap()))
}

fn read_cases(path: &str) -> Vec<Vec<Line>> {
    let mut preamble = Vec::new();
    let mut cases = Vec::new();
    for (number, text) in (1..).zip(std::fs::read_to_string(path).unwrap().lines()) {
        if text.starts_with("== ") {
            cases.push(preamble.clone());
        } else if !text.is_empty() && !text.starts_with('#') {
            cases.last_mut().unwrap_or(&mut preamble).push(Line {
                location: format!("{path}:{number}"),
                text: text.to_owned(),
            });
        }
    }
    assert!(!cases.is_empty(), "{path} has no cases");
    cases
}

async fn run_case(ledger: Ledger, case: Vec<Line>) {
    let service = Service::bind(ledger.clone(), ([127, 0, 0, 1], 0).into(), Access::LoopbackOnly);
    let address = service.await.unwrap().spawn();
    let client = tokio::task::spawn_blocking(move || {
        let mut session = Session::default();
        let mut lines = case.iter().peekable();
        while let Some(line) = lines.next() {
            if line.is_request() {
                let is_checked = lines.peek().is_some_and(|next| next.is_check());
                assert!(is_checked, "{}: the reply is not checked", line.location);
            }
            session.run(address, line);
        }
    });
    client.await.unwrap();
    ledger.close().await.unwrap();
}

/// The variables of a case, and its latest reply.
#[derive(Default)]
struct Session {
    variables: BTreeMap<String, String>,
    status: u16,
    body: String,
}

impl Session {
    fn run(&mut self, address: SocketAddr, line: &Line) {
        let text = self.expand(&line.text);
        match first_word(&text) {
            ("let", definition) => {
                let (name, value) = first_word(definition);
                self.variables.insert(format!("${name}"), merged(value));
            }
            ("save", name) => {
                self.variables.insert(format!("${name}"), self.body.clone());
            }
            // The store's gauges are omitted while it is slow to respond.
            ("GET", "/metrics") => wait_until("the store's gauges", || {
                self.send(address, "GET", "/metrics");
                self.body
                    .contains("\nreward_ledger_payments_contradicted ")
                    .then_some(())
            }),
            (method @ ("GET" | "POST"), request) => self.send(address, method, request),
            (status, expected) => assert!(
                status.parse() == Ok(self.status) && self.body_matches(expected),
                "{}\nexpected: {text}\n   found: {} {}",
                line.location,
                self.status,
                self.body
            ),
        }
    }

    fn expand(&self, text: &str) -> String {
        let mut text = text.replace("<BOM>", "\u{feff}").replace("<CRLF>", "\r\n");
        // In reverse order, a name comes before its prefixes.
        for (name, value) in self.variables.iter().rev() {
            text = text.replace(name, value);
        }
        assert!(!text.contains('$'), "undefined variable: {text}");
        text
    }

    fn send(&mut self, address: SocketAddr, method: &str, request: &str) {
        let (path, body) = first_word(request);
        let request = Request::new(method, path).json(merged(body));
        let reply = request.send(address).unwrap();
        self.status = reply.status;
        self.body = reply.body;
    }

    fn body_matches(&self, expected: &str) -> bool {
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
        match first_word(expected) {
            ("", "") => true,
            ("contains", text) => self.body.contains(parse(text).as_str().unwrap()),
            ("equals", body) => parse(&self.body) == parse(&merged(body)),
            _ => includes(&parse(&self.body), &parse(&merged(expected))),
        }
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

/// Merges consecutive JSON objects. A single one keeps its text, including repeated keys and a byte order mark.
fn merged(text: &str) -> String {
    let values = Deserializer::from_str(text.trim_start_matches('\u{feff}')).into_iter();
    let values: Vec<Value> = values.map(Result::unwrap).collect();
    if values.len() < 2 {
        return text.to_owned();
    }
    values.into_iter().fold(Value::Null, merge).to_string()
}

fn merge(base: Value, changes: Value) -> Value {
    match (base, changes) {
        (Value::Object(mut fields), Value::Object(changes)) => {
            for (name, change) in changes {
                let old = fields.remove(&name).unwrap_or_default();
                fields.insert(name, merge(old, change));
            }
            Value::Object(fields)
        }
        (_, replacement) => replacement,
    }
}

/// Whether `found` equals `expected`, apart from additional fields in its objects.
fn includes(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| found.get(name).is_some_and(|found| includes(found, value))),
        (Value::Array(found), Value::Array(expected)) => {
            let mut pairs = found.iter().zip(expected);
            found.len() == expected.len() && pairs.all(|(found, expected)| includes(found, expected))
        }
        _ => found == expected,
    }
}
