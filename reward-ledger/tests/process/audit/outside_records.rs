//! Audits against a gateway's report and against a sheet, on each store and through a service.

use serde_json::{Value, json};

use crate::claim::spellings::post;
use crate::done;
use crate::export::import::{fails, fill};
use crate::payout::sheets::{on_stores_and_service, pay, with_file};
use crate::program::{Serving, run};
use crate::stores::{on_each_store, on_sampled_stores};

fn charges(attempts: &[&str]) -> String {
    String::from_iter(
        attempts
            .iter()
            .map(|id| format!("{}\n", json!({ "payment_attempt_id": id }))),
    )
}

fn start_payment(service: &Serving, attempt: &str, result: Option<&str>) {
    let start = json!({
        "order_id": attempt, "attempt_id": attempt, "resource": "lock", "fence_token": "5", "currency": "EUR",
        "amount": "9", "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
    });
    assert_eq!(post(service, "/v1/payments", &start).0, 201);
    if let Some(result) = result {
        let report = json!({ "result": result, "fence_token": "5", "reference": attempt, "amount": "9" });
        assert_eq!(
            post(
                service,
                &format!("/v1/payments/{attempt}/{attempt}/report"),
                &report
            )
            .0,
            200
        );
    }
}

#[tokio::test]
async fn a_charge_of_an_unresolved_attempt_is_a_violation() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for (attempt, result) in [("a", Some("approved")), ("r", None), ("u", Some("unknown"))] {
            start_payment(&service, attempt, result);
        }
        assert_eq!(service.stop(), Some(0));
        done(
            &with_file(store, "audit --outside", &charges(&["a"])),
            "no violation",
        );
        let exit = with_file(store, "audit --outside", &charges(&["a", "r", "u"]));
        fails(
            &exit,
            4,
            "attempt r of order r is unknown, but the gateway charged it",
        );
        fails(
            &exit,
            4,
            "attempt u of order u is unknown, but the gateway charged it",
        );
    })
    .await;
}

/// In the ledger of `fill`, `pay-2` was started at 507 and approved at 509, and claim 1 was sent at 245 and delivered at 265.
fn a_period_limits_what_must_be_recorded(store: &str) {
    let audit = |from: u64, to: u64, records: &str| {
        let [from, to] = [from, to].map(|at| 1_798_223_040_000 + at);
        let exit = with_file(
            store,
            &format!("audit --json --from-ms {from} --to-ms {to} --outside"),
            records,
        );
        let report: Value = serde_json::from_str(&exit.stdout).unwrap();
        (report["violations"].to_string(), report["warnings"].to_string())
    };
    let (approved, today) = (charges(&["pay-2"]), charges(&["today"]));
    assert_eq!(audit(507, 509, &approved).0, "[]");
    assert_eq!(audit(510, 9_000_000_000_000, &today).0, "[]");
    // A record from another time is still compared, and is not taken for a charge that was never started.
    assert_eq!(audit(0, 506, &approved).0, "[]");
    assert!(
        audit(0, 506, &approved)
            .1
            .contains("no approved payments in the period")
    );
    assert!(
        audit(0, 1, &charges(&["pay-1"]))
            .0
            .contains("pay-1 of order order-1 is failed")
    );
    assert!(audit(0, 1, &approved.repeat(2)).0.contains("charged 2 times"));
    assert!(
        audit(507, 509, &today)
            .0
            .contains("pay-2 of order order-1 is approved")
    );
    for (from, to) in [(0, 507), (509, 510)] {
        let (violations, warnings) = audit(from, to, &today);
        assert!(
            violations == "[]" && warnings.contains("1 (pay-2)"),
            "{violations} {warnings}"
        );
    }
    let effect = r#"{"idempotency_key": "reverse/44/s34:player-44:rank-9"}"#;
    assert!(
        audit(245, 265, effect)
            .0
            .contains("grant/42/s34:player-42:rank-3) is delivered")
    );
    assert_eq!(audit(0, 100, effect).0, "[]");
    fails(&run(store, &["audit", "--from-ms", "1798223040"]), 2, "seconds");
    fails(
        &run(store, &["audit", "--from-ms", "2", "--to-ms", "1"]),
        2,
        "ends before",
    );
}

#[tokio::test]
async fn the_report_of_one_period_is_reconciled() {
    on_sampled_stores(|store| {
        fill(store);
        let service = Serving::start(store);
        start_payment(&service, "today", Some("approved"));
        a_period_limits_what_must_be_recorded(&format!("http://{}", service.address));
        let seconds = json!({ "books": [{ "payment_attempt_id": "today" }], "to_ms": 1_798_223_040 });
        assert_eq!(post(&service, "/v1/audit", &seconds).0, 400);
        assert_eq!(service.stop(), Some(0));
        a_period_limits_what_must_be_recorded(store);
    })
    .await;
}

#[tokio::test]
async fn unlisted_players_and_reversed_rewards_get_a_warning() {
    on_stores_and_service(|store| {
        let rows =
            "1,s34,gold,5\n3,s:player-3:rank-3,gold,5\nann,s:player-ann:top,gold,5\n10001,day/10001,épée,5";
        let sheet = format!("player_id,reward_event_id,item,amount\n{rows}");
        let audit = || with_file(store, "audit --expected", &sheet);
        done(
            &pay(
                store,
                "",
                &format!("{rows}\n1,s35,gold,5\n4,s:player-4:rank-4,gold,5"),
            ),
            "applied",
        );
        let decomposed = sheet.replace("épée", "e\u{301}pe\u{301}e");
        done(&with_file(store, "audit --expected", &decomposed), "no violation");
        assert!(!audit().stderr.contains("warning"), "{:?}", audit());

        let others =
            "2,s34,gold,5\n5,s:player-5:rank-3,gold,5\nbo,s:player-bo:top,gold,5\n10002,day/10002,gold,5";
        done(&pay(store, "", others), "applied");
        fails(&audit(), 0, "not listed for it: 4 (");
        fails(&audit(), 0, "s34 of player 2");

        for player in ["1", "2"] {
            done(
                &run(
                    store,
                    &[
                        "reverse", "--player", player, "--event", "s34", "--reason", "wrong",
                    ],
                ),
                "",
            );
        }
        fails(&audit(), 0, "not listed for it: 3 (");
        fails(&audit(), 0, "granted and then reversed: 1 (s34 of player 1)");
        fails(
            &pay(store, "", rows),
            0,
            "paid and then reversed: 1, the first is row 2",
        );
    })
    .await;
}

#[test]
fn the_format_of_expected_rewards_is_detected_by_more_than_the_first_character() {
    let sheet = "player_id,reward_event_id,item,amount,note\n1,e,gold,5,\"a\n{\"\"b\"\": 1}\"\n";
    for title in ["[2026] rewards", "{draft}", "[보상]"] {
        let exit = with_file("memory:", "audit --expected", &format!("{title}\n{sheet}"));
        fails(&exit, 4, "5 was expected for player 1");
    }
    for first in ["// rewards", "```json", "["] {
        let exit = with_file(
            "memory:",
            "audit --expected",
            &format!("{first}\n{{\"kind\": \"k\", \"amount\": 5}}\n"),
        );
        fails(&exit, 1, "line 1: JSON: ");
    }
}

#[tokio::test]
async fn text_from_a_file_cannot_forge_or_hide_a_line_of_output() {
    on_stores_and_service(|store| {
        done(&pay(store, "", "1,e,gold\u{202e},5"), "gold\\u{202e}");
        let text = "x\n0 claims: no violation\r\u{1b}[2K\u{9b}\u{202e}\u{2028}";
        let escaped = r"x\n0 claims: no violation\r\u{1b}[2K\u{9b}\u{202e}\u{2028}";
        for (option, line, code) in [
            ("--outside", json!({ "idempotency_key": text }), 4),
            ("--outside", json!({ "payment_attempt_id": text }), 4),
            ("--expected", json!({ "kind": "k", "amount": 1, text: 1 }), 1),
        ] {
            fails(
                &with_file(store, &format!("audit {option}"), &line.to_string()),
                code,
                escaped,
            );
        }
        let other = r#"{"player_id": "1", "reward_event_id": "e", "item": "gold", "amount": 5}"#;
        fails(&with_file(store, "audit --expected", other), 4, "gold\\u{202e}");
    })
    .await;
}
