//! A payout pays what its author has stated: on each store, directly and through a service with the application's token.

use std::io::Write as _;

use serde_json::Value;

use super::sheets::{on_stores_and_service, pay, pay_as_given, with_file};
use crate::export::import::fails;
use crate::program::{Exit, Serving, app_token, read_answer, run};
use crate::stores::{on_each_store, on_sampled_stores};
use crate::{done, refused};

const WORKBOOK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/ranking.xlsx");
const RANKING: &str = "--event s34 --column player_id=Player --bundle-column gold --bundle-column gems \
                       --expect-total gold=13500 --expect-total gems=20 --expect-rows 3";
const NEW: &str = "--new-item gold --new-item gems --max-new-players 2";

/// A ledger, and the options with which an application reaches it.
struct Target<'a> {
    store: &'a str,
    access: &'a str,
}

impl Target<'_> {
    fn run(&self, line: &str) -> Exit {
        let words = line.split_whitespace().chain(self.access.split_whitespace());
        run(self.store, &Vec::from_iter(words))
    }

    /// Pays rows of the event `s34`.
    fn pay(&self, options: &str, rows: &str) -> Exit {
        pay_as_given(
            self.store,
            &format!("{} --event s34 {options}", self.access),
            rows,
        )
    }

    /// Pays rows whose items and players may all be new.
    fn seed(&self, rows: &str) {
        done(&pay(self.store, self.access, rows), "applied");
    }
}

async fn on_each_target(test: impl Fn(&Target<'_>)) {
    on_each_store(|store| test(&Target { store, access: "" })).await;
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let (application, operator) = (app_token(dir.path()), dir.path().join("token"));
        std::fs::write(&operator, "the-token-of-the-operator").unwrap();
        let service = Serving::start_with(store, &[&application, "--token-file", operator.to_str().unwrap()]);
        test(&Target {
            store: &format!("http://{}", service.address),
            access: &application.replace("--app-token-file", "--store-token-file"),
        });
    })
    .await;
}

#[tokio::test]
async fn a_file_that_is_cut_off_or_repeats_a_row_pays_nothing() {
    on_each_target(|target| {
        target.seed("1,welcome,gold,1\n2,welcome,gold,1");
        fails(
            &target.pay("", "1,s34,gold,15"),
            2,
            "an expected total is missing",
        );
        fails(
            &target.pay("--expect-total 1500", "1,s34,gold,15"),
            1,
            "add up to 15,",
        );
        done(&target.pay("--dry-run", "1,s34,gold,15"), "unpaid: 15 gold");
        let repeated = "1,s34,gold,500\n2,s34,gold,500\n1,s34,gold,500";
        fails(
            &target.pay("--expect-total 1500", repeated),
            1,
            "row 4: player 1 already has s34 in row 2",
        );
        let file = format!("player_id,reward_event_id,item,amount\n{repeated}");
        let audit = with_file(
            target.store,
            &format!("audit {} --expected", target.access),
            &file,
        );
        fails(&audit, 1, "row 4: player 1 already has");
        done(&target.run("totals 1"), "1 gold (1 granted");
    })
    .await;
}

#[tokio::test]
async fn an_item_that_the_ledger_has_never_had_needs_its_name() {
    on_each_target(|target| {
        target.seed("1,welcome,gold,1\n2,welcome,gold,1");
        let rows = "1,s34,gold,5\n2,s34,Gold,5";
        for options in [
            "--dry-run",
            "--expect-total gold=5 --expect-total Gold=5",
            "--expect-total gold=5 --expect-total Gold=5 --new-item GOLD",
        ] {
            let exit = target.pay(options, rows);
            refused(&exit, "new-item: 5 Gold in 1 row\nunpaid: 5 gold");
            fails(
                &exit,
                3,
                "never had the item \"Gold\"; correct it, or name it with --new-item",
            );
        }
        done(&target.run("totals 1"), "1 gold (1 granted");
        for result in ["applied", "replayed"] {
            let exit = target.pay(
                "--expect-total gold=5 --expect-total Gold=5 --new-item Gold",
                rows,
            );
            done(&exit, &format!("{result}: 5 Gold"));
        }
    })
    .await;
}

#[tokio::test]
async fn players_whom_the_ledger_has_never_had_are_listed_and_limited() {
    let id = |n: u64| 76_561_198_000_000_037 + 1_000 * n;
    let sheet = |event: &str, rounded: u64| {
        let player = |n| if n < rounded { id(n) - 37 } else { id(n) };
        String::from_iter((0..40).map(|n| format!("{},{event},gold,5\n", player(n))))
    };
    on_each_target(|target| {
        target.seed(&sheet("welcome", 0));
        let dry_run = target.pay("--dry-run", &sheet("s34", 28));
        refused(
            &dry_run,
            "40 rows for 40 players, 28 of them new\nnew-player: 140 gold in 28 rows",
        );
        for n in 0..28 {
            refused(&dry_run, &format!("new player: {}\n", id(n) - 37));
        }
        let exit = target.pay("--expect-total 200 --max-new-players 27", &sheet("s34", 28));
        fails(
            &exit,
            3,
            "(new players: 28, allowed: 27); check the ids, or raise --max-new-players",
        );
        done(&target.run(&format!("totals {}", id(39))), "5 gold (5 granted");

        for result in ["applied", "replayed"] {
            let exit = target.pay("--expect-total 200 --max-new-players 1", &sheet("s34", 1));
            done(&exit, &format!("{result}: 200 gold"));
        }
    })
    .await;
}

#[tokio::test]
async fn a_retyped_event_id_is_found_with_any_token() {
    on_each_target(|target| {
        target.seed("1,S34,gold,5");
        fails(
            &target.pay("--expect-total 5", "1,s34,gold,5"),
            3,
            "resembles claim",
        );
    })
    .await;
}

#[tokio::test]
async fn a_workbook_with_a_column_for_each_item_is_paid_in_one_run() {
    on_each_target(|target| {
        let dir = tempfile::tempdir().unwrap();
        let results = dir.path().join("results.csv");
        let pay = |options: &str| {
            let fixed = format!("{WORKBOOK} {RANKING} {NEW} --results {}", results.display());
            target.run(&format!("payout {fixed} --resource lock --fence-token 1 {options}"))
        };
        fails(&pay(""), 1, r#"the sheets ["Steam", "Accounts"]; name one with --sheet"#);
        fails(&pay("--sheet Accounts"), 1, "cell B3: player_id 1001: is a number");
        for (options, result) in [("--dry-run", "unpaid"), ("", "applied"), ("", "replayed")] {
            let totals = format!(
                "{result}: 20 gems in 1 row\n{result}: 13500 gold in 2 rows\nzero: 0 gems in 2 rows\nzero: 0 gold in 1 row"
            );
            done(&pay(&format!("--sheet Steam {options}")), &totals);
        }
        let totals = target.run("totals 76561198000000001");
        done(&totals, "20 gems (20 granted");
        done(&totals, "12500 gold (12500 granted");
    })
    .await;
}

#[test]
fn a_filtered_row_is_not_paid_but_is_audited() {
    let target = Target {
        store: "memory:",
        access: "",
    };
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/filtered.xlsx");
    let stated = "--event s34 --expect-total 1800 --new-item gold --max-new-players 3";
    for options in ["--dry-run", "--unfenced --results /dev/null"] {
        fails(
            &target.run(&format!("payout {file} {stated} {options}")),
            1,
            "\nrow 3 is hidden or filtered out",
        );
    }
    let audit = target.run(&format!("audit --expected {file}"));
    assert!(
        audit.code == Some(4) && audit.stdout.contains("3 violations"),
        "{audit:#?}"
    );
}

#[test]
fn each_of_several_items_needs_its_total() {
    let (service, rows) = (Serving::start("memory:"), "1,s34,gems,12500\n2,s34,gold,1000");
    let target = Target {
        store: &format!("http://{}", service.address),
        access: "",
    };
    target.seed("1,welcome,gold,1\n2,welcome,gems,1");
    fails(
        &target.pay("--expect-total 13500", rows),
        2,
        "--expect-total ITEM=N, once for each item",
    );
    fails(
        &target.pay("--expect-total gold=13500", rows),
        1,
        "\"gold\" add up to 1000",
    );
    let (status, problem) = service.post(
        "/v1/payouts?resource=lock&fence_token=1&event=s34&expect_total=13500",
        &format!("player_id,reward_event_id,item,amount\n{rows}"),
    );
    assert!(status == 400 && problem.contains("ITEM=N"), "{problem}");
    done(
        &target.pay("--expect-total 13500 --dry-run", rows),
        "0 rows paid, 2 unpaid",
    );
}

#[tokio::test]
async fn a_workbook_is_uploaded_and_audited() {
    on_sampled_stores(|store| {
        done(&run(store, &["settings", "--player-id-type", "integer"]), "integer");
        let service = Serving::start(store);
        let upload = |totals: &str| {
            let path = format!(
                "/v1/payouts?resource=lock&fence_token=1&sheet=Accounts&event=s34&player_id_column=Player\
                 &bundle_column=gold&bundle_column=gems=Gems&new_item=gold&new_item=gems&max_new_players=2{totals}"
            );
            let (mut socket, file) = (service.connect(), std::fs::read(WORKBOOK).unwrap());
            let head = format!(
                "POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                file.len()
            );
            socket.write_all(&[head.as_bytes(), &file].concat()).unwrap();
            let (status, body) = read_answer(&mut socket).unwrap();
            (status, serde_json::from_str::<Value>(&body).unwrap())
        };
        for totals in ["", "&expect_total=13520"] {
            let (status, problem) = upload(totals);
            assert_eq!((status, &problem["field"]), (400, &"expect_total".into()));
        }
        let url = format!("http://{}", service.address);
        let audit = || Target { store: &url, access: "" }.run(&format!("audit --expected {WORKBOOK} {RANKING} --sheet Accounts"));
        assert!(audit().stdout.contains("3 violations"));

        let (status, paid) = upload("&expect_total=gold=13500&expect_total=gems=20");
        assert_eq!((status, &paid["summary"]["new_players"]), (200, &["1001", "1002"].into()));
        done(&audit(), "3 claims of 2 players");
    })
    .await;
}

#[tokio::test]
async fn an_audit_through_a_service_takes_more_rows_than_fit_in_one_request() {
    // The audit ignores spaces after an amount. With them, few lines exceed 16 MiB.
    let amount = format!("5{}", " ".repeat(30_000));
    let line = |player| format!(r#"{{"player_id":"p{player}","reward_event_id":"s34","amount":"{amount}"}}"#);
    let expected = Vec::from_iter((1..=601).map(line)).join("\n");
    // The claims fill two pages. Player 0 is not listed, 600 gets too much, and 601 gets nothing.
    let rows =
        String::from_iter((0..600).map(|player| format!("p{player},s34,gold,5\n"))) + "p600,s34,gold,6";
    on_sampled_stores(|store| {
        done(&pay(store, "", &rows), "applied");
        let audit = |store: &str| {
            let exit = with_file(store, "audit --json --expected", &expected);
            assert_eq!(exit.code, Some(4), "{}", exit.stderr);
            serde_json::from_str::<Value>(&exit.stdout).unwrap()
        };
        let direct = audit(store);
        assert_eq!(direct["violations_found"], "2");
        assert!(direct["warnings"].to_string().contains("not listed for it: 1 ("));
        let service = Serving::start(store);
        assert_eq!(audit(&format!("http://{}", service.address)), direct);
    })
    .await;
}

#[tokio::test]
async fn a_paid_row_that_is_corrected_to_zero_is_a_conflict_until_it_is_voided() {
    on_each_target(|target| {
        target.seed("1,welcome,gold,1\n2,s34,gold,200");
        let corrected = || target.pay("--expect-total 200", "1,s34,gold,200\n2,s34,gold,0");
        refused(&corrected(), "conflict: 0 gold in 1 row\nunpaid: 200 gold");
        done(&target.run("totals 1"), "1 gold (1 granted");
        done(&target.run("void 2 s34 --reason mistake"), "reversed");
        done(&corrected(), "applied: 200 gold in 1 row\nzero: 0 gold");
    })
    .await;
}

#[tokio::test]
async fn an_audit_compares_a_row_with_all_items_of_its_event() {
    on_stores_and_service(|store| {
        let columns = "--event s34 --bundle-column gold --bundle-column gems";
        let sheet = |amounts: &str| format!("player_id,gold,gems\n1,{amounts}\n2,0,0\n");
        let totals = "--expect-total gold=100 --expect-total gems=5";
        let words = format!("payout --resource lock --fence-token 1 {columns} {totals} {NEW}");
        done(&with_file(store, &words, &sheet("100,5")), "applied: 100 gold");
        let audit = |amounts| with_file(store, &format!("audit {columns} --expected"), &sheet(amounts));
        done(&audit("100,5"), "no violation");
        for (amounts, count, violation) in [
            (
                "0,5",
                "1 violation",
                "granted 100 of \"gold\" to player 1, but none",
            ),
            (
                "100,0",
                "1 violation",
                "granted 5 of \"gems\" to player 1, but none",
            ),
            ("0,0", "2 violations", "but none was expected"),
            (
                "101,5",
                "1 violation",
                "granted 100 for s34, but 101 was expected",
            ),
        ] {
            let exit = audit(amounts);
            fails(&exit, 4, violation);
            assert!(exit.stdout.contains(count), "{exit:#?}");
        }
    })
    .await;
}
