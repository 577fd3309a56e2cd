//! A resource has seen a token above the cluster's counter.

use std::fs;

use lease_core::{Fence, FenceToken, LeaseName};
use reward_ledger::{Claim, ClaimOutcome, Ledger, MemoryStore, RewardEventId};
use serde_json::json;
use tests::cluster::{NODES, Trio, others};
use tests::http::Request;
use tests::{Exit, Launch, Node, run_repeating};

use super::{TOKENS_PER_DAY, acquire, expect_held};
use crate::client::runtime;

/// The lowest floor that is refused.
const FLOOR_LIMIT: u64 = 4_394_660_659_200_000;

fn raise(node: &Node, token: u64) -> Exit {
    let admin = format!("http://{}", node.admin());
    run_repeating(&[
        "cluster",
        "raise-token-floor",
        &token.to_string(),
        "--admin",
        &admin,
    ])
}

fn claim(token: u64) -> Claim {
    let fence = Fence::new(LeaseName::new("job").unwrap(), FenceToken::new(token).unwrap());
    let event = RewardEventId::builder("season", 42, format!("token-{token}"));
    Claim::builder(fence, 42, event.build().unwrap(), 500)
        .item("gold")
        .build()
        .unwrap()
}

/// The first token of a new store that has this `--token-floor`.
fn first_token(floor: u64) -> u64 {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path())
        .args(["--token-floor", &floor.to_string()])
        .start();
    acquire(&node, "job")
}

#[test]
fn a_real_token_left_in_the_settings_does_not_repeat_tokens_after_a_rebuild() {
    let real = acquire(&Launch::in_memory().start(), "job");
    let (first, rebuilt) = (first_token(real), first_token(real));
    assert!(real < first && first < rebuilt, "{real}, {first}, {rebuilt}");
    assert_eq!(first_token(0), 1);
}

#[test]
fn raising_the_floor_through_a_follower_ends_a_lockout() {
    let (runtime, ledger) = (runtime(), Ledger::open(MemoryStore::new()));
    let write = |token| runtime.block_on(ledger.claim(claim(token))).unwrap();
    let mut trio = Trio::form(NODES);
    let refused = acquire(trio.node(1), "before");
    // Ahead of the clock, or the election below would end the lockout by itself.
    let foreign = refused + TOKENS_PER_DAY;
    assert!(matches!(write(foreign), ClaimOutcome::Applied(_)));
    assert!(matches!(write(refused), ClaimOutcome::Stale { .. }));

    let leader = trio.leader();
    let [follower, other] = others(leader);
    raise(trio.node(follower), foreign).expect_clean();
    trio.kill(leader);
    trio.leader();
    let token = acquire(trio.node(other), "job");
    assert_eq!(token, foreign + 1);
    assert!(matches!(write(token), ClaimOutcome::Applied(_)));
    expect_held(trio.node(other), "before", refused);
}

#[test]
fn the_floor_never_falls_and_has_an_upper_bound() {
    let node = Launch::in_memory().start();
    let first = acquire(&node, "first");
    let lower = raise(&node, 5);
    lower.expect_clean();
    assert!(lower.stdout.contains(&format!("above {first};")), "{lower:#?}");
    for token in [FLOOR_LIMIT, u64::MAX] {
        raise(&node, token).expect_failure(&["must be below", "reset the resource's fence"]);
    }
    assert_eq!(acquire(&node, "second"), first + 1);

    raise(&node, FLOOR_LIMIT - 1).expect_clean();
    assert_eq!(acquire(&node, "third"), FLOOR_LIMIT);
}

#[test]
fn only_an_administrator_can_raise_the_floor() {
    let directory = tempfile::tempdir().unwrap();
    let users = directory.path().join("users");
    // The SHA-256 digests of the two passwords below.
    let text = "user default on nopass ~* +@hold\n\
                user support on #618fd6960a67876fd8a0e2a5893fbcca5ff68ef9b258a380cf513ce6238017d8 ~* +@hold +@force\n\
                user ops on #cd58223d4ff01ea0180213c4c838e49cdeb512a0f9ca5c03fe74f7c201ff3973 ~* +@admin\n";
    fs::write(&users, text).unwrap();
    let node = Launch::in_memory()
        .args(["--users-file".as_ref(), users.as_os_str()])
        .start();
    let first = acquire(&node, "first");
    let request = || Request::new("POST", "/v1/cluster/token-floor").json(json!({"above": first + 100}));
    let status_with = |password: &str| {
        let request = request().header("authorization", format!("Bearer {password}"));
        request.send(node.admin()).unwrap().status
    };

    assert_eq!(request().send(node.admin()).unwrap().status, 401);
    assert_eq!(status_with("wrong"), 401);
    assert_eq!(status_with("support-password"), 403);
    assert_eq!(acquire(&node, "second"), first + 1);

    assert_eq!(status_with("ops-password"), 200);
    assert_eq!(acquire(&node, "third"), first + 101);
}
