//! What a wallet rejects of a partly refunded purchase is owed.

use serde_json::json;
use test_servers::sweep::sample;

use super::shop::{ALLOW_SPENDS, GOLD, shop};
use super::{Service, run, sql};
use crate::claim::spellings::post;
use crate::{done, refused};

const OWED: &str = "SELECT id || ': ' || amount FROM ledger_owed()";
const APPLIED: &str = "SELECT sum(amount) FROM ledger_history WHERE applied";
const PART: &str =
    "SELECT concat_ws(' ', outcome, delivery) FROM ledger_refund_part('pi_1', 3, 10, 'goodwill')";
const CHARGEBACK: &str = "SELECT concat_ws(' ', outcome, delivery, split_part(problem, ';', 1)) \
     FROM ledger_void_source_key('pi_1', 'chargeback')";

async fn change(store: &str, function: &str, event: &str, gold: u32) {
    let call = format!(r#"SELECT {function}(1, '{event}', '{{"gold": {gold}}}', unfenced => true)"#);
    sql(store, &call).await;
}

async fn buyers(players: u32) -> String {
    let store = shop(players).await;
    sql(&store, ALLOW_SPENDS).await;
    store
}

/// The wallet, the history and the audit agree.
async fn assert_gold(store: &str, gold: &str, owed: &str) {
    assert_eq!(sql(store, GOLD).await, [gold]);
    assert_eq!(sql(store, APPLIED).await, [gold]);
    let audit = run(store, "audit --wallet wallet --json");
    done(&audit, "");
    let report: serde_json::Value = audit.stdout.parse().unwrap();
    assert_eq!(report["owed"].as_str().unwrap_or("0"), owed, "{report}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_chargeback_after_a_part_is_stored_and_owes_the_rest() {
    for (resolution, gold) in sample(1, [("retry 5", "700"), ("discard 5 --reason forgiven", "1050")]) {
        let store = buyers(1).await;
        assert_eq!(sql(&store, PART).await, ["applied wallet"]);
        change(&store, "ledger_spend", "shop", 300).await;
        assert_eq!(
            sql(&store, CHARGEBACK).await,
            ["reversed dead_letter still owed: 350 gold"]
        );
        assert_eq!(sql(&store, OWED).await, ["5: -350"]);
        assert_gold(&store, "50", "350").await;
        let service = Service::start(&store, "");
        for store in [&store, &format!("http://{}", service.http.address)] {
            done(&run(store, "get 1 pack"), "still owed: 350 gold (dead letter 5");
            done(&run(store, "totals 1"), "350 still owed");
            refused(&run(store, "reverse --player 1 --reason again"), "still owed");
        }

        change(&store, "ledger_grant", "quest", 1_000).await;
        done(&run(&store, &format!("outbox {resolution}")), "");
        assert_gold(&store, gold, "0").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_rejected_part_is_owed_before_and_after_the_chargeback() {
    let store = buyers(1).await;
    change(&store, "ledger_spend", "shop", 400).await;
    assert_eq!(sql(&store, PART).await, ["applied dead_letter"]);
    assert_eq!(sql(&store, PART).await, ["replayed dead_letter"]);
    let service = Service::start(&store, "");
    let notice = json!({"source_key": "pi_1", "refunded": "3", "price": "10", "reason": "goodwill"});
    let (_, result) = post(&service.http, "/v1/partial-refunds", &notice);
    assert_eq!(result["owed"], json!({"gold": "150"}), "{result}");
    let url = format!("http://{}", service.http.address);
    let again = run(
        &url,
        "void --source-key pi_1 --refunded 3 --price 10 --reason goodwill",
    );
    refused(&again, "still owed: 150 gold");
    let delivery = "SELECT delivery FROM ledger_get(1, 'pack')";
    assert_eq!(sql(&store, delivery).await, ["dead_letter"]);
    assert_gold(&store, "100", "150").await;

    assert_eq!(
        sql(&store, CHARGEBACK).await,
        ["reversed dead_letter still owed: 500 gold"]
    );
    assert_eq!(sql(&store, OWED).await, ["3: -150", "5: -350"]);
    done(&run(&store, "totals 1"), "500 still owed");
    change(&store, "ledger_grant", "quest", 400).await;
    done(&run(&store, "outbox retry 5"), "credited");
    assert_gold(&store, "150", "150").await;
    done(&run(&store, "outbox retry 3"), "credited");
    assert_gold(&store, "0", "0").await;
    assert_eq!(sql(&store, CHARGEBACK).await, ["voided wallet"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_bulk_reversal_passes_over_a_player_who_cannot_pay_the_rest() {
    let store = buyers(10).await;
    sql(&store, "SELECT ledger_refund_part('pi_1', 1, 100, 'goodwill')").await;
    change(&store, "ledger_spend", "shop", 300).await;
    let exit = run(&store, "reverse --event pack --reason mistake");
    refused(&exit, "still owed: claim 1");
    assert!(
        exit.stderr.contains("total still owed: 495 gold in 1 claim"),
        "{exit:#?}"
    );
    assert_gold(&store, "195", "495").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_owed_part_and_rest_survive_an_export_and_reach_no_target() {
    let (store, dir) = (buyers(1).await, tempfile::tempdir().unwrap());
    change(&store, "ledger_spend", "shop", 400).await;
    sql(&store, &format!("{PART}; {CHARGEBACK}")).await;
    // 0.8.0 reads formats up to 6, and would owe the whole purchase.
    done(&run(&store, "export"), r#""format":"8""#);
    let dir = dir.path().display();
    done(&run(&store, &format!("export --to {dir}/export")), "");
    let (sled, copy) = (format!("sled:{dir}/copy"), buyers(0).await);
    for copy in [&sled, &copy] {
        done(&run(copy, &format!("import --from {dir}/export")), "imported");
        done(&run(copy, "audit"), "500 still owed");
    }
    sql(&copy, "SELECT ledger_set_wallet(NULL)").await;
    for (copy, id) in [(&sled, 3), (&sled, 5), (&copy, 3), (&copy, 5)] {
        let exit = run(copy, &format!("outbox retry {id} --reason collect"));
        assert!(
            exit.code != Some(0) && format!("{exit:?}").contains("refunded"),
            "{exit:#?}"
        );
        done(&run(copy, "audit"), "0 deliveries open, 2 dead");
    }
}
