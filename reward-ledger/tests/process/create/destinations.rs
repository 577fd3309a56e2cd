//! A ledger refuses entries until it has kept balances, a wallet function or the outbox.

use std::path::Path;

use reward_ledger::testing::server::{PostgresServer, execute, installed_or_skip};
use reward_ledger::{Ledger, RewardError, Rewards, SettingError, SledStore};
use serde_json::json;
use tempfile::TempDir;

use crate::claim::spellings::{self, post};
use crate::export::import::fails;
use crate::payout::sheets::pay;
use crate::postgres::restores::shell;
use crate::program::{Exit, Serving, run};
use crate::releases::later_releases::{fixture, unpack, upgraded_database};
use crate::sql_files::read_dump;
use crate::{EVENT, body, claim, database, database_name, done, refused};

const NOBODY: &str = "would credit nobody";
const TARGET: [&str; 3] = [
    "--target=http://127.0.0.1:1/items",
    "--target-remembers=60",
    "--target-no-status",
];
const GRANT: &str = r#"SELECT delivery FROM ledger.ledger_grant(7, 'gift', '{"gold": 5}', unfenced => true)"#;

fn sled_in(dir: &Path) -> String {
    format!("sled:{}", dir.join("ledger").display())
}

async fn new_postgres_ledger() -> String {
    let store = database().await;
    done(&run(&store, &["migrate"]), "up to date");
    store
}

/// A ledger on each store, whose owner has chosen nothing.
async fn new_ledgers() -> (TempDir, Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    let mut stores = vec![sled_in(dir.path())];
    done(&run(&stores[0], &["create"]), "created");
    if installed_or_skip() {
        stores.push(new_postgres_ledger().await);
    }
    (dir, stores)
}

fn import(store: &str, export: &str) -> Exit {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, export).unwrap();
    run(store, &["import", "--from", file.path().to_str().unwrap()])
}

fn serve_with_target(store: &str) -> Exit {
    run(store, &[&["serve", "--listen=127.0.0.1:0"], &TARGET[..]].concat())
}

#[track_caller]
fn assert_names_the_choices(error: &str) {
    for words in [NOBODY, "kept balances", "wallet function", "outbox"] {
        assert!(error.contains(words), "{error}");
    }
}

#[track_caller]
pub(crate) fn assert_refuses_entries(store: &str) {
    let exit = claim(store, "200", "gift", "5");
    fails(&exit, 1, NOBODY);
    assert_names_the_choices(&exit.stderr);
}

#[track_caller]
pub(crate) fn assert_uses_outbox(store: &str) {
    done(&run(store, &["settings"]), "outbox = on");
    done(&claim(store, "200", "gift", "5"), "applied");
    done(&run(store, &["get", "42", "gift"]), "pending");
}

#[tokio::test]
async fn a_new_ledger_stores_no_entry_until_the_outbox_is_chosen() {
    let (_dir, stores) = new_ledgers().await;
    for store in &stores {
        assert_refuses_entries(store);
        fails(&serve_with_target(store), 1, "settings --outbox");
        let service = Serving::start_with(store, &["--allow-unfenced"]);
        let (status, problem) = service.post("/v1/claims", &body(102));
        assert!(
            status == 503 && problem.contains(r#""retryable":false"#),
            "{problem}"
        );
        assert_names_the_choices(&problem);
        let grant =
            json!({"player_id": "7", "reward_event_id": "gift", "items": {"gold": 5}, "unfenced": true});
        let (status, problem) = post(&service, "/v1/grants", &grant);
        assert_eq!(status, 409, "{problem}");
        assert_names_the_choices(&problem.to_string());
        // A payment is no entry, and its order may be fulfilled without one.
        assert_eq!(spellings::pay(&service, "order-1", "pay-1").0, 201);
        assert_eq!(service.stop(), Some(0));
        done(&run(store, &["audit"]), "0 claims");

        // The refusal has stored neither its attempt nor its token.
        for _ in 0..2 {
            done(&run(store, &["settings", "--outbox"]), "outbox = on");
        }
        done(&claim(store, "101", EVENT, "500"), "applied: claim 1:");
        assert_uses_outbox(store);
        assert_eq!(Serving::start_with(store, &TARGET).stop(), Some(0));
    }
}

#[tokio::test]
async fn a_refused_payout_is_paid_by_its_rerun() {
    let (_dir, stores) = new_ledgers().await;
    for store in &stores {
        for options in ["--dry-run", ""] {
            fails(&pay(store, options, "1,s34,gold,5"), 1, NOBODY);
        }
        let service = Serving::start_with(store, &["--keep-balances"]);
        done(
            &pay(&format!("http://{}", service.address), "", "1,s34,gold,5"),
            "applied",
        );
        let (_, balance) = service.get("/v1/players/1/balances/gold");
        assert!(balance.contains(r#""balance":"5""#), "{balance}");
    }
}

#[tokio::test]
async fn the_outbox_does_not_replace_kept_balances() {
    let (_dir, stores) = new_ledgers().await;
    for store in &stores {
        assert_eq!(Serving::start_with(store, &["--keep-balances"]).stop(), Some(0));
        refused(&run(store, &["settings", "--outbox"]), "keeps balances");
        fails(&serve_with_target(store), 1, "remove --target");
        done(
            &run(store, &["import", "--from", &fixture("0.9.0/sled.jsonl")]),
            "rows imported",
        );
        assert!(!run(store, &["settings"]).stdout.contains("outbox"));
        done(&run(store, &["audit"]), "the wallet was checked");
    }
}

#[tokio::test]
async fn the_library_reports_the_missing_choice() {
    let (dir, stores) = new_ledgers().await;
    let mut ledgers = vec![Ledger::open(
        SledStore::open_existing(dir.path().join("ledger")).unwrap(),
    )];
    if let Some(url) = stores.get(1) {
        ledgers.push(Ledger::on_postgres(url).await.unwrap());
    }
    for ledger in ledgers {
        let rewards = Rewards::unfenced(ledger.clone());
        let error = rewards.grant(7, "gift", [("gold", 5)]).await.unwrap_err();
        assert!(matches!(error, RewardError::NoBalances { .. }), "{error:?}");
        assert_names_the_choices(&error.to_string());

        ledger.use_outbox().await.unwrap();
        assert!(ledger.settings().await.unwrap().uses_outbox());
        rewards.grant(7, "gift", [("gold", 5)]).await.unwrap();
        ledger.keep_balances_and_credit_pending().await.unwrap();
        assert_eq!(rewards.balance(7, "gold").await.unwrap(), 5);
        assert!(matches!(
            ledger.use_outbox().await,
            Err(SettingError::Refused { .. })
        ));
    }
}

#[tokio::test]
async fn an_export_carries_the_choice_or_its_absence() {
    let (_dir, sources) = new_ledgers().await;
    // Each store imports the other's exports.
    let (_other_dir, targets) = new_ledgers().await;
    for (source, target) in sources.iter().zip(targets.iter().rev()) {
        done(&import(target, &run(source, &["export"]).stdout), "0 rows");
        assert_refuses_entries(target);

        done(&run(source, &["settings", "--outbox"]), "outbox = on");
        done(&claim(source, "7", EVENT, "500"), "applied");
        let export = run(source, &["export"]).stdout;
        done(&import(target, &export), "3 rows imported");
        done(&import(target, &export), "already imported");
        assert_uses_outbox(target);
    }
}

#[tokio::test]
async fn older_data_without_a_wallet_gets_the_outbox() {
    for archive in ["0.9.0/sled.tar.gz", "0.9.0/killed.tar.gz"] {
        let (_dir, store) = unpack(archive);
        assert_uses_outbox(&store);
    }
    let (_dir, stores) = new_ledgers().await;
    for store in &stores {
        done(
            &run(store, &["import", "--from", &fixture("0.9.0/sled.jsonl")]),
            "rows imported",
        );
        assert_uses_outbox(store);
    }
}

#[test]
fn sled_does_not_take_an_exported_wallet_function_for_the_outbox() {
    let dir = tempfile::tempdir().unwrap();
    let store = sled_in(dir.path());
    done(
        &run(&store, &["import", "--from", &fixture("0.9.0/postgres.jsonl")]),
        "rows imported",
    );
    assert_refuses_entries(&store);
    fails(
        &run(&store, &["void", "44", "credited", "--reason", "refund"]),
        1,
        NOBODY,
    );
    done(&run(&store, &["settings", "--outbox"]), "outbox = on");
    assert_uses_outbox(&store);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_upgrade_gives_the_outbox_only_to_a_database_without_a_wallet() {
    let with_wallet = upgraded_database("0.9.0").await;
    refused(&run(&with_wallet, &["settings", "--outbox"]), "public.credit");
    fails(&serve_with_target(&with_wallet), 1, "remove --target");

    let store = database().await;
    execute(&store, &read_dump("0.9.0/postgres")).await.unwrap();
    execute(&store, "SELECT ledger_set_wallet(NULL)").await.unwrap();
    done(&run(&store, &["migrate"]), "up to date");
    assert_uses_outbox(&store);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_of_balances_that_left_the_database_needs_the_outbox() {
    let store = database().await;
    done(
        &run(&store, &["import", "--from", &fixture("0.9.0/balances.jsonl")]),
        "rows imported",
    );
    execute(&store, "SELECT ledger.ledger_fill_wallet(NULL)")
        .await
        .unwrap();
    let refund = ["void", "46", "pack", "--reason", "refund"];
    fails(&run(&store, &refund), 1, NOBODY);
    let in_sql = execute(&store, "SELECT ledger.ledger_void_event(46, 'pack', 'refund')").await;
    assert_names_the_choices(&format!("{in_sql:?}"));
    done(&run(&store, &["settings", "--outbox"]), "outbox = on");
    done(&run(&store, &refund), "reversed");
}

/// Copies a database with `pg_dump`, and runs `migrate` on the copy.
async fn restored(store: &str, options: &str) -> String {
    let copy = database().await;
    let script = format!("pg_dump {options} '{store}' | psql -X1 -v ON_ERROR_STOP=1 -f - '{copy}'");
    let server = PostgresServer::shared().await;
    shell(server, database_name(&copy), &std::env::temp_dir(), &script).await;
    done(&run(&copy, &["migrate"]), "up to date");
    copy
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dump_carries_the_choice_or_its_absence() {
    let store = new_postgres_ledger().await;
    for options in ["", "--schema-only"] {
        assert_refuses_entries(&restored(&store, options).await);
    }
    done(&run(&store, &["migrate", "--outbox"]), "up to date");
    for options in ["", "--schema-only"] {
        assert_uses_outbox(&restored(&store, options).await);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_owner_chooses_and_a_worker_may_repeat_it() {
    let store = new_postgres_ledger().await;
    let role = database_name(&store);
    let grants = format!(
        "CREATE ROLE {role} LOGIN; GRANT USAGE ON SCHEMA ledger TO {role};
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO {role}"
    );
    execute(&store, &grants).await.unwrap();
    let worker = PostgresServer::shared().await.uri(role, role);
    let choose = "SELECT ledger.ledger_use_outbox()";
    assert_names_the_choices(&format!("{:?}", execute(&worker, GRANT).await));
    assert!(format!("{:?}", execute(&worker, choose).await).contains("only the owner"));

    assert_eq!(execute(&store, choose).await.unwrap(), ["1"]);
    assert_eq!(execute(&worker, choose).await.unwrap(), ["0"]);
    assert_eq!(execute(&worker, GRANT).await.unwrap(), ["outbox"]);
}
