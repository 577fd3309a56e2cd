//! Requests that a person reads as equal, or that can be read in two ways, never pay twice.

use reward_ledger::testing::server::installed_or_skip;
use serde_json::{Value, json};

use crate::database;
use crate::program::{Serving, run};

/// Runs a test on a new sled ledger and a new PostgreSQL ledger.
pub(crate) async fn on_each_store(test: impl Fn(&str)) {
    let dir = tempfile::tempdir().unwrap();
    test(&format!("sled:{}", dir.path().display()));
    if installed_or_skip() {
        test(&database().await);
    }
}

pub(crate) fn post(service: &Serving, path: &str, body: &Value) -> (u16, Value) {
    let (status, body) = service.post(path, &body.to_string());
    (status, serde_json::from_str(&body).unwrap())
}

/// Each spelling has its own attempt id and its own lock, so that only the event id can prevent a second grant.
fn claim_body(player: i64, event: &str) -> Value {
    let id = format!("new/{player}/{event}");
    json!({
        "resource": id, "fence_token": "7", "player_id": player.to_string(), "reward_event_id": event,
        "item": "gold", "amount": "500", "attempt_id": id,
    })
}

pub(crate) fn claim(service: &Serving, player: i64, event: &str) -> (u16, Value) {
    post(service, "/v1/claims", &claim_body(player, event))
}

#[track_caller]
pub(crate) fn is_refused_for(service: &Serving, player: i64, event: &str, earlier: &str) {
    let (status, problem) = claim(service, player, event);
    assert_eq!(status, 422, "{event}: {problem}");
    assert_eq!(problem["type"], "urn:reward-ledger:problem:conflict");
    assert_eq!(problem["earlier_reward_event_id"], earlier);
}

pub(crate) fn pay(service: &Serving, order: &str, attempt: &str) -> (u16, Value) {
    let body = json!({
        "order_id": order, "attempt_id": attempt, "resource": format!("lock:{attempt}"), "fence_token": "7",
        "currency": "EUR-cent", "amount": "1999",
    });
    post(service, "/v1/payments", &body)
}

const SPELLINGS: [&str; 10] = [
    "s34:player-N:rank-3",
    "s34:player-N:Rank-3",
    "s34:player-N:rank-3:",
    ":s34::player-N:rank-3",
    "S34:PLAYER-N:RANK-3",
    "s34:Player-00N:rank-3",
    "s34:player-N:rank-3:V1",
    "s34:player-N:rank\u{2013}3",
    "s34:player-N:r\u{430}nk-3",
    "ｓ３４：player-N：Rank-3",
];

#[tokio::test]
async fn any_spelling_is_granted_first_and_no_other_after_it() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for (player, first) in (1..).zip(SPELLINGS) {
            let of_player = |id: &str| {
                id.replace("N:", &format!("{player}:"))
                    .replace("N：", &format!("{player}："))
            };
            let first = of_player(first);
            assert_eq!(claim(&service, 99, &first).0, 400, "{first} names another player");
            let (status, receipt) = claim(&service, player, &first);
            assert_eq!((status, &receipt["reward_event_id"]), (201, &json!(first)));
            for other in SPELLINGS.map(of_player).iter().filter(|other| **other != first) {
                is_refused_for(&service, player, other, &first);
            }
            assert_eq!(claim(&service, player, &first), (200, receipt.clone()));
            let (_, record) = service.get(&format!("/v1/claims/{player}/S34:player-{player}:rank-3::"));
            assert_eq!(
                serde_json::from_str::<Value>(&record).unwrap()["receipt"],
                receipt
            );
        }
        assert_eq!(service.stop(), Some(0));
        assert_eq!(run(store, &["audit"]).code, Some(0));
    })
    .await;
}

#[tokio::test]
async fn free_form_ids_keep_their_case_and_are_normalized() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for distinct in [
            "daily-a",
            "Daily-A",
            "s:player-1:a-3",
            "s:player-1:a_3",
            "추석-출석-2026",
            "caf\u{e9}",
        ] {
            assert_eq!(claim(&service, 1, distinct).0, 201, "{distinct}");
        }
        is_refused_for(&service, 1, "\u{110e}\u{116e}석-출석-2026", "추석-출석-2026");
        is_refused_for(&service, 1, "cafe\u{301}", "caf\u{e9}");
        assert_eq!(claim(&service, 2, "daily-a").0, 201, "another player");
    })
    .await;
}

#[tokio::test]
async fn batches_retries_and_the_command_line_name_the_earlier_spelling() {
    on_each_store(|store| {
        let service = Serving::start(store);
        let (first, second) = ("s:player-42:Quest", "s:player-42:quest");
        let batch = |mode| {
            let claims = [claim_body(42, first), claim_body(42, second)];
            post(
                &service,
                "/v1/claims/batch",
                &json!({ "mode": mode, "claims": claims }),
            )
        };
        let (status, all) = batch("all");
        assert_eq!(status, 422, "{all}");
        assert_eq!(all["refused"][0]["refusal"]["earlier_reward_event_id"], first);
        let (_, each) = batch("each");
        assert_eq!(each["results"][0]["outcome"], "applied");
        assert_eq!(each["results"][1]["refusal"]["earlier_reward_event_id"], first);

        let with_event = |attempt_of, event: &str| {
            let mut body = claim_body(42, attempt_of);
            body["reward_event_id"] = event.into();
            post(&service, "/v1/claims", &body)
        };
        assert_eq!(with_event(first, second).1["earlier_reward_event_id"], first);
        assert_eq!(with_event(second, first).0, 200, "the corrected request");
        assert_eq!(service.stop(), Some(0));
        let refused = crate::claim(store, "1", second, "500");
        assert!(
            refused.code == Some(3) && refused.stdout.contains(first),
            "{refused:?}"
        );
    })
    .await;
}

#[tokio::test]
async fn expected_amounts_apply_to_every_spelling() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for event in ["s:player-1:a:Gems:", "s:player-1:Rank-3"] {
            assert_eq!(claim(&service, 1, event).0, 201);
        }
        for (amount, violations) in [("500", "0"), ("5", "2")] {
            let books = json!({ "books": [
                { "kind": "gems", "amount": amount },
                { "reward_event_id": "S:player-1:rank-3", "amount": amount },
            ]});
            assert_eq!(
                post(&service, "/v1/audit", &books).1["violations_found"],
                violations
            );
        }
    })
    .await;
}

#[tokio::test]
async fn an_order_has_one_active_payment_in_all_its_spellings() {
    on_each_store(|store| {
        let service = Serving::start(store);
        let uuid = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";
        // Normalization expands this one to over 1,000 bytes.
        let long = "\u{fdfa}".repeat(40);
        let orders: [&[&str]; 7] = [
            &[
                "order-1",
                "order-1 ",
                " order-1",
                "order-1\u{a0}",
                "\u{feff}order\u{200b}-1",
                "ORDER-1",
            ],
            &["Ｏrder\u{2011}2", "order-2", "\u{43e}rder-2"],
            &["order  3", "order 3"],
            &[uuid, &uuid.to_uppercase()],
            &["ord_aB3"],
            &["ord_Ab3"],
            &[&long, &format!("{long} ")],
        ];
        for (number, spellings) in orders.iter().enumerate() {
            let attempt = format!("pay-{number}");
            assert_eq!(pay(&service, spellings[0], &attempt).0, 201);
            for other in &spellings[1..] {
                let (status, problem) = pay(&service, other, "second");
                assert_eq!(status, 409, "{other:?}");
                assert_eq!(problem["attempt"]["order_id"], spellings[0]);
                assert_eq!(pay(&service, other, &attempt).0, 200);
            }
        }
        assert!(service.get("/v1/payments/Order-1%20").1.contains("pay-0"));
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn processes_that_race_on_postgres_let_one_spelling_through() {
    let store = database().await;
    let services = [Serving::start(&store), Serving::start(&store)];
    for round in 0..15 {
        let race = |send: &(dyn Fn(&Serving, usize) -> u16 + Sync)| {
            let mut statuses = std::thread::scope(|scope| {
                let sent = [0, 1, 2, 3].map(|n| (n, &services[n % 2]));
                let sent = sent.map(|(n, service)| scope.spawn(move || send(service, n)));
                sent.map(|thread| thread.join().unwrap())
            });
            statuses.sort_unstable();
            statuses
        };
        let event = |n| format!("s:player-1:quest-{round}{}", ":".repeat(n));
        assert_eq!(
            race(&|service, n| claim(service, 1, &event(n)).0),
            [201, 422, 422, 422]
        );
        let order = |n| format!("order-{round}{}", " ".repeat(n));
        let paid = race(&|service, n| pay(service, &order(n), &format!("{round}-{n}")).0);
        assert_eq!(paid, [201, 409, 409, 409]);
    }
}

#[tokio::test]
async fn a_repeated_key_is_refused_on_every_route_and_at_any_depth() {
    on_each_store(|store| {
        let service = Serving::start(store);
        let good = claim_body(42, "week-34").to_string();
        let twice = good.replacen('{', r#"{"\u0061mount": "5","#, 1);
        let batch = format!(r#"{{"mode": "each", "claims": [{good}, {twice}]}}"#);
        let reason = r#"{"reason": "a", "reason": "a"}"#;
        for (path, body, field) in [
            ("claims", twice.as_str(), "amount"),
            ("claims/batch", &batch, "claims[1].amount"),
            ("audit", r#"{"a": [{"b": {"c": null, "c": 1}}]}"#, "a[0].b.c"),
            ("claims/42/week-34/reversal", reason, "reason"),
            ("fences/lock/reset", reason, "reason"),
            ("outbox/1/retry", reason, "reason"),
            ("outbox/1/discard", reason, "reason"),
            ("payments", &twice, "amount"),
            ("payments/a/b/report", reason, "reason"),
            ("payments/a/b/judgement", reason, "reason"),
        ] {
            let (status, problem) = service.post(&format!("/v1/{path}"), body);
            assert!(
                status == 400 && problem.contains("more than once"),
                "{path}: {problem}"
            );
            assert_eq!(serde_json::from_str::<Value>(&problem).unwrap()["field"], field);
        }
        assert_eq!(service.get("/v1/claims?player_id=1&player_id=42").0, 400);
        let saved = format!("\u{feff}{good}\r\n");
        assert_eq!(
            service.post("/v1/claims", &saved).0,
            201,
            "nothing was applied before"
        );
    })
    .await;
}
