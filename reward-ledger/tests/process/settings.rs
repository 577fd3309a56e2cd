//! The stored settings through every entry point, and on their way between stores.

use std::fs;

use reward_ledger::testing::server::{PostgresServer, execute};
use serde_json::{Value, json};

use crate::postgres::{ADVISORY_LOCKS, fails, run, sql, wait_for_value};
use crate::program::{Exit, Serving};
use crate::{done, postgres_ledger, refused};

const UPPER: &str = "5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11";
const FENCE: &str = "--resource lock --fence-token 7";

fn claim(store: &str, player: &str, name: &str) -> Exit {
    let ids = format!("--player {player} --event s:player-{player}:{name} --attempt {player}-{name}");
    run(store, &format!("claim {FENCE} {ids} --item gold --amount 5"))
}

fn request(player: &str) -> Value {
    json!({
        "resource": "lock", "fence_token": 7, "player_id": player, "reward_event_id": format!("s:player-{player}:a"),
        "item": "gold", "amount": 5, "attempt_id": player,
    })
}

fn statement(player: &str) -> String {
    format!(
        r#"SELECT outcome FROM ledger_grant('{player}', 's:player-{player}:a', '{{"gold": 5}}', 'lock', 7)"#
    )
}

async fn sql_fails(url: &str, text: &str, message: &str) {
    let error = format!("{:?}", execute(url, text).await.unwrap_err());
    assert!(error.contains(message), "{text}: {error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_entry_point_follows_a_change_of_type() {
    let store = postgres_ledger().await;
    let (service, dir) = (Serving::start(&store), tempfile::tempdir().unwrap());
    let (url, file) = (
        format!("http://{}", service.address),
        dir.path().join("sheet.csv"),
    );
    for (id_type, good, bad) in [("integer", "42", "dragon77"), ("uuid", UPPER, &UPPER[1..])] {
        sql(&store, &format!("SELECT ledger_set_player_id_type('{id_type}')")).await;
        let why = format!("have the type {id_type}");
        let batch = json!({ "mode": "each", "claims": [request(good), request(bad)] });
        let sheet = format!("player_id,reward_event_id,item,amount\n{good},b,gold,5\n{bad},b,gold,5\n");
        fs::write(&file, &sheet).unwrap();
        for (path, body, place) in [
            ("/v1/claims", request(bad).to_string(), "player_id"),
            ("/v1/claims/batch", batch.to_string(), "claims[1].player_id"),
            ("/v1/payouts?resource=lock&fence_token=7", sheet, "row 3"),
        ] {
            let (status, problem) = service.post(path, &body);
            assert!(
                status == 400 && problem.contains(&why) && problem.contains(place),
                "{problem}"
            );
        }
        for store in [&store, &url] {
            for exit in [
                claim(store, bad, "a"),
                run(store, &format!("void {bad} a --reason refund")),
            ] {
                assert!(exit.code == Some(2) && exit.stderr.contains(&why), "{exit:?}");
            }
            fails(
                run(store, &format!("payout {} {FENCE}", file.display())),
                &["row 3", &why],
            );
        }
        sql_fails(&store, &statement(bad), &why).await;
        sql_fails(
            &store,
            &format!("SELECT ledger_void_event('{bad}', 'a', 'refund')"),
            &why,
        )
        .await;
        // As an older service writes a void.
        let void = format!(
            "SELECT reward_begin(true); INSERT INTO reward_void VALUES (1, 'a', '{bad}', 'a', 1, 'refund')"
        );
        sql_fails(&store, &void, &why).await;
        done(&claim(&url, good, "a"), "applied");
    }
    assert_eq!(sql(&store, "SELECT count(*) FROM reward_claim").await, ["2"]);
    refused(
        &run(&store, "settings --player-id-type text"),
        "could be paid again",
    );
    assert_eq!(run(&url, "settings --player-id-type auto").code, Some(2));
    done(&run(&url, "settings"), "player_id_type = uuid");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn exact_ids_are_paid_once_and_move_between_stores() {
    let (store, copy) = (postgres_ledger().await, postgres_ledger().await);
    let (service, dir) = (Serving::start(&store), tempfile::tempdir().unwrap());
    let (url, path) = (format!("http://{}", service.address), dir.path().display());
    done(&run(&store, "export"), r#""settings":{"outbox":"on"}"#);
    done(
        &run(&store, "settings --player-id-type text"),
        "player_id_type = text",
    );
    for player in [UPPER, &UPPER.to_lowercase(), "04102605", "4102605"] {
        let (status, receipt) = service.post("/v1/claims", &request(player).to_string());
        assert_eq!(status, 201, "{receipt}");
        assert_eq!(sql(&store, &statement(player)).await, ["replayed"]);
        done(&claim(&url, player, "a"), "replayed");
        let (_, report) = service.post("/v1/audit", &format!(r#"{{"books": [{receipt}]}}"#));
        assert!(report.contains(r#""clean":true"#), "{report}");
        assert_eq!(
            run(&url, &format!("outbox list --all --player {player}"))
                .stdout
                .lines()
                .count(),
            1
        );
        done(
            &run(
                &url,
                &format!("void {player} s:player-{player}:b --before-grant --reason refund"),
            ),
            "voided",
        );
        done(
            &run(
                &url,
                &format!("reverse --player {player} --expect 1 --reason refund"),
            ),
            "reversed",
        );
    }
    sql(
        &store,
        "INSERT INTO reward_setting VALUES ('wallet', 'game.credit')",
    )
    .await;

    let sled = format!("sled:{path}/ledger");
    // On PostgreSQL, the undelivered entries do not reach the wallet function.
    for (from, to, file, code) in [(&url, &sled, "first", 0), (&sled, &copy, "second", 3)] {
        done(&run(from, &format!("export --to {path}/{file}")), "");
        let import = run(to, &format!("import --from {path}/{file}"));
        assert_eq!(import.code, Some(code), "{import:#?}");
        done(
            &run(to, "settings"),
            "player_id_type = text\nwallet = game.credit",
        );
        done(&run(to, "audit"), "4 claims");
    }
    done(&run(&sled, "settings --outbox"), "outbox = on");
    for player in [UPPER, "04102605"] {
        done(&claim(&sled, player, "a"), "replayed");
        refused(&claim(&sled, player, "b"), "voided");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_keeps_ids_from_before_the_type_and_never_reinterprets_them() {
    let copy = postgres_ledger().await;
    let dir = tempfile::tempdir().unwrap();
    let (store, file) = (
        crate::sled_ledger(&dir.path().join("ledger")),
        dir.path().join("export"),
    );
    done(&claim(&store, UPPER, "a"), "applied");
    done(
        &run(&store, "void dragon77 a --before-grant --reason refund"),
        "voided",
    );
    fs::write(&file, run(&store, "export").stdout).unwrap();
    let import = format!("import --from {}", file.display());
    done(&run(&copy, "settings --player-id-type text"), "text");
    fails(run(&copy, &import), &["another type of player id"]);
    done(&run(&copy, "settings --player-id-type integer"), "integer");
    done(&run(&copy, &import), "imported");
    done(&run(&copy, "settings"), "integer");
    done(&run(&copy, &format!("totals {UPPER}")), "5 gold");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_owner_changes_a_setting() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (owner, app) = (server.url(&name), server.uri(&name, &name));
    for objects in ["TABLES", "FUNCTIONS"] {
        sql(
            &owner,
            &format!("GRANT ALL ON ALL {objects} IN SCHEMA public TO {name}"),
        )
        .await;
    }
    for change in [
        "SELECT ledger_set_player_id_type('uuid')",
        "INSERT INTO reward_setting VALUES ('wallet', 'credit')",
        "UPDATE reward_setting SET value = 'text'",
        "DELETE FROM reward_setting",
        "TRUNCATE reward_setting",
    ] {
        sql_fails(&app, change, "only the owner").await;
    }
    refused(&run(&app, "settings --player-id-type uuid"), "only the owner");
    done(&run(&app, "settings"), "player_id_type = auto");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_that_waited_for_a_change_uses_the_new_type() {
    let store = postgres_ledger().await;
    // Commits once the claim is waiting.
    let change = format!(
        "DO $$ BEGIN PERFORM ledger_set_player_id_type('integer'); \
         WHILE ({ADVISORY_LOCKS} AND NOT granted) = 0 LOOP PERFORM pg_sleep(0.01); END LOOP; END $$"
    );
    let claim = async {
        wait_for_value(
            &store,
            &format!("{ADVISORY_LOCKS} AND mode = 'ExclusiveLock'"),
            "1",
        )
        .await;
        sql_fails(&store, &statement("dragon77"), "have the type integer").await;
    };
    tokio::join!(sql(&store, &change), claim);
}
