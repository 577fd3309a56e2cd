//! `payout`, on each store and through a service.

use std::process::Stdio;

use serde_json::Value;

use crate::done;
use crate::program::{SOON, Serving, program, run};
use crate::stores::on_each_store;

const FILE: &str = include_str!("../../data/payout.csv");
const STATED: &str = "--event season-34-attendance --event new --event-prefix season-34: --new-item gold --new-item gems \
                      --max-new-players 5";
const TOTALS: &str = "--expect-total gold=13500 --expect-total gems=40";

fn pays_once_and_passes_its_audit(store: &str) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("season.csv");
    let file = path.to_str().unwrap();
    let stated = Vec::from_iter(STATED.split(' '));
    let pay = |token, totals: &str| {
        let words = ["payout", file, "--resource=lock:s34", "--fence-token", token];
        run(
            store,
            &[&words, &stated[..], &Vec::from_iter(totals.split(' '))].concat(),
        )
    };
    let results = || std::fs::read_to_string(format!("{file}.results.csv")).unwrap();

    std::fs::write(file, FILE.replace(",1000", ",1.000")).unwrap();
    let ambiguous = pay("1", TOTALS);
    assert!(
        ambiguous.code == Some(1) && ambiguous.stderr.contains(r#"row 3: amount "1.000""#),
        "{ambiguous:?}"
    );
    std::fs::write(file, FILE).unwrap();
    done(
        &run(store, &[&["payout", file, "--dry-run"], &stated[..]].concat()),
        "unpaid: 13500 gold in 2 rows",
    );
    let mut under_lock = program(store, &["payout", file]);
    let paid = under_lock
        .args(&stated)
        .args(TOTALS.split(' '))
        .env("LEASE_NAME", "lock:s34")
        .env("FENCE_TOKEN", "5")
        .output()
        .unwrap();
    assert!(paid.status.success(), "{paid:?}");
    assert!(results().ends_with("5,42,season-34-attendance,gems,20,applied,4,\n"));
    done(&pay("6", TOTALS), "replayed: 40 gems in 2 rows");
    done(
        &run(store, &["audit", "--expected", file]),
        "4 claims of 4 players",
    );

    std::fs::write(
        file,
        FILE.replace("12500", "12501").replace(
            "42,season-34-attendance,gems",
            "43,new,gems,1\n42,season-34-attendance,keys",
        ),
    )
    .unwrap();
    let totals = "--expect-total gold=13501 --expect-total gems=21 --expect-total keys=20";
    assert_eq!(pay("6", totals).code, Some(3));
    assert!(results().contains("12501,conflict") && results().contains("new,gems,1,unpaid"));
    let audit = run(store, &["audit", "--expected", file]);
    assert!(
        audit.code == Some(4) && audit.stdout.contains("3 violations"),
        "{audit:?}"
    );
    let overwrite = run(store, &["payout", file, "--dry-run", "--results", file]);
    assert_eq!(overwrite.code, Some(2));
}

#[tokio::test]
async fn a_payout_is_checked_paid_once_and_audited() {
    on_each_store(pays_once_and_passes_its_audit).await;
    let service = Serving::start("memory:");
    pays_once_and_passes_its_audit(&format!("http://{}", service.address));
}

fn wait_for_first_claim(service: &Serving) -> bool {
    (0..SOON.as_millis() / 5).any(|_| {
        std::thread::park_timeout(std::time::Duration::from_millis(5));
        service.get("/v1/claims/p0/s34").0 == 200
    })
}

#[test]
fn a_killed_payout_is_completed_by_the_next_run() {
    let (dir, service) = (tempfile::tempdir().unwrap(), Serving::start("memory:"));
    let (path, url) = (
        dir.path().join("season.csv"),
        format!("http://{}", service.address),
    );
    let rows = String::from_iter((0..2_000).map(|player| format!("p{player},s34,gold,5\n")));
    std::fs::write(&path, format!("player_id,reward_event_id,item,amount\n{rows}")).unwrap();
    let words = |token| {
        [
            "payout",
            path.to_str().unwrap(),
            "--resource",
            "lock",
            "--fence-token",
            token,
            "--event=s34",
            "--expect-total=10000",
            "--new-item=gold",
            "--max-new-players=2000",
        ]
    };
    let mut first = program(&url, &words("1")).stdout(Stdio::null()).spawn().unwrap();
    let has_begun = wait_for_first_claim(&service);
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(has_begun);
    done(&run(&url, &words("2")), "replayed: ");
    done(&run(&url, &["audit", "--json"]), r#""granted":"10000""#);
}

#[test]
fn a_file_can_be_posted() {
    let service = Serving::start("memory:");
    let pay = |query: &str, file: &str| {
        let stated = "event=season-34-attendance&event_prefix=season-34:&expect_total=gold=13500&expect_total=gems=40\
             &new_item=gold&new_item=gems&max_new_players=4";
        let (status, body) = service.post(&format!("/v1/payouts?resource=lock&{stated}&{query}"), file);
        (
            status,
            serde_json::from_str::<Value>(&body).unwrap()["results"][0]["result"].to_string(),
        )
    };
    assert_eq!(
        pay("fence_token=2&dry_run=true", FILE),
        (200, r#""unpaid""#.into())
    );
    assert_eq!(pay("fence_token=2", FILE), (200, r#""applied""#.into()));
    assert_eq!(pay("fence_token=1", FILE), (422, r#""stale-token""#.into()));
    assert_eq!(pay("fence_token=2", "no header").0, 400);
}
