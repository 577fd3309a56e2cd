//! Every command that writes is logged with its operator.

use std::fs;

use crate::done;
use crate::export::import::sled;
use crate::frameworks::Logged;
use crate::payout::sheets::pay;
use crate::program::program;

/// Each command, and a part of the service's log entry for it.
const COMMANDS: [(&str, &str); 9] = [
    (
        "payout payout.csv --resource lock --fence-token 1 --event season-34-attendance --event-prefix season-34: \
         --expect-total gold=13500 --expect-total gems=40 --new-item gold --new-item gems \
         --max-new-players 4",
        "applied=4 amount=13540 first=",
    ),
    (
        "claim --resource lock --fence-token 1 --player 1 --event a --amount 7 --attempt a",
        "applied=1 amount=7",
    ),
    (
        "claim --resource lock --fence-token 1 --player 1 --event b --item gold --amount 7 --attempt b --also gems=2",
        "applied=2 amount=9",
    ),
    ("reverse --event a --reason test", "/v1/reversals"),
    ("void 1 b --reason test", "/void?player_id=1&reward_event_id=b"),
    ("fence reset lock --reason test", "/reset?resource=lock"),
    ("outbox discard 1 --reason test", "/v1/outbox/1/discard"),
    ("outbox retry 1 --reason test", "/v1/outbox/1/retry"),
    ("outbox prune --older-than 1d", "/v1/outbox/prune"),
];

/// Runs a command that must succeed, in an otherwise empty environment, and returns its error output.
fn run_as(operator: &str, store: &str, line: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("payout.csv"), include_str!("../data/payout.csv")).unwrap();
    let mut command = program(store, &Vec::from_iter(line.split(' ')));
    command
        .current_dir(&dir)
        .env_clear()
        .env("REWARD_LEDGER_OPERATOR", operator);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn the_service_logs_each_command_that_writes() {
    let service = Logged::start("memory:", &[]);
    let url = format!("http://{}", service.serving.address);
    for (line, _) in COMMANDS {
        run_as("민지", &url, line);
    }
    let log = service.logged("/v1/outbox/prune");
    for (line, entry) in COMMANDS {
        let parts = ["name=\"민지\"", entry, "operator action status=20"];
        let entries = log
            .lines()
            .filter(|it| parts.iter().all(|part| it.contains(part)));
        assert_eq!(entries.count(), 1, "{line}\n{log}");
    }
    run_as("", &url, "payout payout.csv --dry-run");
    service.logged("name=\"unknown\" method=POST uri=\"/v1/claims/batch\" dry_run=true");
}

#[test]
fn a_command_that_writes_to_the_storage_logs_itself() {
    let dir = tempfile::tempdir().unwrap();
    let store = crate::created(sled(dir.path()));
    for (line, _) in COMMANDS {
        let (command, _) = line.split_once(" --").unwrap();
        let log = run_as("on call", &store, line);
        assert!(
            log.contains(&format!("operator action name=\"on call\" command={command:?}")),
            "{log}"
        );
    }
    assert!(!run_as("on call", &store, "payout payout.csv --dry-run").contains("operator action"));
}

#[test]
fn a_payout_with_the_applications_token_is_paid_and_logged() {
    let dir = tempfile::tempdir().unwrap();
    let [operator, application] = ["operator", "application"].map(|role| {
        let path = dir.path().join(role);
        fs::write(&path, format!("the-token-of-the-{role}")).unwrap();
        path.display().to_string()
    });
    let service = Logged::start(
        "memory:",
        &["--token-file", &operator, "--app-token-file", &application],
    );
    let url = format!("http://{}", service.serving.address);
    let exit = pay(&url, &format!("--store-token-file {application}"), "1,s34,gold,5");
    done(&exit, "applied: 5 gold");
    assert!(service.logged("applied=1 amount=5").contains("role=Application"));
}
