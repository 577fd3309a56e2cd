//! The partial refunds, ordered costs and open payments that `tests/data/generate-shop` wrote with each release continue,
//! as do the owed refunds of `generate-owed`.

use reward_ledger::testing::server::execute;
use serde_json::{Value, json};

use super::later_releases::{assert_same_export, unpack, upgraded_dump};
use crate::claim::spellings::post;
use crate::done;
use crate::program::{Serving, run};
use crate::stores::import_each;

const RELEASES: [&str; 3] = ["0.8.0", "0.9.0", "0.10.0"];
const SINCE_OWED_PARTS: [&str; 2] = ["0.9.0", "0.10.0"];

fn assert_refunds_continue(service: &Serving) {
    let refund = |key: &str, refunded: u32| {
        let body = json!({"source_key": key, "refunded": refunded, "price": 1000, "reason": "refund"});
        post(service, "/v1/partial-refunds", &body).1
    };
    assert_eq!(refund("pi_1", 300)["outcome"], "replayed");
    assert_eq!(
        refund("pi_1", 500)["balances"],
        json!({"gems": "5", "gold": "250"})
    );
    assert_eq!(refund("pi_2", 500)["outcome"], "voided");
    let void = json!({"source_key": "pi_1", "reason": "chargeback"});
    let (_, voided) = post(service, "/v1/refunds", &void);
    assert_eq!(voided["balances"], json!({"gems": "0", "gold": "0"}));
}

fn assert_ordered_costs_continue(service: &Serving) {
    let spend = |event: &str| {
        let body = json!({
            "resource": "lock:52", "fence_token": "7", "player_id": "52", "reward_event_id": event,
            "cost": {"amount": 100, "from": ["free", "paid"]}, "items": {"sword": 1},
        });
        post(service, "/v1/spends", &body).1
    };
    let replay = spend("shop:1");
    assert_eq!(replay["outcome"], "replayed");
    assert_eq!(replay["split"], json!({"free": "30", "paid": "70"}));
    assert_eq!(spend("shop:3")["balances"], json!({"paid": "30", "sword": "2"}));
}

fn assert_open_payments_finish(service: &Serving) {
    let listed = |status: &str| {
        let page: Value =
            serde_json::from_str(&service.get(&format!("/v1/payments?status={status}")).1).unwrap();
        page["attempts"].as_array().unwrap().len()
    };
    assert_eq!((listed("unresolved"), listed("unrecorded")), (2, 1));
    for (order, reference) in [("started", "pi_4"), ("unknown", "pi_5"), ("unrecorded", "pi_3")] {
        let report = json!({
            "fence_token": "7", "result": "approved", "reference": reference, "amount": "1999", "recorded": true,
        });
        let (status, attempt) = post(
            service,
            &format!("/v1/payments/{order}/pay-{order}/report"),
            &report,
        );
        assert_eq!(status, 200, "{attempt}");
        assert_eq!(attempt["details"]["recording"], "done");
    }
    assert_eq!((listed("unresolved"), listed("unrecorded")), (0, 0));
}

fn assert_shop_continues(store: &str) {
    let service = Serving::start_with(store, &["--keep-balances"]);
    assert_refunds_continue(&service);
    assert_ordered_costs_continue(&service);
    assert_open_payments_finish(&service);
    let audit = run(&format!("http://{}", service.address), &["audit"]);
    done(&audit, "the wallet was checked");
}

#[test]
fn a_shop_on_sled_opens_whole() {
    for release in RELEASES {
        let (_dir, store) = unpack(&format!("{release}/shop-sled.tar.gz"));
        assert_same_export(&store, &format!("{release}/shop-sled.jsonl"));
        assert_shop_continues(&store);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_shop_on_postgres_opens_whole() {
    for release in RELEASES {
        assert_shop_continues(&upgraded_dump(&format!("{release}/shop-postgres")).await);
    }
}

/// The exports that each release wrote of the ledger `name` on each store.
fn exports_of(name: &str, releases: &[&str]) -> Vec<String> {
    let of_release = |release| ["sled", "postgres"].map(|source| format!("{release}/{name}-{source}.jsonl"));
    releases.iter().flat_map(of_release).collect()
}

#[tokio::test]
async fn the_exports_of_a_shop_import_into_each_store() {
    let exports = exports_of("shop", &RELEASES);
    import_each(&exports, |store, _| assert_shop_continues(store)).await;
}

#[test]
fn owed_refunds_on_sled_open_whole() {
    for release in SINCE_OWED_PARTS {
        let (_dir, store) = unpack(&format!("{release}/owed-sled.tar.gz"));
        assert_same_export(&store, &format!("{release}/owed-sled.jsonl"));
        done(&run(&store, &["audit"]), "500 still owed");
    }
}

#[tokio::test]
async fn the_exports_of_owed_refunds_import_into_each_store() {
    let exports = exports_of("owed", &SINCE_OWED_PARTS);
    import_each(&exports, |store, _| {
        done(&run(store, &["audit"]), "500 still owed")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn owed_refunds_on_postgres_are_collected() {
    for release in SINCE_OWED_PARTS {
        let store = upgraded_dump(&format!("{release}/owed-postgres")).await;
        let owed = execute(&store, "SELECT amount FROM ledger.ledger_owed()").await;
        assert_eq!(owed.unwrap(), ["-150", "-350"], "{release}");
        let grant = r#"SELECT ledger.ledger_grant(1, 'quest', '{"gold": 1000}', 'lock:1', 7)"#;
        execute(&store, grant).await.unwrap();
        done(&run(&store, &["outbox", "retry", "--all"]), "credited");
        let gold = execute(&store, "SELECT balance FROM wallet WHERE item = 'gold'").await;
        assert_eq!(gold.unwrap(), ["600"], "{release}");
    }
}
