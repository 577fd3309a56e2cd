//! The balances of a sled ledger reach PostgreSQL exactly once: as kept balances, or in a wallet.

use reward_ledger::testing::server::execute;
use serde_json::json;
use tempfile::TempDir;

use crate::postgres::transactions_page::blocks;
use crate::postgres::{Service, claim, fails, run, sql};
use crate::program::Exit;
use crate::{database, done, ledger_in_own_schema};

const OWN_TABLES: &str = include_str!("../../../../docs/ledger/own-tables.md");
const FILL: &str = "SELECT ledger.ledger_fill_wallet('wallet')";
const SPEND: &str =
    r#"SELECT outcome FROM ledger.ledger_spend(42, 'shop', '{"gold": 100}', unfenced => true)"#;
const REFUND: &str = "void 42 pack --reason refund";
const BALANCES: &str = "SELECT player || ' ' || balance FROM wallet ORDER BY balance DESC";
const MOVED: [&str; 2] = ["42 600", "44 -50"];
const UNFILLED: &str = "ledger_fill_wallet";

pub(super) fn wallet_sql() -> &'static str {
    let [wallet] = blocks(OWN_TABLES, "Registering the wallet");
    wallet
}

struct Export(TempDir);

impl Export {
    fn of(store: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        done(
            &run(store, &format!("export --to {}/export", dir.path().display())),
            "",
        );
        Self(dir)
    }

    /// The three players have 600, 0 and -50 gold.
    fn of_sled([rich, broke, debtor]: [&str; 3]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let sled = crate::sled_ledger(dir.path());
        let service = Service::start(&sled, "--keep-balances --allow-unfenced");
        for (path, player, event, field, gold) in [
            ("/v1/grants", rich, "quest", "items", 400),
            ("/v1/grants", rich, "pack", "items", 200),
            ("/v1/grants", broke, "pack", "items", 50),
            ("/v1/spends", broke, "shop", "cost", 50),
            ("/v1/grants", debtor, "pack", "items", 50),
            ("/v1/spends", debtor, "shop", "cost", 50),
        ] {
            let body = json!({"player_id": player, "reward_event_id": event, field: {"gold": gold}, "unfenced": true});
            let (status, text) = service.http.post(path, &body.to_string());
            assert_eq!(status, 201, "{text}");
        }
        let void = format!("/v1/rewards/{debtor}/pack/void");
        assert_eq!(service.http.post(&void, r#"{"reason": "refund"}"#).0, 200);
        Self::of(&format!("http://{}", service.http.address))
    }

    fn import(&self, store: &str) -> Exit {
        let dir = self.0.path().display();
        let exit = run(store, &format!("import --schema ledger --from {dir}/export"));
        done(&exit, "rows imported");
        exit
    }
}

/// A ledger that was imported from sled, and has the manual's wallet, which is still empty.
async fn imported() -> (String, Export) {
    let (store, export) = (ledger_in_own_schema().await, Export::of_sled(["42", "43", "44"]));
    assert!(export.import(&store).stderr.contains(UNFILLED));
    sql(&store, wallet_sql()).await;
    (store, export)
}

async fn assert_refused(store: &str, statement: &str, text: &str) {
    let error = format!("{:?}", execute(store, statement).await.unwrap_err());
    assert!(error.contains(text), "{error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn entries_are_refused_until_the_wallet_is_filled_once() {
    let (store, export) = imported().await;
    let [opening] = blocks(OWN_TABLES, "5. Record the opening balances");
    let opening = opening.replace("id, 'points', points FROM member", "* FROM wallet");
    assert_refused(&store, &opening, UNFILLED).await;
    assert_refused(&store, SPEND, UNFILLED).await;
    fails(run(&store, REFUND), &[UNFILLED]);
    fails(run(&store, &claim(1)), &[UNFILLED]);

    assert_eq!(sql(&store, FILL).await, ["2"]);
    assert_eq!(sql(&store, BALANCES).await, MOVED);
    assert_eq!(sql(&store, SPEND).await, ["applied"]);
    done(&run(&store, REFUND), "reversed");

    assert!(!export.import(&store).stderr.contains(UNFILLED));
    sql(&store, wallet_sql()).await;
    assert_eq!(sql(&store, FILL).await, ["0"]);
    assert_eq!(sql(&store, BALANCES).await, ["42 300", "44 -50"]);
    done(&run(&store, "audit --wallet wallet"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_with_text_ids_can_be_registered_before_the_import() {
    let (store, uuid) = (
        ledger_in_own_schema().await,
        "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11",
    );
    let wallet = wallet_sql().replace("player bigint", "player text");
    sql(&store, &wallet.replace("::bigint", "")).await;
    Export::of_sled(["Alice", "43", uuid]).import(&store);
    fails(run(&store, &claim(1)), &[UNFILLED]);
    sql(&store, FILL).await;
    assert_eq!(
        sql(&store, BALANCES).await,
        ["Alice 600".to_owned(), format!("{uuid} -50")]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_balance_that_was_filled_by_hand_is_not_doubled() {
    let (store, _) = imported().await;
    sql(
        &store,
        "SELECT ledger.ledger_guard_balance('wallet', 'balance', enabled => false)",
    )
    .await;
    sql(&store, "INSERT INTO wallet VALUES (42, 'gold', 7)").await;
    assert_refused(&store, FILL, "the wallet shows 7").await;
    sql(&store, "UPDATE wallet SET balance = 600").await;
    let wrong_query = "SELECT ledger.ledger_fill_wallet('SELECT * FROM wallet WHERE false')";
    assert_refused(&store, wrong_query, "returned 1200").await;
    assert_eq!(sql(&store, FILL).await, ["1"]);
    assert_eq!(sql(&store, BALANCES).await, MOVED);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_rejected_balance_rolls_back_the_whole_fill() {
    let (store, _) = imported().await;
    sql(
        &store,
        "ALTER TABLE wallet ADD CONSTRAINT no_debt CHECK (balance >= 0)",
    )
    .await;
    assert_refused(&store, FILL, "player 44 has -50").await;
    assert!(sql(&store, BALANCES).await.is_empty());
    assert_refused(&store, SPEND, UNFILLED).await;
    sql(&store, "ALTER TABLE wallet DROP CONSTRAINT no_debt").await;
    sql(&store, FILL).await;
    assert_eq!(sql(&store, BALANCES).await, MOVED);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_export_needs_a_fill_only_if_its_source_did() {
    let (store, _) = imported().await;
    let before = Export::of(&store);
    sql(&store, FILL).await;
    for (export, balances) in [(before, MOVED.to_vec()), (Export::of(&store), Vec::new())] {
        let copy = ledger_in_own_schema().await;
        export.import(&copy);
        sql(&copy, wallet_sql()).await;
        sql(&copy, FILL).await;
        assert_eq!(sql(&copy, BALANCES).await, balances);
        done(&run(&copy, &claim(1)), "applied");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_that_was_copied_by_hand_is_served_without_a_fill() {
    let (store, _) = imported().await;
    let copy = "SELECT ledger.ledger_guard_balance('wallet', 'balance', enabled => false);
        SELECT ledger.ledger_set_wallet('credit', guarded => false);
        INSERT INTO wallet VALUES (42, 'gold', 600), (44, 'gold', -5)";
    sql(&store, copy).await;
    assert_eq!(sql(&store, SPEND).await, ["applied"]);
    done(&run(&store, REFUND), "reversed");
    done(&run(&store, &claim(1)), "applied");

    // The wrong balance refuses only its own player, also within a group.
    fails(run(&store, &claim(44)), &[UNFILLED, "has -50", "found -5"]);
    let group = json!(
        [44, 43]
            .map(|player| json!({"player": player, "event": "gift", "items": {"gold": 1}, "unfenced": true}))
    );
    let grants = format!("SELECT outcome FROM ledger.ledger_grant_many('{group}')");
    assert_eq!(sql(&store, &grants).await, ["refused", "applied"]);
    assert_eq!(sql(&store, BALANCES).await, ["1 500", "42 300", "43 1", "44 -5"]);

    sql(&store, "UPDATE wallet SET balance = -50 WHERE player = 44").await;
    done(&run(&store, &claim(44)), "applied");
    assert_eq!(sql(&store, FILL).await, ["0"]);
    done(&run(&store, "audit --wallet wallet"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_that_an_empty_wallet_rejects_does_not_become_a_debt() {
    let (store, _) = imported().await;
    sql(&store, "ALTER TABLE wallet ADD CHECK (balance >= 0)").await;
    fails(run(&store, REFUND), &[UNFILLED]);
    assert!(
        sql(&store, "SELECT id FROM ledger.ledger_owed()")
            .await
            .is_empty()
    );
}

fn served_balances(store: &str, players: [&str; 3]) -> [String; 3] {
    let service = Service::start(store, "--keep-balances");
    players.map(|player| {
        let (status, text) = service.http.get(&format!("/v1/players/{player}/balances/gold"));
        assert_eq!(status, 200, "{text}");
        let body: serde_json::Value = text.parse().unwrap();
        body["balance"].as_str().unwrap().to_owned()
    })
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn kept_balances_move_to_postgres_and_back_without_sql() {
    let players = ["Alice", "43", "5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11"];
    let (mut export, dir) = (Export::of_sled(players), tempfile::tempdir().unwrap());
    for _ in 0..2 {
        let store = database().await;
        export.import(&store);
        assert_eq!(served_balances(&store, players), ["600", "0", "-50"]);
        done(&run(&store, "audit"), "the wallet was checked");
        export = Export::of(&store);
    }
    let sled = format!("sled:{}/ledger", dir.path().display());
    let import = format!("import --from {}/export", export.0.path().display());
    done(&run(&sled, &import), "rows imported");
    assert_eq!(served_balances(&sled, players), ["600", "0", "-50"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_that_keeps_balances_computes_those_of_an_imported_wallet() {
    let ((source, _), store) = (imported().await, ledger_in_own_schema().await);
    sql(&source, FILL).await;
    sql(&store, "SELECT ledger.ledger_keep_balances()").await;
    assert!(!Export::of(&source).import(&store).stderr.contains(UNFILLED));
    assert_eq!(sql(&store, SPEND).await, ["applied"]);
    assert_eq!(served_balances(&store, ["42", "43", "44"]), ["500", "0", "-50"]);
}
