//! PostgreSQL as it is deployed: restricted roles, poolers, standbys, TLS and libpq's settings.

mod adopting_page;
mod credited;
mod default_schemas;
mod dumps;
mod guard_waivers;
mod health;
mod kept_balances;
mod other_ledgers;
mod owed;
mod owed_parts;
mod pending_grants;
mod poolers;
mod replication;
pub(crate) mod restores;
mod roles;
mod shared_statements;
pub(crate) mod shop;
mod spends;
mod startup;
mod tls;
pub(crate) mod transactions_page;
mod wallet;
mod wallet_registration;

use std::process::Command;
use std::time::Duration;

use reward_ledger::testing::server::{PostgresServer, execute};

use crate::done;
use crate::program::{Exit, SOON, Serving, program, run_to_end};

pub(crate) const ADVISORY_LOCKS: &str = "SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database \
     WHERE locktype = 'advisory' AND datname = current_database()";

pub(crate) async fn own_server() -> PostgresServer {
    PostgresServer::start(&[]).await.unwrap()
}

/// Creates an empty database and returns its name.
pub(crate) async fn empty_database(server: &PostgresServer) -> String {
    crate::database_name(&server.database().await).to_owned()
}

pub(crate) async fn sql(uri: &str, text: &str) -> Vec<String> {
    execute(uri, text).await.unwrap()
}

/// Changes a server setting, and waits until new sessions have it.
pub(crate) async fn configure(server: &PostgresServer, name: &str, value: &str) {
    let admin = server.url("postgres");
    sql(&admin, &format!("ALTER SYSTEM SET {name} = '{value}'")).await;
    sql(&admin, "SELECT pg_reload_conf()").await;
    wait_for_value(&admin, &format!("SHOW {name}"), value).await;
}

pub(crate) async fn wait_until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let waited = tokio::time::timeout(SOON, poll).await;
    assert!(waited.is_ok(), "timed out waiting for: {what}");
}

pub(crate) async fn wait_for_value(uri: &str, query: &str, value: &str) {
    wait_until(query, async || sql(uri, query).await == [value]).await;
}

/// A command line, whose leading `NAME=value` words are its whole environment.
pub(crate) fn command(store: &str, line: &str) -> Command {
    let words: Vec<_> = line.split_whitespace().collect();
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    let mut command = program(store, &words[variables.len()..]);
    command.env_clear().envs(variables);
    command
}

pub(crate) fn run(store: &str, line: &str) -> Exit {
    run_to_end(command(store, line))
}

/// The command line that claims a reward for a player.
pub(crate) fn claim(player: u32) -> String {
    format!(
        "claim --resource lock:{player} --fence-token 7 --player {player} --event s34:player-{player}:rank-3 \
         --item gold --amount 500 --attempt try-{player}"
    )
}

/// Asserts that the command failed with all these texts, and returns its error output.
#[track_caller]
pub(crate) fn fails(exit: Exit, texts: &[&str]) -> String {
    assert!(
        exit.code == Some(1) && texts.iter().all(|text| exit.stderr.contains(text)),
        "{texts:?}: {exit:#?}"
    );
    exit.stderr
}

/// Runs the SQL that an error message recommends.
pub(crate) async fn apply_remedy(owner: &str, message: &str) {
    sql(owner, message.split_once("run:\n").unwrap().1).await;
}

/// A service and its log.
pub(crate) struct Service {
    pub(crate) http: Serving,
}

impl Service {
    pub(crate) fn start(store: &str, options: &str) -> Self {
        let command = command(store, &format!("serve --listen 127.0.0.1:0 {options}"));
        Self {
            http: Serving::spawn(command),
        }
    }

    /// The same claim as [`claim`], over HTTP.
    pub(crate) fn claim(&self, player: u32) -> (u16, String) {
        let body = format!(
            r#"{{"resource": "lock:{player}", "fence_token": "7", "player_id": "{player}", "amount": "500",
                "item": "gold", "reward_event_id": "s34:player-{player}:rank-3", "attempt_id": "try-{player}"}}"#
        );
        self.http.post("/v1/claims", &body)
    }

    /// Sends a concurrent claim for each player, and asserts that all are granted.
    pub(crate) fn grants_all(&self, players: std::ops::Range<u32>) {
        let responses: Vec<_> = std::thread::scope(|scope| {
            let claims: Vec<_> = players
                .map(|player| scope.spawn(move || self.claim(player)))
                .collect();
            claims.into_iter().map(|claim| claim.join().unwrap()).collect()
        });
        let granted = responses.iter().all(|(status, _)| *status == 201);
        assert!(granted, "{responses:#?}\n{}", self.log());
    }

    /// Writes to each table that claims do not touch.
    fn accepts_other_writes(&self, player: u32) {
        let reversal = format!("/v1/claims/{player}/s34:player-{player}:rank-3/reversal");
        let reset = format!("/v1/fences/lock:{player}/reset");
        let payment = r#"{"order_id": "order-1", "attempt_id": "pay-1", "resource": "lock:order-1",
            "fence_token": "5", "currency": "EUR-cent", "amount": "1999",
            "gateway": {"name": "a", "key_lifetime_ms": "86400000"}}"#;
        for (path, body) in [
            (reversal.as_str(), r#"{"reason": "chargeback"}"#),
            (&reset, r#"{"reason": "restored from a backup"}"#),
            ("/v1/payments", payment),
            (
                "/v1/payments/order-1/pay-1/report",
                r#"{"result": "approved", "fence_token": "5", "reference": "ch_1", "amount": "1999", "recorded": true}"#,
            ),
        ] {
            let (status, text) = self.http.post(path, body);
            assert!(matches!(status, 200 | 201), "{path}: {text}\n{}", self.log());
        }
    }

    pub(crate) fn log(&self) -> String {
        self.http.process.said()
    }

    pub(crate) async fn wait_for_log(&self, text: &str) {
        wait_until(text, async || self.log().contains(text)).await;
    }

    async fn wait_for_health(&self, status: u16) {
        let what = format!("/healthz {status}");
        wait_until(&what, async || self.http.get("/healthz").0 == status).await;
    }
}

/// Asserts that each read-only command works on a ledger with one claim, of player 1.
fn can_be_read(store: &str) {
    for (line, expected) in [
        ("audit", "no violation"),
        ("export", "s34:player-1:rank-3"),
        ("get 1 s34:player-1:rank-3", "gold"),
        ("fence get lock:1", "7"),
        ("outbox list --all", "grant/1/"),
        ("find --player 1 --event missing", ""),
        ("find --source-key missing", ""),
        ("reverse --player 1 --dry-run", "would-reverse"),
    ] {
        done(&run(store, line), expected);
    }
    assert_eq!(run(store, "get 1 missing").code, Some(3));
}
