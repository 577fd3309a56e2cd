//! Every route for claims has a grant's rules for source keys and missing values.

use reward_ledger::testing::server::execute;
use serde_json::{Value, json};

use super::spellings::post;
use crate::program::Serving;
use crate::reverse::{gold, on_each_backend, on_each_service};
use crate::{done, refused};

const ROUTES: [&str; 4] = ["claims", "bundles", "each", "all"];

/// Claims 500 gold by one of [`ROUTES`], with more `fields`. Returns the reply as text.
fn send(service: &Serving, route: &str, player: usize, event: &str, fields: &Value) -> String {
    let mut claim = fields.clone();
    for (field, value) in [
        ("resource", "lock"),
        ("fence_token", "7"),
        ("player_id", &player.to_string()),
        ("reward_event_id", event),
        ("attempt_id", &format!("{player}/{event}")),
    ] {
        claim[field] = json!(value);
    }
    if route == "bundles" {
        claim["items"] = json!([{ "item": "gems", "amount": 5 }, { "item": "gold", "amount": 500 }]);
    } else {
        (claim["item"], claim["amount"]) = (json!("gold"), json!(500));
    }
    let (status, reply) = match route {
        "each" | "all" => post(
            service,
            "/v1/claims/batch",
            &json!({ "mode": route, "claims": [claim] }),
        ),
        _ => post(service, &format!("/v1/{route}"), &claim),
    };
    format!("{status} {reply}")
}

#[track_caller]
fn says(reply: &str, text: &str) {
    assert!(reply.contains(text), "{text:?} is not in {reply}");
}

#[tokio::test]
async fn a_receipt_pays_once_on_every_route() {
    on_each_service(|service, run| {
        for (player, route) in (1..).zip(ROUTES) {
            let receipt = json!({ "source_key": route });
            let random = "purchase:5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";
            says(&send(service, route, player, random, &receipt), "claim_id");
            says(
                &send(service, route, player, "other", &receipt),
                r#""subject":"source_key""#,
            );
            done(&run(&format!("totals {player}")), "500 gold (500 granted");

            let pass = json!({ "source_key": format!("pass-{route}"), "source_once": false });
            for event in ["tier-1", "tier-2"] {
                says(&send(service, route, player, event, &pass), "claim_id");
            }
            // An older release stored this for a claim without `source_once`.
            let retry = json!({ "source_key": pass["source_key"] });
            says(&send(service, route, player, "tier-2", &retry), "claim_id");
            done(&run(&format!("totals {player}")), "1500 gold (1500 granted");
        }
    })
    .await;
}

#[tokio::test]
async fn a_receipt_pays_once_on_the_command_line() {
    on_each_backend(|run| {
        let buy = |event| run(&(gold("42", event) + " --source-key pi_1"));
        done(&buy("purchase:cs_1"), "applied");
        refused(&buy("purchase:pi_1"), "under another event id");
        done(&run("totals 42"), "500 gold (500 granted");
    })
    .await;
}

#[tokio::test]
async fn no_route_pays_an_id_with_a_missing_value() {
    on_each_service(|service, run| {
        for (player, route) in (1..).zip(ROUTES) {
            let place = if matches!(route, "each" | "all") {
                "claims[0]."
            } else {
                ""
            };
            for (event, fields, field) in [
                ("purchase:undefined", json!({}), "reward_event_id"),
                (
                    "purchase:",
                    json!({ "allow_random_event_id": true }),
                    "reward_event_id",
                ),
                ("quest-", json!({}), "reward_event_id"),
                ("purchase:1", json!({ "source_key": "stripe:null" }), "source_key"),
            ] {
                let reply = send(service, route, player, event, &fields);
                says(&reply, &format!(r#""field":"{place}{field}""#));
                says(&reply, "missing value");
            }
            done(&run(&format!("totals {player}")), "no claims");
            let random = json!({ "allow_random_event_id": true });
            says(&send(service, route, player, "video:x7Qp-", &random), "claim_id");
        }
    })
    .await;
}

#[tokio::test]
async fn no_command_pays_an_id_with_a_missing_value() {
    let dir = tempfile::tempdir().unwrap();
    let sheet = dir.path().join("season.csv");
    let rows = "player_id,reward_event_id,item,amount\n42,s34:rank-1,gold,500\n42,s34:undefined,gold,500\n";
    std::fs::write(&sheet, rows).unwrap();
    on_each_backend(|run| {
        done(
            &run(&(gold("42", "video:x7Qp-") + " --allow-random-event-id")),
            "applied",
        );
        for words in [
            gold("42", "purchase:undefined"),
            gold("42", "quest-"),
            gold("42", "pack") + " --also undefined=5",
            format!(
                "payout {} --resource lock --fence-token 7 --event-prefix s34: --expect-total 1000",
                sheet.display()
            ),
        ] {
            let exit = run(&words);
            assert!(
                exit.code != Some(0) && exit.stderr.contains("missing value"),
                "{words}: {exit:?}"
            );
        }
        done(&run("totals 42"), "500 gold (500 granted");
    })
    .await;
}

#[tokio::test]
async fn the_receipt_of_a_voided_event_pays_under_no_other() {
    on_each_service(|service, run| {
        for (player, route) in (1..).zip(ROUTES) {
            let receipt = json!({ "source_key": route, "source_once": true });
            done(
                &run(&format!("void {player} pack --before-grant --reason refund")),
                "voided",
            );
            for event in ["pack", "other"] {
                says(&send(service, route, player, event, &receipt), "voided");
            }
            done(&run(&format!("totals {player}")), "no claims");
        }
    })
    .await;
}

/// Runs statements on a new ledger, and checks the text or SQLSTATE that each returns.
async fn expect_in_sql(steps: &[(&str, &str)]) {
    let url = crate::ledger_in_own_schema().await;
    for (statement, expected) in steps {
        match execute(&url, &format!("SET search_path = ledger; {statement}")).await {
            Ok(rows) => assert_eq!(rows.join(" "), *expected, "{statement}"),
            Err(error) => {
                let error = format!("{error:?}");
                let is_sqlstate = expected.len() == 5;
                assert!(is_sqlstate && error.contains(expected), "{statement}: {error}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_in_sql_has_the_same_rules() {
    let claim = |event: &str, more: &str| {
        format!(r#"SELECT outcome FROM ledger_grant(42, '{event}', '{{"gold": 500}}', 'lock', 7{more})"#)
    };
    let pass = ", source_key => 'pass', source_once => false";
    expect_in_sql(&[
        (&claim("purchase:cs_1", ", source_key => 'pi_1'"), "applied"),
        (&claim("purchase:pi_1", ", source_key => 'pi_1'"), "FN003"),
        (&claim("tier-1", pass), "applied"),
        (&claim("tier-2", pass), "applied"),
        (&claim("tier-2", ", source_key => 'pass'"), "replayed"),
        (&claim("purchase:undefined", ""), "23514"),
        (&claim("quest-", ""), "23514"),
        (&claim("pack", ", source_key => 'stripe:null'"), "23514"),
        (&claim("pack", "").replace("gold", "undefined"), "23514"),
        (&claim("video:x7Qp-", ", allow_random_look => true"), "applied"),
        ("SELECT sum(amount)::text FROM reward_ledger", "2000"),
    ])
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_group_in_sql_voids_a_source_key_in_the_order_of_its_requests() {
    let group = |key: &str, events: [&str; 2]| {
        let requests = events.map(|event| {
            json!({ "player": "42", "event": event, "items": { "gold": 500 }, "source_key": key, "unfenced": true })
        });
        format!("SELECT outcome FROM ledger_grant_many('{}')", json!(requests))
    };
    expect_in_sql(&[
        (
            "SELECT outcome FROM ledger_void_event(42, 'pack', 'refund')",
            "voided",
        ),
        (&group("pi_1", ["pack", "a"]), "voided voided"),
        (&group("pi_2", ["b", "pack"]), "applied voided"),
        (
            "SELECT event_key FROM reward_void WHERE player_id = 0",
            "source_key pi_1",
        ),
        ("SELECT sum(amount)::text FROM reward_ledger", "500"),
    ])
    .await;
}
