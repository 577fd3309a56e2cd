//! A payout pays only the event ids that its command or request names.

use serde_json::{Value, json};

use super::sheets::{on_stores_and_service, pay, pay_as_given};
use crate::done;
use crate::export::import::fails;
use crate::program::{Serving, run};

const STATED: &str = "--expect-total 15 --new-item gold --max-new-players 3";
/// What a fill handle makes of `season-34`.
const FILLED: &str = "1,season-34,gold,5\n2,season-35,gold,5\n3,season-36,gold,5";

#[tokio::test]
async fn a_filled_column_pays_nothing_and_its_correction_pays_once() {
    on_stores_and_service(|store| {
        let pay = |options: &str, rows: &str| pay_as_given(store, &format!("{STATED} {options}"), rows);
        done(
            &pay("--dry-run", FILLED),
            "event season-35: 0 rows paid, 1 unpaid\nevent season-36: ",
        );
        let unnamed = pay("", FILLED);
        fails(
            &unnamed,
            2,
            "--event ID or --event-file FILE, or their common start with --event-prefix",
        );
        assert!(!format!("{unnamed:?}").contains("season"), "{unnamed:#?}");
        for options in ["--event season-34", "--event season-34 --dry-run"] {
            fails(
                &pay(options, FILLED),
                1,
                "row 3: reward_event_id \"season-35\": is not among the named",
            );
        }
        done(&run(store, &["audit"]), "0 claims");

        let corrected = FILLED.replace("-35", "-34").replace("-36", "-34");
        for result in ["applied", "replayed"] {
            let expected = format!("{result}: 15 gold in 3 rows\nevent season-34: 3 rows paid, 0 unpaid\n");
            done(&pay("--event season-34", &corrected), &expected);
        }
    })
    .await;
}

#[test]
fn event_ids_are_named_in_a_text_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("events.txt");
    let pay = |text: &[u8], options: &str| {
        std::fs::write(&path, text).unwrap();
        pay_as_given(
            "memory:",
            &format!("{STATED} --event-file {} {options}", path.display()),
            FILLED,
        )
    };
    let two = "\u{feff}season-34 \r\n\r\nseason-35";
    let utf16 = Vec::from_iter(two.encode_utf16().flat_map(u16::to_le_bytes));
    for text in [two.as_bytes(), &utf16] {
        fails(&pay(text, ""), 1, "row 4: reward_event_id \"season-36\"");
        done(&pay(text, "--event season-36"), "applied: 15 gold");
    }
    fails(&pay(b"\n", "--dry-run"), 1, "events.txt is empty");
    fails(
        &pay(b"season-34\nseason-35 season-36\n", ""),
        1,
        "events.txt line 2: ",
    );
    fails(&pay(b"f\xeate\n", ""), 1, "line 1: not UTF-8");
    let overwrite = format!("--event season-36 --results {}", path.display());
    fails(
        &pay(two.as_bytes(), &overwrite),
        2,
        "would overwrite an input file",
    );
    assert_eq!(std::fs::read_to_string(&path).unwrap(), two);
}

#[test]
fn a_run_lists_its_first_20_event_ids() {
    let service = Serving::start("memory:");
    let url = format!("http://{}", service.address);
    done(&pay(&url, "", "1,s:1,gold,5"), "applied");
    let rows =
        String::from_iter((1..=25).map(|n| format!("{n},s:{n},gold,5\n"))) + "2,s:1,gold,5\n3,s:1,gold,0";
    let stated = "--event-prefix s: --expect-total 130 --max-new-players 24";
    let dry_run = pay_as_given(&url, &format!("{stated} --dry-run"), &rows);
    done(
        &dry_run,
        "event s:1: 1 row paid, 1 unpaid\nevent s:2: 0 rows paid, 1 unpaid\n",
    );
    done(
        &dry_run,
        "event s:20: 0 rows paid, 1 unpaid\nthese are the first 20 of 25 event ids\n",
    );

    let paid = pay_as_given(&url, &format!("{stated} --json"), &rows);
    let summary: Value = serde_json::from_str(&paid.stdout).unwrap();
    assert_eq!(
        summary["events"][0],
        json!({ "reward_event_id": "s:1", "paid_rows": "2", "unpaid_rows": "0" })
    );
    assert_eq!(summary["event_count"], "25");
    fails(&pay_as_given(&url, "--event-prefix s", &rows), 2, "end in `:`");
}

#[test]
fn an_upload_names_its_event_ids() {
    let service = Serving::start("memory:");
    let post = |query: &str| {
        let path = format!(
            "/v1/payouts?resource=lock&fence_token=1&expect_total=15&new_item=gold&max_new_players=3{query}"
        );
        let (status, body) = service.post(&path, &format!("player_id,reward_event_id,item,amount\n{FILLED}"));
        (status, serde_json::from_str::<Value>(&body).unwrap())
    };
    for (query, field) in [
        ("", "event"),
        ("&event=", "event"),
        ("&event_prefix=season-", "event_prefix"),
        ("&event=season-34", "body"),
    ] {
        let (status, problem) = post(query);
        assert_eq!((status, &problem["field"]), (400, &field.into()), "{query}");
    }
    assert_eq!(
        post("&dry_run=true").1["summary"]["events"][2]["unpaid_rows"],
        "1"
    );
    let (status, paid) = post("&event=season-34&event=season-35&event=season-36");
    assert_eq!(
        (status, &paid["summary"]["events"][2]["paid_rows"]),
        (200, &"1".into())
    );
}
