//! The service's behavior for callers: with and without the token, and during shutdown.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use lease_tls::issue::{Issuer, Times};
use lease_tls::{Client, Roots};
use rustix::process::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::program::{Serving, read_answer, run};
use crate::{EVENT, body, claim, done};

const TOKEN: &str = "a-token-of-some-length";

#[test]
fn a_request_without_the_token_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    fs::write(&file, format!("{TOKEN}\n")).unwrap();
    let serving = Serving::start_with(
        "memory:",
        &[
            "--token-file",
            file.to_str().unwrap(),
            &crate::program::app_token(dir.path()),
        ],
    );
    let ask = |path: &str, authorization: Option<&str>| serving.ask("GET", path, authorization, "").unwrap();
    let (longer, basic) = (format!("Bearer {TOKEN}x"), format!("Basic {TOKEN}"));
    for authorization in [None, Some(longer.as_str()), Some(basic.as_str()), Some("Bearer ")] {
        for path in ["/v1/claims", "/v1/audit", "/v1/export", "/v1/outbox"] {
            let (status, told) = ask(path, authorization);
            assert!(
                status == 401 && told.contains("bearer token"),
                "{path} {authorization:?}: {told}"
            );
        }
        let unheard = serving
            .ask("POST", "/v1/claims", authorization, &body(102))
            .unwrap();
        assert_eq!(unheard.0, 401, "{unheard:?}");
    }
    let shown = format!("Bearer {TOKEN}");
    let (status, report) = ask("/v1/audit", Some(&shown));
    assert!(status == 200 && report.contains(r#""claims":"0""#), "{report}");
    assert_eq!(ask("/healthz", None).0, 200, "probes show none");
    assert_eq!(serving.stop(), Some(0));
}

#[test]
fn a_service_that_others_can_reach_wants_a_token_of_some_length() {
    let open = run("memory:", &["serve", "--listen", "0.0.0.0:0"]);
    assert!(open.code == Some(1) && open.stderr.contains("token"), "{open:#?}");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    fs::write(&file, "short").unwrap();
    let short = run("memory:", &["serve", "--token-file", file.to_str().unwrap()]);
    assert!(
        short.code == Some(1) && short.stderr.contains("16 bytes"),
        "{short:#?}"
    );
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "certificates hold by the wall clock")]
async fn it_speaks_https_with_a_certificate_and_no_plain_text_off_loopback_without_a_word() {
    let dir = tempfile::tempdir().unwrap();
    let now = std::time::SystemTime::now();
    let times = Times::beginning(now, Duration::from_secs(86_400));
    let issuer = Issuer::new(times).unwrap();
    let authority = dir.path().join("ca.pem");
    fs::write(&authority, issuer.certificate()).unwrap();
    let issued = issuer.issue(vec!["127.0.0.1".to_owned()]).unwrap();
    let identity = issued.write(dir.path(), "ledger").unwrap();
    let shown = [
        "--tls-cert",
        identity.certificate.to_str().unwrap(),
        "--tls-key",
        identity.key.to_str().unwrap(),
    ];
    let serving = Serving::start_with("memory:", &shown);
    let client = Client::open(&Roots::File(authority)).unwrap();
    let socket = tokio::net::TcpStream::connect(serving.address).await.unwrap();
    let mut socket = client.connect("127.0.0.1", socket).await.unwrap();
    let request = b"GET /v1/outbox HTTP/1.1\r\nhost: localhost\r\n\r\n\
                    GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    socket.write_all(request).await.unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    let expiry = now.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs() + 86_400;
    let gauge =
        format!("lease_tls_certificate_expiry_timestamp_seconds{{certificate=\"client\"}} {expiry}\n");
    assert!(answer.contains(&gauge), "{answer}");
    assert!(
        serving.ask("GET", "/healthz", None, "").is_err(),
        "plain text is not answered"
    );
    assert_eq!(serving.stop(), Some(0));
    let file = dir.path().join("token");
    fs::write(&file, TOKEN).unwrap();
    let anywhere = [
        "serve",
        "--listen",
        "0.0.0.0:0",
        "--token-file",
        file.to_str().unwrap(),
        &crate::program::app_token(dir.path()),
    ];
    let plain = run("memory:", &anywhere);
    assert!(
        plain.code == Some(1) && plain.stderr.contains("plain text"),
        "{plain:#?}"
    );
    let open = run("memory:", &[&anywhere[..3], &shown].concat());
    assert!(
        open.code == Some(1) && open.stderr.contains("require tokens"),
        "{open:#?}"
    );
}

/// A claim whose body is still on its way when the service is told to stop is granted, answered, and kept.
fn a_request_in_flight_is_answered_before_the_service_ends(store: &str) {
    let serving = Serving::start(store);
    let mut busy = serving.connect();
    let body = body(102);
    let head = format!(
        "POST /v1/claims HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\nexpect: 100-continue\r\n\
         content-length: {}\r\n\r\n",
        body.len()
    );
    busy.write_all(head.as_bytes()).unwrap();
    let mut go_on = [0; 25];
    busy.read_exact(&mut go_on).unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    serving.process.signal(Signal::TERM);
    // It takes no more connections: then it has heard.
    while TcpStream::connect(serving.address).is_ok() {}
    busy.write_all(body.as_bytes()).unwrap();
    let (status, receipt) = read_answer(&mut busy).unwrap();
    assert_eq!(status, 201, "{receipt}");
    assert_eq!(serving.process.wait().code, Some(0));
    done(&run(store, &["get", "42", EVENT]), EVENT);
}

#[test]
fn on_sled_a_request_in_flight_is_answered_before_the_service_ends() {
    let dir = tempfile::tempdir().unwrap();
    a_request_in_flight_is_answered_before_the_service_ends(&crate::sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_a_request_in_flight_is_answered_before_the_service_ends() {
    a_request_in_flight_is_answered_before_the_service_ends(&crate::postgres_ledger().await);
}

/// An audit that finds what must not be says so, by words and by its exit code.
fn an_audit_that_finds_violations_exits_with_four(store: &str) {
    done(&claim(store, "102", EVENT, "500"), "applied: ");
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let file = dir.path().join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    };
    let right = file(
        "right",
        &format!(r#"{{"reward_event_id": "{EVENT}", "amount": "500"}}"#),
    );
    done(&run(store, &["audit", "--expected", &right]), "no violation");
    let wrong = file(
        "wrong",
        &format!(r#"{{"reward_event_id": "{EVENT}", "amount": "400"}}"#),
    );
    let told = run(store, &["audit", "--expected", &wrong]);
    assert!(
        told.code == Some(4) && told.stdout.contains("1 violation"),
        "{told:#?}"
    );
    assert!(told.stderr.contains(EVENT), "it is named: {told:#?}");
    let told = run(store, &["audit", "--expected", &wrong, "--json"]);
    assert!(
        told.code == Some(4) && told.stdout.contains(r#""clean":false"#),
        "{told:#?}"
    );
    let foreign = file(
        "foreign",
        r#"{"idempotency_key": "grant/7/season-2026-week-34:player-7:rank-1"}"#,
    );
    let told = run(store, &["audit", "--outside", &foreign]);
    assert_eq!(told.code, Some(4), "{told:#?}");
    let told = run(store, &["get", "42", EVENT, "--json"]);
    let record: serde_json::Value = serde_json::from_str(&told.stdout).unwrap();
    let receipt = record["receipt"].to_string();
    let receipts = file("receipts", &receipt);
    done(&run(store, &["audit", "--receipts", &receipts]), "no violation");
    let lost = file("lost", &receipt.replace("rank-3", "rank-4"));
    let told = run(store, &["audit", "--receipts", &lost]);
    assert!(told.code == Some(4) && told.stderr.contains("C2"), "{told:#?}");
    let unreadable = file("unreadable", "{\n");
    let told = run(store, &["audit", "--expected", &unreadable]);
    assert!(
        told.code == Some(1) && told.stderr.contains("line 1"),
        "{told:#?}"
    );
}

#[test]
fn on_sled_an_audit_that_finds_violations_exits_with_four() {
    let dir = tempfile::tempdir().unwrap();
    an_audit_that_finds_violations_exits_with_four(&crate::sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_an_audit_that_finds_violations_exits_with_four() {
    an_audit_that_finds_violations_exits_with_four(&crate::postgres_ledger().await);
}
