//! The commands and the service on a ledger with a wallet function.

use super::{Service, claim, fails, run, sql};
use crate::payout::wallet::payout;
use crate::program::Exit;
use crate::{done, refused};

const WALLET: &str = "CREATE TABLE wallet (player bigint PRIMARY KEY CONSTRAINT banned CHECK (player <> 1), balance bigint); \
     CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS \
       'INSERT INTO wallet VALUES (entry.player_id::bigint, entry.amount) \
        ON CONFLICT (player) DO UPDATE SET balance = wallet.balance + excluded.balance RETURNING balance'";
const REGISTER: &str = "SELECT ledger.ledger_set_wallet('credit', guarded => false)";
const TOTAL: &str = "SELECT coalesce(sum(balance), 0) FROM wallet";

/// A ledger in a schema of its own, next to a wallet that rejects player 1 and is not registered yet.
async fn ledger_and_wallet() -> String {
    let store = crate::ledger_in_own_schema().await;
    sql(&store, WALLET).await;
    store
}

/// Pays 1 gold to each of 300 players, which takes two batches.
fn pay_all(store: &str) -> Exit {
    let rows = String::from_iter((1..=300).map(|player| format!("{player},spring,gold,1\n")));
    payout(store, &rows, "--resource season --fence-token 1")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_payout_passes_over_a_rejected_player_and_a_rerun_completes_it() {
    let store = ledger_and_wallet().await;
    sql(&store, REGISTER).await;
    let service = Service::start(&store, "");
    for store in [&format!("http://{}", service.http.address), &store] {
        let exit = pay_all(store);
        refused(&exit, "rejected: 1 gold in 1 row");
        assert!(
            exit.stderr.contains("of player 1: the wallet function") && exit.stderr.contains("banned"),
            "{exit:#?}"
        );
    }
    assert_eq!(sql(&store, TOTAL).await, ["299"]);
    sql(&store, "ALTER TABLE wallet DROP CONSTRAINT banned").await;
    done(&pay_all(&store), "applied: 1 gold");
    assert_eq!(sql(&store, TOTAL).await, ["300"]);
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_service_logs_why_a_broken_wallet_failed_a_grant() {
    let store = ledger_and_wallet().await;
    sql(&store, REGISTER).await;
    let service = Service::start(&store, "");
    let grant = r#"{"player_id": "7", "reward_event_id": "quest", "items": {"gold": "5"},
        "resource": "lock:player-7", "fence_token": "1"}"#;
    sql(&store, "ALTER TABLE wallet RENAME TO misplaced").await;
    assert_eq!(service.http.post("/v1/grants", grant).0, 503);
    service.wait_for_log("(SQLSTATE 42P01)").await;

    sql(&store, "ALTER TABLE misplaced RENAME TO wallet").await;
    assert_eq!(service.http.post("/v1/grants", grant).0, 201);
    assert_eq!(sql(&store, TOTAL).await, ["5"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_credits_nothing_and_keeps_the_wallet() {
    let (store, copy) = (ledger_and_wallet().await, ledger_and_wallet().await);
    let grant = r#"SELECT outcome FROM ledger.ledger_grant(7, 'pack', '{"gold": 500, "gems": 5}', 'lock:player-7', 1,
        source_key => 'pi_1', metadata => '{"store": "web"}')"#;
    sql(&store, REGISTER).await;
    sql(&store, grant).await;
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().display();
    done(&run(&store, &format!("export --to {dir}/export")), "");
    for copy in [&format!("sled:{dir}/copy"), &copy] {
        done(&run(copy, &format!("import --from {dir}/export")), "imported");
        done(&run(copy, "audit"), "no violation");
        refused(&run(copy, "outbox retry 1 --reason again"), "credited");
    }
    assert_eq!(sql(&copy, grant).await, ["replayed"]);
    assert_eq!(sql(&copy, TOTAL).await, ["0"]);
    done(&run(&copy, "void --source-key pi_1 --reason refund"), "");
    assert_eq!(sql(&copy, TOTAL).await, ["-505"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_imported_pending_row_waits_for_an_operator() {
    let store = ledger_and_wallet().await;
    sql(&store, REGISTER).await;
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().display();
    for line in [
        "create --outbox".to_owned(),
        claim(7),
        format!("export --to {dir}/export"),
    ] {
        done(&run(&format!("sled:{dir}/old"), &line), "");
    }
    let import = || run(&store, &format!("import --from {dir}/export"));
    for _ in 0..2 {
        refused(&import(), "not in the wallet: 1;");
    }
    refused(&run(&store, "outbox retry 1"), "held");
    assert_eq!(sql(&store, TOTAL).await, ["0"]);
    done(&run(&store, "outbox retry 1 --reason unpaid"), "credited");
    done(&import(), "0 rows imported");
    assert_eq!(sql(&store, TOTAL).await, ["500"]);
}

/// The store treats any claim that takes more than a second as slow, and queues it behind the locked player's.
mod timed {
    use super::{REGISTER, TOTAL, done, fails, ledger_and_wallet, pay_all, run, sql};
    use crate::migrate::locks::Transaction;

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn a_payout_passes_over_a_locked_player_and_a_rerun_completes_it() {
        let store = ledger_and_wallet().await;
        sql(&store, "ALTER TABLE wallet DROP CONSTRAINT banned").await;
        sql(&store, REGISTER).await;
        let paused = Transaction::begin(&store, "SELECT ledger.ledger_take_over('lock:player-1', 1)");
        let said = fails(pay_all(&store), &["of player 1: not confirmed"]);
        assert_eq!(said.matches("not confirmed").count(), 1, "{said}");
        assert_eq!(sql(&store, TOTAL).await, ["299"]);
        drop(paused);
        done(&pay_all(&store), "applied: 1 gold");
        assert_eq!(sql(&store, TOTAL).await, ["300"]);
        done(&run(&store, "audit"), "no violation");
    }
}
