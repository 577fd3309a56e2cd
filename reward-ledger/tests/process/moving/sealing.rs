//! `move` takes a sled ledger to PostgreSQL, and never leaves two ledgers that pay.

use std::process::Stdio;

use reward_ledger::testing::server::PostgresServer;
use reward_ledger::{Ledger, Rewards, SledStore};
use tempfile::TempDir;
use test_servers::sweep::sample;

use super::balances::wallet_sql;
use crate::migrate::locks::Transaction;
use crate::postgres::{ADVISORY_LOCKS, Service, claim, command, fails, run, sql, wait_for_value};
use crate::program::Exit;
use crate::releases::later_releases::{RELEASES, unpack};
use crate::{database, database_name, done, ledger_in_own_schema, refused, rows};

const SEALED: &str = "was sealed";
const UNFINISHED: &str = "was not finished";
const MOVED: &str = "were moved and verified";
const GOLD: &str = "SELECT balance FROM ledger.ledger_kept_balances(46, 'gold')";
const TARGET: &str = "--target=http://127.0.0.1:1/items --target-remembers=60";
/// The test holds this lock, so a trigger that calls the function stops the move.
const PAUSE: &str = "CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END'";

/// The writes of a move, in order, as the events of triggers.
const STEPS: [&str; 5] = [
    "BEFORE INSERT ON ledger.reward_import",
    "BEFORE INSERT ON ledger.reward_setting",
    "BEFORE INSERT ON ledger.reward_claim",
    "AFTER INSERT ON ledger.claim_answer",
    FINISH,
];
const FINISH: &str =
    "BEFORE UPDATE OF is_finished ON ledger.reward_import FOR EACH ROW WHEN (NEW.is_finished)";

/// A ledger of 0.9.0, in which player 46 has 400 gold.
fn source() -> (TempDir, String) {
    unpack("0.9.0/balances.tar.gz")
}

fn move_to(target: &str, source: &str) -> Exit {
    run(target, &format!("move --from {source}"))
}

async fn assert_has_gold(target: &str) {
    assert_eq!(sql(target, GOLD).await, ["400"]);
    done(&run(target, "audit"), "the wallet was checked");
}

/// Starts a move, and kills it when it reaches `step`.
async fn kill_at(step: &str, target: &str, source: &str) {
    sql(
        target,
        &format!("{PAUSE}; CREATE TRIGGER pause {step} EXECUTE FUNCTION pause()"),
    )
    .await;
    let holder = Transaction::begin(target, "SELECT pg_advisory_xact_lock(1)");
    let mut moving = command(target, &format!("move --from {source}"));
    let mut moving = moving.stderr(Stdio::null()).spawn().unwrap();
    let waiting = format!("{ADVISORY_LOCKS} AND objid = 1 AND NOT granted");
    wait_for_value(target, &waiting, "1").await;
    moving.kill().unwrap();
    moving.wait().unwrap();
    // The server could otherwise still commit what it has received.
    sql(target, &waiting.replace("count(*)", "pg_terminate_backend(pid)")).await;
    wait_for_value(target, &waiting, "0").await;
    drop(holder);
    sql(target, "DROP FUNCTION pause CASCADE").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_moved_ledger_only_reads() {
    let ((dir, source), target) = (source(), database().await);
    let before = rows(&run(&source, "export").stdout);
    done(&move_to(&target, &source), MOVED);
    assert_has_gold(&target).await;
    done(&run(&target, &claim(1)), "applied");

    for line in [
        &claim(1),
        "void 46 pack --reason refund",
        "fence reset lock:46 --reason mistake",
        "settings --player-id-type integer",
        "outbox prune --older-than 1s",
        "serve --listen 127.0.0.1:0 --keep-balances",
    ] {
        fails(run(&source, line), &[SEALED, "reward-ledger move"]);
    }
    Service::start(&source, "").wait_for_log(SEALED).await;
    done(&run(&source, "audit"), "no violation");
    assert_eq!(rows(&run(&source, "export").stdout), before);

    // A repair keeps the seal, whichever copy it rebuilds.
    for lost in ["index", "sled"] {
        std::fs::remove_dir_all(dir.path().join(lost)).unwrap();
        let ledger = Ledger::open(SledStore::open_existing(dir.path()).unwrap());
        let rewards = Rewards::unfenced(ledger.clone());
        let error = rewards.grant(46, "gift", [("gold", 5)]).await.unwrap_err();
        assert!(
            error.to_string().contains(SEALED) && !error.is_retryable(),
            "{error}"
        );
        assert_eq!(rewards.balance(46, "gold").await.unwrap(), 400);
        ledger.close().await.unwrap();
    }

    done(&move_to(&target, &source), "no rows were left");
    fails(
        move_to(&database().await, &source),
        &["already moved to another target"],
    );
    assert_eq!(sql(&target, GOLD).await, ["400"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_move_leaves_a_registered_wallet_to_be_filled() {
    let ((_dir, source), target) = (source(), ledger_in_own_schema().await);
    sql(&target, wallet_sql()).await;
    let moved = move_to(&target, &source);
    done(&moved, MOVED);
    assert!(moved.stderr.contains("ledger_fill_wallet"), "{moved:?}");
    sql(&target, "SELECT ledger.ledger_fill_wallet('wallet')").await;
    done(&move_to(&target, &source), "no rows were left");
    let gold = "SELECT balance FROM wallet WHERE player = 46 AND item = 'gold'";
    assert_eq!(sql(&target, gold).await, ["400"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_move_fails_until_it_has_computed_the_balances() {
    let ((_dir, source), target) = (source(), ledger_in_own_schema().await);
    let refuse = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN RAISE 'not today' USING ERRCODE = '55000', CONSTRAINT = 'settings'; END $$;
        CREATE TRIGGER refuse BEFORE INSERT ON ledger.reward_kept_balance FOR EACH ROW EXECUTE FUNCTION refuse()";
    sql(&target, refuse).await;
    let said = fails(move_to(&target, &source), &["but not the balances", "not today"]);
    assert!(!said.contains("ledger_fill_wallet"), "{said}");
    sql(&target, "DROP FUNCTION refuse CASCADE").await;
    done(&move_to(&target, &source), "no rows were left");
    assert_has_gold(&target).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_run_of_a_move_warns_of_the_rows_that_wait_for_an_operator() {
    let (dir, target) = (tempfile::tempdir().unwrap(), ledger_in_own_schema().await);
    let source = format!("sled:{}/old", dir.path().display());
    done(&run(&source, "create --outbox"), "");
    done(&run(&source, &claim(7)), "applied");
    sql(&target, wallet_sql()).await;
    for _ in 0..2 {
        refused(&move_to(&target, &source), "not in the wallet: 1;");
    }
    done(&run(&target, "outbox retry 1 --reason unpaid"), "credited");
    done(&move_to(&target, &source), "no rows were left");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_target_delivers_the_outbox() {
    let ((_dir, source), target) = (unpack("0.9.0/sled.tar.gz"), database().await);
    done(&move_to(&target, &source), MOVED);
    fails(
        run(&source, &format!("serve --listen 127.0.0.1:0 {TARGET}")),
        &[SEALED],
    );
    assert_eq!(Service::start(&target, TARGET).claim(1).0, 201);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_releases_ledger_moves_whole() {
    let mut archives = Vec::from_iter(sample(1, RELEASES.map(|release| format!("{release}/sled"))));
    archives.extend(["0.1.0/sled", "0.9.0/shop-sled", "0.9.0/owed-sled", "0.9.0/killed"].map(String::from));
    for archive in archives {
        let ((_dir, source), target) = (unpack(&format!("{archive}.tar.gz")), database().await);
        done(&move_to(&target, &source), MOVED);
        let sum = |store| {
            let export = run(store, "export").stdout;
            let end: serde_json::Value = export.lines().last().unwrap().parse().unwrap();
            (end["lines"].clone(), end["sum"].clone())
        };
        assert_eq!(sum(&target), sum(&source), "{archive}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refused_target_leaves_the_source_in_use() {
    let (dir, source) = source();
    let database_file = || std::fs::read(dir.path().join("sled/db")).unwrap();
    let as_released = database_file();
    let (used, typed, foreign) = tokio::join!(
        ledger_in_own_schema(),
        ledger_in_own_schema(),
        ledger_in_own_schema()
    );
    done(&run(&used, &claim(2)), "applied");
    fails(move_to(&used, &source), &["not empty"]);

    let role = database_name(&foreign);
    let grants = format!(
        "CREATE ROLE {role} LOGIN; GRANT USAGE ON SCHEMA ledger TO {role};
        GRANT ALL ON ALL TABLES IN SCHEMA ledger TO {role}; GRANT ALL ON ALL SEQUENCES IN SCHEMA ledger TO {role}"
    );
    sql(&foreign, &grants).await;
    let server = PostgresServer::shared().await;
    fails(move_to(&server.uri(role, role), &source), &["only the owner"]);
    fails(move_to(&server.uri("postgres", "absent"), &source), &["absent"]);
    assert_eq!(move_to("memory:", &source).code, Some(2));
    assert_eq!(move_to(&foreign, "ledger-data").code, Some(2));
    fails(
        move_to(&foreign, &format!("{source}/missing")),
        &["there is no ledger"],
    );
    assert!(database_file() == as_released, "the source was upgraded");

    // This check needs the source's settings.
    done(&run(&typed, "settings --player-id-type text"), "text");
    fails(move_to(&typed, &source), &["another type of player id"]);
    let game = Service::start(&source, "--keep-balances");
    fails(move_to(&foreign, &source), &["stop the other process"]);
    assert_eq!(game.claim(1).0, 201);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_move_that_is_killed_at_any_step_is_finished_by_its_rerun() {
    for step in STEPS {
        let ((_dir, source), target) = (source(), ledger_in_own_schema().await);
        kill_at(step, &target, &source).await;
        fails(run(&source, &claim(1)), &[SEALED]);
        if step != STEPS[0] {
            fails(run(&target, &claim(1)), &[UNFINISHED]);
        }
        done(&move_to(&target, &source), MOVED);
        assert_has_gold(&target).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_one_of_two_targets_can_finish() {
    let (_dir, source) = source();
    let (first, second) = tokio::join!(ledger_in_own_schema(), ledger_in_own_schema());
    kill_at(STEPS[2], &first, &source).await;
    kill_at(FINISH, &second, &source).await;
    fails(move_to(&first, &source), &["already moved to another target"]);
    fails(run(&first, &claim(1)), &[UNFINISHED]);
    done(&move_to(&second, &source), MOVED);
    assert_has_gold(&second).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_copy_that_differs_serves_nothing_and_an_import_undoes_the_move() {
    let ((dir, source), target) = (source(), ledger_in_own_schema().await);
    let change = "CREATE FUNCTION change() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.token := 99; RETURN NEW; END';
        CREATE TRIGGER change BEFORE INSERT ON ledger.resource_fence FOR EACH ROW EXECUTE FUNCTION change()";
    sql(&target, change).await;
    fails(
        move_to(&target, &source),
        &["which is sealed", "differs from the source"],
    );
    fails(run(&target, &claim(1)), &[UNFINISHED]);

    let file = dir.path().join("export").display().to_string();
    done(&run(&source, &format!("export --to {file}")), "");
    fails(run(&source, &format!("import --from {file}")), &[SEALED]);
    let restored = format!("{source}/restored");
    done(&run(&restored, &format!("import --from {file}")), "rows imported");
    let game = Service::start(&restored, "--keep-balances");
    assert_eq!(game.claim(46).0, 201);
    let (_, balance) = game.http.get("/v1/players/46/balances/gold");
    assert!(balance.contains(r#""balance":"900""#), "{balance}");
}
