//! A reversal that did not reach the wallet is not reported as done.

use reward_ledger::{Ledger, PostgresStore, Reason, ReversalOutcome, RewardEventId, VoidOutcome};
use serde_json::json;
use test_servers::sweep::sample;

use super::shop::{GOLD, shop};
use super::{Service, fails, run, sql};
use crate::claim::spellings::post;
use crate::{done, refused};

/// The first 60 players spend too much to pay a refund.
const SPEND: &str = "UPDATE wallet SET balance = 100 WHERE player <= 60";

fn refund() -> Reason {
    Reason::new("refund").unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_bulk_reversal_and_every_read_name_what_is_owed() {
    for through_service in sample(1, [false, true]) {
        let store = shop(100).await;
        sql(&store, SPEND).await;
        let service = Service::start(&store, "");
        let url = format!("http://{}", service.http.address);
        let ledger = if through_service { &url } else { &store };
        for (options, outcome) in [("", "reversed"), ("--expect 100", "already-reversed")] {
            let exit = run(
                ledger,
                &format!("reverse --event pack --reason mistake {options}"),
            );
            refused(&exit, "still owed: claim 60: 500 gold to player 60");
            let totals = format!(
                "total {outcome}: 20000 gold in 40 claims\ntotal still owed: 30000 gold in 60 claims"
            );
            assert!(exit.stderr.contains(&totals), "{exit:#?}");
            assert_eq!(sql(&store, GOLD).await, ["6000"]);
        }
        for (line, expected) in [
            ("get 1 pack", "still owed: 500 gold (dead letter 101: "),
            ("find --player 1", "wallet_balance_check"),
            ("totals 1", "0 gold (500 granted, 500 reversed, 500 still owed)"),
            ("totals 61", "0 gold (500 granted, 500 reversed)"),
            ("reverse --player 1 --dry-run", "still owed"),
            ("audit", "30000 still owed"),
            ("audit --json", "still owed: 30000 gold"),
        ] {
            done(&run(ledger, line), expected);
        }

        sql(&store, "UPDATE wallet SET balance = 600 WHERE player = 1").await;
        done(&run(ledger, "outbox retry 101"), "credited");
        done(&run(ledger, "outbox discard 102 --reason forgiven"), "discarded");
        done(&run(ledger, "void 1 pack --reason again"), "reversed");
        done(&run(ledger, "audit"), "29000 still owed");
        assert_eq!(sql(&store, GOLD).await, ["6000"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_refund_and_its_repeat_name_what_is_owed() {
    let store = shop(10).await;
    sql(&store, SPEND).await;
    let service = Service::start(&store, "");
    let url = format!("http://{}", service.http.address);
    let ledger = Ledger::open(PostgresStore::open(&store).await.unwrap());
    let pack = RewardEventId::parse("pack").unwrap();
    for _first_then_repeat in 0..2 {
        for (store, subject) in [
            (&store, "1 pack"),
            (&store, "--source-key pi_2"),
            (&url, "3 pack"),
            (&url, "--source-key pi_4"),
        ] {
            refused(
                &run(store, &format!("void {subject} --reason refund")),
                "still owed: 500 gold",
            );
        }
        for (path, body) in [
            ("/v1/claims/5/pack/void", json!({ "reason": "refund" })),
            ("/v1/claims/6/pack/reversal", json!({ "reason": "refund" })),
            ("/v1/voids", json!({ "reason": "refund", "source_key": "pi_7" })),
        ] {
            let (_, result) = post(&service.http, path, &body);
            assert_eq!(result["owed"][0]["amount"], "500", "{result}");
        }

        let mut reversals = ledger.void_source("pi_8", refund()).await.unwrap().reversals;
        if let VoidOutcome::Reversed(all) = ledger.void(9, &pack, refund()).await.unwrap() {
            reversals.extend(all);
        }
        if let ReversalOutcome::Reversed(one) | ReversalOutcome::Replayed(one) =
            ledger.reverse(10, &pack, refund()).await.unwrap()
        {
            reversals.push(one);
        }
        assert_eq!(
            Vec::from_iter(reversals.iter().map(|it| it.owed().unwrap().amount.get())),
            [500; 3]
        );
    }
    assert_eq!(ledger.audit().await.unwrap().owed, 5000);
    assert_eq!(sql(&store, GOLD).await, ["1000"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_broken_wallet_fails_a_refund_until_it_is_repaired() {
    let store = shop(4).await;
    let service = Service::start(&store, "");
    let url = format!("http://{}", service.http.address);
    let ledger = Ledger::open(PostgresStore::open(&store).await.unwrap());
    let refunds = ["void 1 pack", "void --source-key pi_2", "reverse --player 3"]
        .map(|it| format!("{it} --reason refund"));
    for (object, name) in [
        ("TABLE wallet RENAME NAME", "balance"),
        ("FUNCTION NAME RENAME", "credit"),
    ] {
        let rename = |from, to| format!("ALTER {} TO {to}", object.replace(" NAME", &format!(" {from}")));
        sql(&store, &rename(name, "renamed")).await;
        for line in &refunds {
            for store in [&store, &url] {
                let said = fails(
                    run(store, line),
                    &["nothing was applied", "wallet function", name],
                );
                assert!(!said.contains("gave up retrying"), "{said}");
            }
        }
        assert!(
            !ledger
                .void_source("pi_4", refund())
                .await
                .unwrap_err()
                .may_have_applied()
        );
        assert_eq!(service.http.get("/healthz").0, 200);
        sql(&store, &rename("renamed", name)).await;
    }
    done(&run(&store, "audit"), "0 reversals");
    for line in &refunds {
        done(&run(&url, line), "reversed");
    }
    assert!(!ledger.void_source("pi_4", refund()).await.unwrap().was_voided);
    assert_eq!(sql(&store, GOLD).await, ["0"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_void_does_not_count_what_is_owed_as_taken_back() {
    let store = shop(2).await;
    sql(&store, "UPDATE wallet SET balance = 100").await;
    let service = Service::start(&store, "");
    let url = format!("http://{}", service.http.address);
    for (store, key) in [(&store, "pi_1"), (&url, "pi_2")] {
        let exit = run(store, &format!("void --source-key {key} --reason refund"));
        refused(&exit, "still owed: 500 gold");
        refused(&exit, "this call took back nothing");
    }
    assert_eq!(sql(&store, GOLD).await, ["200"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_void_says_that_a_wallet_which_stops_at_zero_may_take_less() {
    let store = shop(2).await;
    done(
        &run(&store, "void 1 pack --reason refund"),
        "took back: 500 gold from player 1\n",
    );
    sql(&store, "SELECT ledger_set_stops_at_zero(true)").await;
    done(
        &run(&store, "void 2 pack --reason refund"),
        "500 gold from player 2, or less",
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn nothing_is_owed_for_a_grant_that_never_reached_the_wallet() {
    let store = shop(0).await;
    sql(
        &store,
        "SELECT ledger_set_wallet(NULL); ALTER TABLE wallet ADD CHECK (player <> 1)",
    )
    .await;
    done(&run(&store, &super::claim(1)), "applied");
    sql(
        &store,
        "SELECT ledger_set_wallet('credit', pending => 'credit', guarded => false)",
    )
    .await;
    done(&run(&store, "reverse --player 1 --reason refund"), "reversed");
    done(&run(&store, "totals 1"), "(500 granted, 500 reversed)");
    done(
        &run(&store, "audit --wallet wallet"),
        "2 dead: no violation\nthe wallet was checked",
    );
}
