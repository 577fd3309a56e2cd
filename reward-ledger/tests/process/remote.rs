//! The commands behave the same on a store and through the URL of a service.

use crate::program::{Serving, run};
use crate::stores::on_each_store;
use crate::{done, every_command_does_its_work, refused, rows};

const PLAYER: &str = "5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11";

fn support_commands_do_their_work(store: &str) {
    let run = |words: &str| run(store, &Vec::from_iter(words.split_whitespace()));
    let buy = |player: &str, event: &str| {
        run(&format!(
            "claim --resource lock --fence-token 7 --player {player} --event {event} --attempt {player}/{event} \
             --item gold --amount 500 --also gems=5 --source-key GPA.{event} --metadata sku=starter"
        ))
    };
    done(&buy(PLAYER, "pack-1"), "applied: claim 2: 500 gold");
    done(
        &buy(&PLAYER.to_lowercase(), "pack-1"),
        "replayed: claim 2: 500 gold",
    );
    refused(&buy("D5A3F0C19B7E2468", "pack-1"), "redeemed by another player");
    done(
        &run(&format!("get {PLAYER} pack-1#2")),
        "source key GPA.pack-1; sku=starter",
    );
    let void = format!("void {PLAYER} pack-2 --before-grant --reason refund");
    done(&run(&void), "voided: ");
    let voided = "voided: the event or its source key was voided: refund";
    refused(&buy(PLAYER, "pack-2"), voided);
    let found = run("find --source-key GPA.pack-1 --item gems");
    done(&found, "claim 1: 5 gems");
    done(
        &run("reverse --event-prefix pack- --item gold --dry-run"),
        "would-reverse: claim 2",
    );
    done(
        &run(&format!("totals {PLAYER}")),
        "500 gold (500 granted, 0 reversed)",
    );
    done(
        &run(&format!(
            "reverse --player {PLAYER} --event pack-1#2 --reason bug"
        )),
        "reversed: claim 2",
    );
    done(
        &run(&format!("void {PLAYER} pack-1 --reason refund")),
        "reversed: ",
    );
    done(
        &run(&format!("totals {PLAYER}")),
        "0 gems (5 granted, 5 reversed)\n0 gold",
    );
    assert_eq!(run("reverse --reason all").code, Some(2));
    assert_eq!(run("reverse --player 9 --reason none").code, Some(3));
    refused(&run("outbox retry 1"), "not a dead letter");
    refused(&run("outbox discard 99 --reason none"), "no such row");
    done(&run("audit"), "2 claims of 1 player, 2 reversals");

    let dir = tempfile::tempdir().unwrap();
    let (copy, file) = (
        format!("sled:{}/copy", dir.path().display()),
        dir.path().join("export"),
    );
    done(&run(&format!("export --to {}", file.display())), "");
    done(
        &crate::run(&copy, &["import", "--from", file.to_str().unwrap()]),
        "rows imported",
    );
    let lines = |export: &str| {
        rows(export)
            .into_iter()
            .filter(|row| !row.contains("reversal_delivery"))
            .collect::<Vec<_>>()
    };
    let exported = lines(&std::fs::read_to_string(file).unwrap());
    assert!(exported.iter().any(|row| row.contains(r#""row":"void""#)));
    assert_eq!(lines(&crate::run(&copy, &["export"]).stdout), exported);
}

#[tokio::test]
async fn support_commands_work_on_each_store() {
    on_each_store(support_commands_do_their_work).await;
}

#[test]
fn commands_reach_a_served_sled_ledger_by_its_url() {
    for commands in [every_command_does_its_work, support_commands_do_their_work] {
        let dir = tempfile::tempdir().unwrap();
        let store = crate::sled_ledger(dir.path());
        let service = Serving::start(&store);
        assert!(run(&store, &["audit"]).stderr.contains("URL"));
        commands(&format!("http://{}", service.address));
    }
}

#[test]
fn a_service_is_sent_its_token_and_a_wrong_url_is_no_missing_claim() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("token");
    std::fs::write(&path, "a-token-of-some-length\n").unwrap();
    let file = path.to_str().unwrap();
    let service = Serving::start_with(
        "memory:",
        &["--token-file", file, &crate::program::app_token(dir.path())],
    );
    let url = format!("http://{}", service.address);
    let payment = r#"{"order_id": "o", "attempt_id": "pay-1", "resource": "r", "fence_token": 1, "amount": 99,
        "gateway": {"name": "a", "key_lifetime_ms": "86400000"}}"#;
    let started = service.ask(
        "POST",
        "/v1/payments",
        Some("Bearer a-token-of-some-length"),
        payment,
    );
    assert_eq!(started.unwrap().0, 201);
    done(
        &run(
            &url,
            &["payments", "--status", "ready", "--store-token-file", file],
        ),
        "pay-1: 99",
    );
    let without = run(&url, &["payments"]);
    assert!(
        without.code == Some(1) && without.stderr.contains("--store-token-file"),
        "{without:?}"
    );
    let elsewhere = run(
        &format!("{url}/other"),
        &["get", "1", "e", "--store-token-file", file],
    );
    assert!(
        elsewhere.code == Some(1) && elsewhere.stderr.contains("check the URL"),
        "{elsewhere:?}"
    );
    assert_eq!(run(&url, &["migrate"]).code, Some(2));
}
