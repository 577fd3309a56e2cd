//! The commands and the service on a ledger with spends.

use super::{Service, run, sql};
use crate::payout::wallet::payout;
use crate::{done, refused};

const WALLET: &str = "CREATE TABLE wallet (item text PRIMARY KEY, balance bigint CHECK (balance >= 0)); \
     CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS \
       'INSERT INTO wallet VALUES (entry.item, 0) ON CONFLICT DO NOTHING; \
        UPDATE wallet SET balance = balance + entry.amount WHERE item = entry.item RETURNING balance'";
const OPEN: &str = r#"SELECT ledger.ledger_set_wallet('credit', spends => true, guarded => false);
    SELECT ledger.ledger_grant('7', 'quest', '{"gold": 500}', unfenced => true)"#;
const BUY: &str = r#"SELECT outcome FROM ledger.ledger_spend('7', 'shop', '{"gold": 100}', '{"sword": 1}', 'lock:player-7', 1)"#;
const MELT: &str = r#"SELECT ledger.ledger_spend('7', 'melt', '{"sword": 1}', unfenced => true)"#;
const BALANCES: &str = "SELECT balance || ' ' || item FROM wallet ORDER BY item";

async fn ledger_after(statements: &[&str]) -> String {
    let store = crate::ledger_in_own_schema().await;
    for statement in [WALLET].iter().chain(statements) {
        sql(&store, statement).await;
    }
    store
}

/// The rows of an export, in an order that does not depend on the store.
fn contents(store: &str) -> Vec<String> {
    let export = run(store, "export");
    done(&export, r#""cost_item":"gold""#);
    let mut rows = Vec::from_iter(export.stdout.lines().skip(1).map(str::to_owned));
    rows.sort();
    rows
}

/// Asserts that no command or route reverses or resends an entry of the spend `shop`.
fn cannot_be_taken_back(store: &str) {
    let before = contents(store);
    let commands = |store: &str| {
        for (line, reason) in [
            ("void 7 shop", "wallet"),
            ("void 7 shop#2", "void the bundle"),
            ("reverse --player 7 --event shop", "spend"),
            ("reverse --player 7 --event shop#2", "spend"),
            ("reverse --event shop --item gold", "spend"),
            ("reverse --item sword --expect 2", "nothing was changed"),
            ("outbox retry 2", "credited"),
            ("outbox retry 3", "credited"),
        ] {
            let exit = run(store, &format!("{line} --reason mistake"));
            let said = format!("{}{}", exit.stdout, exit.stderr);
            assert!(exit.code == Some(3) && said.contains(reason), "{line}: {exit:#?}");
        }
    };
    commands(store);
    let service = Service::start(store, "");
    let remote = format!("http://{}", service.http.address);
    commands(&remote);
    for path in ["shop/void", "shop/reversal", "shop%232/reversal"] {
        let (status, body) = service
            .http
            .post(&format!("/v1/claims/7/{path}"), r#"{"reason": "mistake"}"#);
        assert_eq!(status, 409, "{path}: {body}");
    }
    assert_eq!(service.http.get("/healthz").0, 200);
    assert_eq!(contents(&remote), before);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_spend_is_voided_whole_or_not_at_all() {
    let store = ledger_after(&[OPEN, BUY, MELT]).await;
    cannot_be_taken_back(&store);
    assert_eq!(sql(&store, BALANCES).await, ["400 gold", "0 sword"]);

    done(&run(&store, "void 7 melt --reason mistake"), "reversed");
    sql(&store, "SELECT ledger.ledger_set_wallet(NULL)").await;
    cannot_be_taken_back(&store);

    sql(&store, OPEN).await;
    for _ in 0..2 {
        done(&run(&store, "void 7 shop --reason mistake"), "reversed");
        assert_eq!(sql(&store, BALANCES).await, ["500 gold", "0 sword"]);
    }
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn spends_move_to_sled_and_back_and_never_enter_the_outbox() {
    let (store, copy) = (ledger_after(&[OPEN, BUY, MELT]).await, ledger_after(&[]).await);
    done(&run(&store, "void 7 melt --reason mistake"), "reversed");
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().display();
    let sled = format!("sled:{dir}/ledger");
    for (from, to, file) in [(&store, &sled, "first"), (&sled, &copy, "second")] {
        done(&run(from, &format!("export --to {dir}/{file}")), "");
        done(&run(to, &format!("import --from {dir}/{file}")), "imported");
        assert_eq!(contents(to), contents(&store));
        done(&run(to, "audit"), "no violation");
        done(&run(to, "get 7 shop"), "100 gold spent by player 7");
    }
    cannot_be_taken_back(&sled);

    done(&run(&copy, "outbox mark-restored"), "");
    for store in [&sled, &copy] {
        done(&run(store, "outbox prune --older-than 0s"), "");
        for id in 2..=5 {
            refused(
                &run(store, &format!("outbox retry {id} --reason again")),
                "credited",
            );
        }
    }
    sql(&copy, "INSERT INTO wallet VALUES ('gold', 400), ('sword', 1)").await;
    assert_eq!(sql(&copy, BUY).await, ["replayed"]);
    done(&run(&copy, "void 7 shop --reason mistake"), "reversed");
    assert_eq!(sql(&copy, BALANCES).await, ["500 gold", "0 sword"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_payout_takes_no_cost_for_a_payment() {
    let fees = r#"SELECT ledger.ledger_spend('7', event, '{"gold": 100}', unfenced => true) FROM unnest('{fee,0042}'::text[]) event"#;
    let store = ledger_after(&[OPEN, fees]).await;
    let service = Service::start(&store, "");
    for store in [&store, &format!("http://{}", service.http.address)] {
        refused(
            &payout(store, "7,fee,gold,100\n", "--dry-run"),
            "conflict: 100 gold",
        );
        done(
            &payout(store, "7,Fee,gold,100\n7,42,gold,100\n", "--dry-run"),
            "unpaid: 200 gold",
        );
    }
}
