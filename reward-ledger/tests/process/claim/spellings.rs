//! Requests that a person reads as equal, or that can be read in two ways, never pay twice.

use serde_json::{Value, json};

use crate::program::{Serving, run};
use crate::stores::on_each_store;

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
        "currency": "EUR-cent", "amount": "1999", "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
    });
    post(service, "/v1/payments", &body)
}

const SPELLINGS: [&str; 10] = [
    "s34:player-N:rank-3",
    "s34:player-N:Rank-3",
    "s34:player-N::rank-3",
    "s34::player-N:rank-3",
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
async fn the_command_line_names_the_earlier_spelling() {
    on_each_store(|store| {
        let service = Serving::start(store);
        let (first, second) = ("s:player-42:Quest", "s:player-42:quest");
        assert_eq!(claim(&service, 42, first).0, 201);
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
#[ignore = "needs PostgreSQL"]
async fn processes_that_race_on_postgres_let_one_spelling_through() {
    let store = crate::postgres_ledger().await;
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
        let event = |n| format!("s:player-1:{}quest-{round}", ":".repeat(n));
        assert_eq!(
            race(&|service, n| claim(service, 1, &event(n)).0),
            [201, 422, 422, 422]
        );
        let order = |n| format!("order-{round}{}", " ".repeat(n));
        let paid = race(&|service, n| pay(service, &order(n), &format!("{round}-{n}")).0);
        assert_eq!(paid, [201, 409, 409, 409]);
    }
}
