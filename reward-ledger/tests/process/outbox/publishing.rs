//! The service publishes to a downstream service, and operators list, retry and discard its dead letters.

use std::fs;

use crate::outside::{Mood, Outside, Vouched};
use crate::program::{Exit, Serving, run};
use crate::{EVENT, body, done, refused};

const REMEMBERS: &str = "--target-remembers=86400";
const KEY: &str = "grant/42/season-2026-week-34:player-42:rank-3";

/// What the program says of the outbox once a row of it is in this state.
fn listed(serving: &Serving, state: &str) -> String {
    serving.wait_for("/v1/outbox?state=all", &format!(r#""state":"{state}""#))
}

fn outbox(store: &str, words: &[&str]) -> Exit {
    run(store, &[&["outbox"], words].concat())
}

/// A dead letter: listed, tried again by hand, refused again, given up by hand with a reason, delivered after all.
fn dead_letters_are_listed_retried_and_discarded(store: &str) {
    let outside = Outside::start(Mood::Refuses);
    let url = format!("http://{}/items", outside.address);
    let target = ["--target", url.as_str(), REMEMBERS];
    let serving = Serving::start_with(store, &target);
    assert_eq!(serving.post("/v1/claims", &body(102)).0, 201);
    assert!(outside.refused() >= 1);
    listed(&serving, "dead");
    assert_eq!(serving.stop(), Some(0));

    done(&outbox(store, &["list"]), "1 grant/42/");
    done(&outbox(store, &["list", "--json"]), r#""state":"dead""#);
    refused(&outbox(store, &["retry", "9"]), "no such row");
    done(&outbox(store, &["retry", "1"]), "pending");
    refused(&outbox(store, &["retry", "1"]), "pending");
    let none = outbox(store, &["list"]);
    assert_eq!((none.code, none.stdout.as_str()), (Some(0), ""), "{none:#?}");

    let serving = Serving::start_with(store, &target);
    listed(&serving, "dead");
    assert_eq!(serving.stop(), Some(0));
    let unexplained = outbox(store, &["discard", "1"]);
    assert_eq!(unexplained.code, Some(2), "{unexplained:#?}");
    done(
        &outbox(store, &["discard", "1", "--reason", "given by hand"]),
        "given by hand",
    );
    done(&run(store, &["get", "42", EVENT]), "discarded");
    refused(&outbox(store, &["retry", "1"]), "--reason");
    let mistaken = ["retry", "1", "--reason", "it was not given after all"];
    done(&outbox(store, &mistaken), "pending");

    outside.be(Mood::Well);
    let serving = Serving::start_with(store, &target);
    assert_eq!(outside.done(1), [(KEY.to_owned(), (1, "102".to_owned()))].into());
    listed(&serving, "delivered");
    assert_eq!(serving.stop(), Some(0));
    refused(&outbox(store, &["retry", "1"]), "delivered");
    done(&run(store, &["audit"]), "no violation");
}

#[test]
fn on_sled_dead_letters_are_listed_retried_and_discarded() {
    let dir = tempfile::tempdir().unwrap();
    dead_letters_are_listed_retried_and_discarded(&crate::sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_dead_letters_are_listed_retried_and_discarded() {
    dead_letters_are_listed_retried_and_discarded(&crate::postgres_ledger().await);
}

#[test]
fn a_target_over_tls_is_believed_by_the_authority_that_was_named() {
    let vouched = Vouched::of("127.0.0.1");
    let outside = Outside::start_with_tls(&vouched);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    fs::write(&file, Vouched::of("127.0.0.1").authority).unwrap();
    let url = format!("https://{}/items", outside.address);
    let authority = file.to_str().unwrap();
    let serving = Serving::start_with(
        "memory:",
        &["--target", &url, REMEMBERS, "--target-ca", authority],
    );
    assert_eq!(serving.post("/v1/claims", &body(102)).0, 201);
    // Replaced while the service runs, with a file as Windows saves it.
    let saved = format!("\u{feff}{}", vouched.authority.replace('\n', " \r\n"));
    fs::write(
        &file,
        saved
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    )
    .unwrap();
    assert_eq!(outside.done(1), [(KEY.to_owned(), (1, "102".to_owned()))].into());
    listed(&serving, "delivered");
    assert_eq!(serving.stop(), Some(0));
}

/// A certificate of a foreign authority, and one for another name: nothing is sent, and that is known.
#[test]
fn nothing_is_sent_to_a_target_whose_certificate_fails_verification() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    let elsewhere = Vouched::of("items.example");
    for (vouched, believed) in [
        (&Vouched::of("127.0.0.1"), &elsewhere.authority),
        (&elsewhere, &elsewhere.authority),
    ] {
        let outside = Outside::start_with_tls(vouched);
        fs::write(&file, believed).unwrap();
        let url = format!("https://{}/items", outside.address);
        let words = [
            "--target",
            &url,
            REMEMBERS,
            "--target-tries",
            "1",
            "--target-ca",
            file.to_str().unwrap(),
        ];
        let serving = Serving::start_with("memory:", &words);
        assert_eq!(serving.post("/v1/claims", &body(102)).0, 201);
        let rows = listed(&serving, "dead");
        assert!(
            rows.contains("certificate") && rows.contains(r#""outcome":"not-done""#),
            "{rows}"
        );
        assert_eq!(serving.stop(), Some(0));
    }
}

#[test]
fn a_target_is_refused_at_startup_unless_its_memory_is_stated() {
    // The address is taken, so a service that accepted these options would fail too, instead of running.
    let target = Outside::start(Mood::Well);
    let (address, url) = (
        target.address.to_string(),
        format!("http://{}/items", target.address),
    );
    let exit = run("memory:", &["serve", "--listen", &address, "--target", &url]);
    assert!(
        exit.code == Some(2) && exit.stderr.contains("--target requires --target-remembers"),
        "{exit:#?}"
    );
}

/// Two ledgers with one name would each deliver only half of their partitions.
#[test]
fn a_publish_guard_is_refused_at_startup_without_a_name() {
    let target = Outside::start(Mood::Well);
    let taken = target.address;
    let line = format!(
        "serve --listen {taken} --target http://{taken}/items --target-remembers 0 --publish-guard {taken}"
    );
    let exit = run("memory:", &line.split(' ').collect::<Vec<_>>());
    assert!(
        exit.code == Some(2) && exit.stderr.contains("--publish-guard-name"),
        "{exit:#?}"
    );
}

#[test]
fn authorities_of_a_target_that_cannot_be_read_are_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    let file = file.to_str().unwrap();
    let words = [
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--target",
        "https://127.0.0.1:1/",
        REMEMBERS,
        "--target-ca",
        file,
    ];
    let missing = run("memory:", &words);
    assert!(
        missing.code == Some(1) && missing.stderr.contains("ca.pem"),
        "{missing:#?}"
    );
    fs::write(file, "nothing").unwrap();
    let empty = run("memory:", &words);
    assert!(
        empty.code == Some(1) && empty.stderr.contains("PEM"),
        "{empty:#?}"
    );
}

fn delivered_rows_are_pruned(store: &str) {
    let serving = Serving::start(store);
    let claims = (1..=600).map(|number| {
        serde_json::json!({
            "resource": "lock", "fence_token": 1, "player_id": number, "reward_event_id": "daily",
            "attempt_id": format!("try-{number}"), "amount": 5,
        })
    });
    for claims in Vec::from_iter(claims).chunks(200) {
        let batch = serde_json::json!({ "mode": "all", "claims": claims });
        assert_eq!(serving.post("/v1/claims/batch", &batch.to_string()).0, 200);
    }
    let prune = |store: &str, age| outbox(store, &["prune", "--older-than", age]);
    done(
        &prune(&format!("http://{}", serving.address), "0s"),
        "0 rows pruned",
    );
    assert_eq!(serving.stop(), Some(0));

    let outside = Outside::start(Mood::Well);
    let target = format!("http://{}/items", outside.address);
    let serving = Serving::start_with(store, &["--target", &target, REMEMBERS]);
    let url = format!("http://{}", serving.address);
    assert_eq!(outside.done(600).len(), 600);
    serving.wait_for("/v1/audit", r#""delivered":"600""#);
    done(&prune(&url, "30d"), "0 rows pruned");
    assert_eq!(prune(&url, "30").code, Some(2));
    assert_eq!(run(store, &["serve", "--outbox-retention", "0s"]).code, Some(2));
    assert_eq!(prune(&url, "0s").stdout, "600 rows pruned\n");
    assert_eq!(serving.stop(), Some(0));

    let serving = Serving::start_with(
        store,
        &["--target", &target, REMEMBERS, "--outbox-retention", "1ms"],
    );
    assert_eq!(serving.post("/v1/claims", &body(102)).0, 201);
    serving.wait_for("/v1/outbox?state=all&after=600", "pruned");
    assert_eq!(serving.stop(), Some(0));
    done(&run(store, &["audit"]), "601 claims");
    assert_eq!(run(store, &["export"]).stdout.matches("pruned").count(), 601);
}

#[tokio::test]
async fn delivered_rows_are_pruned_on_each_store() {
    crate::stores::on_each_store(delivered_rows_are_pruned).await;
}
