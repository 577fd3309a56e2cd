//! Grants from before a ledger kept balances reach those balances, on sled and on PostgreSQL.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::shop::{ALLOW_SPENDS, shop};
use super::{Service, claim, fails, run, sql};
use crate::done;

const CREDIT: &str = "--keep-balances --credit-pending";

/// Empty ledgers on sled and on PostgreSQL.
async fn stores(dir: &TempDir, name: &str) -> [String; 2] {
    [
        crate::sled_ledger(&dir.path().join(name)),
        crate::postgres_ledger().await,
    ]
}

/// Players 1 to 4 are granted 500 gold. The grant of 2 is reversed, that of 3 discarded, and that of 4 both.
fn fill_outbox(store: &str) {
    for player in 1..=4 {
        done(&run(store, &claim(player)), "applied");
    }
    for line in [
        "reverse --player 2",
        "reverse --player 4",
        "outbox discard 3",
        "outbox discard 4",
    ] {
        done(&run(store, &format!("{line} --reason mistake")), "");
    }
}

fn gold(service: &Service, player: u32) -> Value {
    let (_, text) = service.http.get(&format!("/v1/players/{player}/balances/gold"));
    text.parse::<Value>().unwrap()["balance"].take()
}

fn assert_credited(store: &str, options: &str) {
    let service = Service::start(store, options);
    let url = format!("http://{}", service.http.address);
    assert_eq!(
        json!([1, 2, 3, 4].map(|it| gold(&service, it))),
        json!(["500", "0", "0", "0"]),
        "{store}"
    );
    done(
        &run(&url, "audit"),
        "0 deliveries open, 0 dead: no violation\nthe wallet was checked",
    );

    // A discarded grant counts once an operator retries it.
    done(&run(&url, "outbox retry 3 --reason unpaid"), "credited");
    done(&run(&url, "reverse --player 1 --reason refund"), "reversed");
    assert_eq!(
        json!([1, 3].map(|it| gold(&service, it))),
        json!(["0", "500"]),
        "{store}"
    );
    done(&run(&url, "audit"), "no violation\nthe wallet was checked");
}

fn export(store: &str, dir: &TempDir) -> String {
    let file = format!("{}/export", dir.path().display());
    done(&run(store, &format!("export --replace --to {file}")), "");
    format!("import --from {file}")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_an_explicit_option_credits_the_outbox() {
    let dir = tempfile::tempdir().unwrap();
    for store in stores(&dir, "ledger").await {
        fill_outbox(&store);
        let plain = run(&store, "serve --listen 127.0.0.1:0 --keep-balances");
        fails(plain, &["already has claims", "credit"]);
        drop(Service::start(&store, CREDIT));
        assert_credited(&store, CREDIT);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_into_kept_balances_credits_pending_grants() {
    let dir = tempfile::tempdir().unwrap();
    let [source, _] = stores(&dir, "source").await;
    fill_outbox(&source);
    let import = export(&source, &dir);
    for store in stores(&dir, "kept").await {
        drop(Service::start(&store, "--keep-balances"));
        done(&run(&store, &import), "imported");
        assert_credited(&store, "--keep-balances");
    }
    for store in stores(&dir, "plain").await {
        done(&run(&store, &import), "imported");
        assert_credited(&store, CREDIT);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_void_of_a_discarded_grant_takes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for store in stores(&dir, "ledger").await {
        fill_outbox(&store);
        let service = Service::start(&store, CREDIT);
        let url = format!("http://{}", service.http.address);
        run(&url, "reverse --player 3 --reason refund");
        assert_eq!(gold(&service, 3), "0");
        done(
            &run(&url, "audit"),
            "1 dead: no violation\nthe wallet was checked",
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_that_has_sent_a_row_must_be_imported() {
    let dir = tempfile::tempdir().unwrap();
    let [_, source] = stores(&dir, "source").await;
    for line in [&claim(1), &claim(2), "reverse --player 2 --reason refund"] {
        done(&run(&source, line), "");
    }
    // The target has failed for the first grant, and rejected the second, whose reversal was then not needed.
    let sent = "UPDATE reward_outbox SET epoch = 1, tries = 1, in_doubt = true, first_sent_ms = 1 WHERE claim_id = 1;
        UPDATE reward_outbox SET state = CASE claim_id WHEN 2 THEN 'dead' ELSE 'discarded' END, due_ms = NULL, ended_ms = 1
        WHERE claim_id > 1";
    sql(&source, sent).await;
    let import = export(&source, &dir);
    for store in stores(&dir, "plain").await {
        done(&run(&store, &import), "imported");
        let refused = run(&store, &format!("serve --listen 127.0.0.1:0 {CREDIT}"));
        fails(refused, &["another wallet", "import it"]);
    }
    for store in stores(&dir, "kept").await {
        drop(Service::start(&store, "--keep-balances"));
        done(&run(&store, &import), "imported");
        let service = Service::start(&store, "--keep-balances");
        assert_eq!(
            json!([1, 2].map(|it| gold(&service, it))),
            json!(["500", "0"]),
            "{store}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_takes_an_owed_part_but_not_a_forgiven_rest() {
    let (source, dir) = (shop(1).await, tempfile::tempdir().unwrap());
    let refunds = r#"SELECT ledger_spend(1, 'shop', '{"gold": 400}', unfenced => true);
        SELECT ledger_refund_part('pi_1', 3, 10, 'goodwill'); SELECT ledger_void_source_key('pi_1', 'chargeback')"#;
    sql(&source, &format!("{ALLOW_SPENDS}; {refunds}")).await;
    done(&run(&source, "outbox list --json"), r#""amount":"350""#);
    done(&run(&source, "outbox discard 5 --reason forgiven"), "");
    let import = export(&source, &dir);
    for store in stores(&dir, "plain").await {
        done(&run(&store, &import), "imported");
        let (_, purchase) = Service::start(&store, "").http.get("/v1/rewards/1/pack");
        assert_eq!(
            purchase.parse::<Value>().unwrap()["owed"],
            json!({"gold": "150"}),
            "{store}: {purchase}"
        );
    }
    for store in stores(&dir, "kept").await {
        drop(Service::start(&store, "--keep-balances"));
        done(&run(&store, &import), "imported");
        let service = Service::start(&store, "--keep-balances");
        let url = format!("http://{}", service.http.address);
        for (line, balance) in [("audit", "-50"), ("outbox retry 5 --reason collect", "-400")] {
            done(&run(&url, line), "");
            assert_eq!(gold(&service, 1), balance, "{store}");
            done(&run(&url, "audit"), "the wallet was checked");
        }
    }
}
