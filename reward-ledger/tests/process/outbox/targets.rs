//! Deliveries to real Flask and Express servers, from sled and from PostgreSQL.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};
use test_servers::sweep::sample;

use crate::frameworks::Framework::{Express, Flask};
use crate::frameworks::{Items, Logged};
use crate::program::run;
use crate::{done, refused};

const EVENT: &str = "s34:player-42:rank-3";
const DELIVERED: &str = "delivered done";
/// The shortest times. A 404 can be proof from 7 s after the first try on.
const IMPATIENT: [&str; 4] = ["--target-timeout", "1", "--target-give-up", "1"];

/// Runs each function on both stores. A function returns `None` if it is skipped.
macro_rules! on_both_stores {
    ($($name:ident),* $(,)?) => {$(
        mod $name {
            #[test]
            #[ignore = "needs Flask and Express"]
            fn on_sled() {
                let dir = tempfile::tempdir().unwrap();
                super::$name(&crate::sled_ledger(dir.path()));
            }

            #[tokio::test]
            #[ignore = "needs PostgreSQL, Flask and Express"]
            async fn on_postgresql() {
                super::$name(&crate::postgres_ledger().await);
            }
        }
    )*};
}

on_both_stores!(
    a_route_that_finds_no_key_never_causes_a_second_payment,
    a_catch_all_route_marks_nothing_delivered,
    a_verified_route_confirms_a_delivery_after_a_restart,
    a_verified_route_proves_that_nothing_was_applied,
    without_a_status_route_an_unknown_row_is_dead_at_the_give_up_time,
    a_target_that_retains_no_keys_is_paid_once,
    a_rotated_token_loses_no_delivery,
    retry_after_delays_the_row,
    retry_after_of_the_status_route_pauses_queries,
    the_audit_warns_of_rewards_that_may_not_have_arrived,
    no_secret_reaches_a_row_an_export_or_the_log,
    only_a_grant_that_was_applied_is_reversed,
    dead_letters_are_logged_and_retried_by_filter,
);

/// Delivers a reward to player 7, then claims one for player 42 under these faults until its outcome is unknown.
fn one_delivered_and_one_unknown(store: &str, items: &Items, faults: &Value) -> Logged {
    let ledger = Logged::start(store, &["--target", &items.url()]);
    ledger.claim(7, "s34:player-7:rank-1");
    assert_eq!(ledger.settled(), [DELIVERED]);
    items.set_faults(faults);
    ledger.claim(42, EVENT);
    ledger.rows(|rows| rows[1]["note"].as_str().unwrap().starts_with("status 50"));
    ledger
}

fn a_route_that_finds_no_key_never_causes_a_second_payment(store: &str) -> Option<()> {
    let items = Items::start(Flask, &["--status", "segment"])?;
    one_delivered_and_one_unknown(store, &items, &json!({"status": 504})).stop();
    let url = items.url();
    let options = [&["--target", &url, "--target-tells", "16"], &IMPATIENT[..]].concat();
    let ledger = Logged::start(store, &options);
    assert_eq!(ledger.settled(), [DELIVERED, "dead unknown"]);
    ledger.stop();

    items.set_faults(&json!({"forget_keys": true}));
    done(&run(store, &["outbox", "retry", "2"]), "pending");
    let ledger = Logged::start(
        store,
        &["--target", &url, "--target-give-up", "1", "--target-tells", "16"],
    );
    assert_eq!(ledger.settled(), [DELIVERED, "dead unknown"]);
    ledger.logged("status route not verified: 404 for a delivered key");
    assert_eq!(items.gold(42), 500);
    Some(())
}

fn a_catch_all_route_marks_nothing_delivered(store: &str) -> Option<()> {
    for (player, framework) in [(1, Flask), (2, Express)] {
        let items = Items::start(framework, &["--status", "catch-all"])?;
        items.set_faults(&json!({"status": 503, "apply": false}));
        let ledger = Logged::start(store, &["--target", &items.url(), "--target-tries", "2"]);
        ledger.claim(player, "daily");
        assert_eq!(ledger.settled().last().unwrap(), "dead unknown");
        ledger.logged("status route not verified: 200 for a key that was never sent");
        ledger.stop();
    }
    Some(())
}

/// The server applies every request and always responds with 504, so only its status route can end the delivery.
fn a_verified_route_confirms_a_delivery_after_a_restart(store: &str) -> Option<()> {
    let (reserved, korean) = ("a/b+c%2F?d#e&f=g", "추석-100%");
    let cases = [
        (1, Flask, "path", reserved),
        (2, Flask, "query", reserved),
        (3, Express, "path", reserved),
        (4, Express, "query", reserved),
        (5, Flask, "path", korean),
        (6, Express, "query", korean),
    ];
    for (player, framework, route, event) in sample(2, cases) {
        let items = Items::start(framework, &["--status", route])?;
        let url = items.url();
        let mut options = vec!["--target", &url];
        if route == "query" {
            options.extend(["--target-status-query", "key"]);
        }
        let ledger = Logged::start(store, &options);
        ledger.claim(player, "first");
        ledger.settled();
        ledger.stop();
        items.set_faults(&json!({"status": 504, "forget_keys": true}));
        let ledger = Logged::start(store, &options);
        ledger.claim(player, event);
        assert_eq!(ledger.settled().last().unwrap(), DELIVERED);
        assert_eq!(items.gold(player), 1_000, "{framework:?} {route}");
        ledger.stop();
        let row = match event.is_ascii() {
            true => format!(" grant/{player}/{event} delivered"),
            false => format!(" grant-utf8/{player}/%EC%B6%94%EC%84%9D-100%25 delivered"),
        };
        done(&run(store, &["outbox", "list", "--all"]), &row);
    }
    Some(())
}

fn a_verified_route_proves_that_nothing_was_applied(store: &str) -> Option<()> {
    let items = Items::start(Express, &[])?;
    one_delivered_and_one_unknown(store, &items, &json!({"status": 503, "apply": false})).stop();
    let ledger = Logged::start(store, &[&["--target", &items.url()], &IMPATIENT[..]].concat());
    assert_eq!(ledger.settled(), [DELIVERED, "dead not-done"]);
    assert_eq!(items.gold(42), 0);
    Some(())
}

fn without_a_status_route_an_unknown_row_is_dead_at_the_give_up_time(store: &str) -> Option<()> {
    let items = Items::start(Flask, &[])?;
    let ledger = Logged::start(store, &["--target", &items.url()]);
    ledger.claim(7, "daily");
    ledger.settled();
    ledger.stop();
    items.set_faults(&json!({"status": 504}));
    let ledger = Logged::start(
        store,
        &[
            "--target",
            &items.url(),
            "--target-no-status",
            "--target-give-up",
            "1",
        ],
    );
    ledger.claim(42, "daily");
    assert_eq!(
        ledger.settled(),
        [DELIVERED, "dead unknown"],
        "a query would have confirmed it"
    );
    Some(())
}

fn a_target_that_retains_no_keys_is_paid_once(store: &str) -> Option<()> {
    let items = Items::start(Express, &[])?;
    let ledger = Logged::start(store, &["--target", &items.url(), "--target-remembers", "0"]);
    items.set_faults(&json!({"status": 429, "apply": false}));
    ledger.claim(42, EVENT);
    ledger.rows(|rows| rows[0]["note"].as_str().unwrap().starts_with("status 429"));
    items.set_faults(&json!({"status": 504, "apply": true, "forget_keys": true}));
    assert_eq!(ledger.settled(), ["dead unknown"]);
    assert_eq!(items.gold(42), 500);

    let url = format!("http://{}", ledger.serving.address);
    done(&run(&url, &["outbox", "retry", "1"]), "pending");
    assert_eq!(ledger.settled(), ["dead unknown"]);
    assert_eq!(items.gold(42), 500);
    done(
        &run(&url, &["outbox", "retry", "1", "--reason", "taken back by hand"]),
        "pending",
    );
    assert_eq!(ledger.settled(), ["dead unknown"]);
    assert_eq!(items.gold(42), 1_000);
    Some(())
}

fn a_rotated_token_loses_no_delivery(store: &str) -> Option<()> {
    let dir = tempfile::tempdir().unwrap();
    let (theirs, ours) = (dir.path().join("theirs"), dir.path().join("ours"));
    fs::write(&theirs, "second-0123456789abcdef").unwrap();
    fs::write(&ours, "first-0123456789abcdef").unwrap();
    let items = Items::start(Express, &["--token-file", theirs.to_str().unwrap()])?;
    let options = [
        "--target",
        &items.url(),
        "--target-token-file",
        ours.to_str().unwrap(),
    ];
    let ledger = Logged::start(store, &options);
    (0..200).for_each(|player| ledger.claim(player, "daily"));
    let rows = ledger.rows(|rows| {
        rows.iter()
            .all(|row| row["note"].as_str().unwrap().starts_with("status 401"))
    });
    assert!(rows.iter().all(|row| row["state"] != "dead"), "{rows:?}");
    ledger.logged("the target rejected the credentials");
    fs::write(&ours, "\u{feff}second-0123456789abcdef \r\n\r\n").unwrap();
    ledger.serving.process.signal(Signal::HUP);
    assert_eq!(ledger.settled(), [DELIVERED; 200]);
    let wallets = items.wallets();
    assert!((0..200).all(|player| wallets[player.to_string()]["gold"] == 500));
    ledger.stop();
    Some(())
}

#[test]
#[ignore = "needs Flask"]
fn rejected_credentials_use_up_neither_tries_nor_the_give_up_time() {
    let Some(items) = Items::start(Flask, &[]) else {
        return;
    };
    let ledger = Logged::start("memory:", &["--target", &items.url(), "--target-tries", "1"]);
    for (row, status) in [401, 403, 407].into_iter().enumerate() {
        items.set_faults(&json!({"status": status, "apply": false}));
        ledger.claim(status, "daily");
        let rows = ledger.rows(|rows| rows[row]["note"] != "");
        assert_eq!(
            (&rows[row]["tries"], &rows[row]["first_sent_ms"]),
            (&json!(0), &Value::Null)
        );
    }
    items.set_faults(&json!({}));
    assert_eq!(ledger.settled(), [DELIVERED; 3]);
}

fn retry_after_delays_the_row(store: &str) -> Option<()> {
    let items = Items::start(Express, &[])?;
    let ledger = Logged::start(store, &["--target", &items.url(), "--target-give-up", "3600"]);
    for (row, (status, retry_after, seconds)) in [
        (429, "1200", 1_200),
        (503, "1200", 1_200),
        (413, "1200", 1_200),
        (429, "999999", 3_600),
        (503, "Fri, 31 Dec 2100 23:59:59 GMT", 3_600),
    ]
    .into_iter()
    .enumerate()
    {
        items.set_faults(&json!({"status": status, "apply": false, "retry_after": retry_after}));
        ledger.claim(row.try_into().unwrap(), "daily");
        let rows = ledger.rows(|rows| rows[row]["note"] != "" && rows[row]["state"] != "leased");
        let at = |field: &str| rows[row][field].as_str().unwrap().parse::<u64>().unwrap();
        let wait = (at("due_ms") - at("first_sent_ms")) / 1_000;
        // The delay starts at the response, which comes within the 30 s of the row's lease.
        assert!(
            (seconds..=seconds + 30).contains(&wait),
            "{status} {retry_after}: {wait}"
        );
    }
    Some(())
}

fn retry_after_of_the_status_route_pauses_queries(store: &str) -> Option<()> {
    let items = Items::start(Flask, &[])?;
    items.set_faults(&json!({"status": 504, "status_retry_after": "600"}));
    let ledger = Logged::start(store, &["--target", &items.url(), "--target-tries", "2"]);
    ledger.claim(42, EVENT);
    assert_eq!(ledger.settled(), ["dead unknown"]);
    let rows = ledger.rows(|_| true);
    assert!(
        rows[0]["note"].as_str().unwrap().contains("waiting for"),
        "{rows:?}"
    );
    Some(())
}

fn the_audit_warns_of_rewards_that_may_not_have_arrived(store: &str) -> Option<()> {
    let items = Items::start(Flask, &[])?;
    let ledger = Logged::start(store, &["--target", &items.url()]);
    let audit = |record: Value| {
        ledger
            .serving
            .post("/v1/audit", &json!({"books": [record]}).to_string())
            .1
    };
    items.set_faults(&json!({"status": 422, "apply": false}));
    ledger.claim(42, EVENT);
    ledger.settled();
    let report = audit(json!({"reward_event_id": EVENT, "amount": "500"}));
    assert!(
        report.contains("dead or discarded outbox rows exist: 1"),
        "{report}"
    );

    items.set_faults(&json!({}));
    let reason = r#"{"reason": "given by hand"}"#;
    assert_eq!(ledger.serving.post("/v1/outbox/1/discard", reason).0, 200);
    ledger.reverse(42, EVENT);
    ledger.settled();
    assert_eq!(ledger.serving.post("/v1/outbox/2/retry", reason).0, 200);
    ledger.settled();
    let report = audit(json!({"idempotency_key": format!("reverse/42/{EVENT}")}));
    assert!(
        report.contains("although their grant was discarded: 1"),
        "{report}"
    );
    Some(())
}

fn no_secret_reaches_a_row_an_export_or_the_log(store: &str) -> Option<()> {
    let dir = tempfile::tempdir().unwrap();
    let headers = dir.path().join("headers");
    fs::write(&headers, "X-Api-Key: zebra-header\n").unwrap();
    let items = Items::start(Express, &[])?;
    let url = format!(
        "http://me:zebra-password@{}/items?http_key=zebra%2Bquery",
        items.address
    );
    let options = [
        "--target",
        &url,
        "--target-header-file",
        headers.to_str().unwrap(),
    ];
    let ledger = Logged::start_in(store, &options, &[("REWARD_LEDGER_LOG", "trace")]);
    // The error page quotes the URL and the headers.
    items.set_faults(&json!({"status": 422, "apply": false}));
    ledger.claim(1, "daily");
    assert_eq!(ledger.settled(), ["dead not-done"]);
    drop(items);
    ledger.claim(2, "daily");
    let rows = ledger.rows(|rows| rows[1]["note"].as_str().unwrap().contains("refused"));
    assert!(
        rows[0]["note"].as_str().unwrap().contains("http_key=[redacted]"),
        "{rows:?}"
    );
    let export = ledger.serving.get("/v1/export").1;
    ledger.logged("will be retried");
    for text in [
        json!(rows).to_string(),
        export,
        ledger.serving.stop_and_read_log(),
    ] {
        // The second is the start of the Basic credentials.
        assert!(!text.contains("zebra") && !text.contains("bWU6emVicmE"), "{text}");
    }
    Some(())
}

fn only_a_grant_that_was_applied_is_reversed(store: &str) -> Option<()> {
    let items = Items::start(Flask, &[])?;
    let options = ["--target", &items.url(), "--target-tries", "1"];
    let ledger = Logged::start(store, &options);
    items.set_faults(&json!({"status": 422, "apply": false}));
    ledger.claim(42, EVENT);
    ledger.settled();
    items.set_faults(&json!({"status": 504}));
    ledger.claim(43, "daily");
    ledger.settled();
    items.set_faults(&json!({}));
    ledger.reverse(42, EVENT);
    ledger.reverse(43, "daily");
    let settled = ledger.settled();
    assert_eq!((items.gold(42), items.gold(43)), (0, 500));
    assert_eq!(
        settled,
        [
            "dead not-done",
            "dead unknown",
            "discarded not-done",
            "dead not-done"
        ]
    );
    ledger.logged("reverse/43/daily");
    let (status, problem) = ledger.serving.post("/v1/outbox/4/retry", r#"{"reason": "now"}"#);
    assert!(status == 409 && problem.contains("delivery-held"), "{problem}");
    ledger.stop();

    let all = run(store, &["outbox", "retry", "--all"]);
    refused(&all, "discard the grant");
    assert!(all.stderr.contains("2 requeued, 1 rejected"), "{all:#?}");
    let ledger = Logged::start(store, &options[..2]);
    assert_eq!(
        ledger.settled(),
        ["dead not-done", DELIVERED, "discarded not-done", DELIVERED]
    );
    assert_eq!((items.gold(42), items.gold(43)), (0, 0));
    Some(())
}

fn dead_letters_are_logged_and_retried_by_filter(store: &str) -> Option<()> {
    let items = Items::start(Flask, &[])?;
    let ledger = Logged::start(store, &["--target", &items.url()]);
    for (status, player, event) in [(400, -1, "daily-1"), (422, 2, "daily-1"), (422, 2, "weekly-1")] {
        items.set_faults(&json!({"status": status, "apply": false}));
        ledger.claim(player, event);
        ledger.settled();
        assert!(
            ledger
                .logged(&format!("grant/{player}/{event}"))
                .contains("dead letter")
        );
    }
    ledger.stop();
    let outbox = |words: &[&str]| {
        let exit = run(store, &[&["outbox"], words].concat());
        assert_eq!(exit.code, Some(0), "{exit:#?}");
        exit.stdout.lines().map(|line| &line[..1]).collect::<String>()
    };
    assert_eq!(outbox(&["list", "--player", "-1"]), "1");
    assert_eq!(outbox(&["list", "--kind", "reverse"]), "");
    assert_eq!(outbox(&["list", "--outcome", "unknown"]), "");
    assert_eq!(
        outbox(&["list", "--outcome", "not-done", "--kind", "grant"]),
        "123"
    );
    assert_eq!(
        outbox(&[
            "retry",
            "--all",
            "--note",
            "status 422",
            "--event-prefix",
            "daily"
        ]),
        "2"
    );
    for mistaken in [
        &["retry"] as &[&str],
        &["retry", "1", "--all"],
        &["retry", "1", "--player", "2"],
    ] {
        assert_eq!(run(store, &[&["outbox"], mistaken].concat()).code, Some(2));
    }
    assert_eq!(outbox(&["retry", "--all"]), "13");
    items.set_faults(&json!({}));
    assert_eq!(
        Logged::start(store, &["--target", &items.url()]).settled(),
        [DELIVERED; 3]
    );
    assert_eq!((items.gold(-1), items.gold(2)), (500, 1_000));
    Some(())
}
