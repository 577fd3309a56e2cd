//! The whole system at work: workers with leases from three nodes pay rewards through the ledger, on PostgreSQL behind
//! PgBouncer under a restricted role, to a Flask item server. A worker is paused, the leader dies, and the item server's
//! token is rotated. Every wallet must still end at its exact sum.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use reward_ledger::testing::server::{PgBouncer, PostgresServer, skip};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::clock::{Deadline, SOON, wait_until, wait_within};
use tests::cluster::{NODES, Trio};
use tests::service::Service;
use tests::{Node, artifact, http};

/// Takes a player's lease, claims each `EVENT=AMOUNT` and prints the status. At `pause` it stops itself with SIGSTOP.
const WORKER: &str = r#"
player=$1 ttl=$2; shift 2
lease=lock:reward:player-$player
token=$("$FENCE" acquire "$lease" --ttl "$ttl" --wait 30s)
for reward; do
    if [ "$reward" = pause ]; then kill -STOP $$; continue; fi
    curl -sS --noproxy '*' --retry 3 -o /dev/null -w '%{http_code} ' "http://$LEDGER/v1/claims" \
        -H 'content-type: application/json' -d "{
        \"resource\": \"$lease\", \"fence_token\": \"$token\", \"attempt_id\": \"$player-$token-${reward%=*}\",
        \"player_id\": \"$player\", \"reward_event_id\": \"s34:player-$player:${reward%=*}\",
        \"item\": \"gold\", \"amount\": \"${reward#*=}\"}"
done
"$FENCE" release "$lease" "$token" >/dev/null || printf lost
"#;

/// The Python that has Flask, which `scripts/suites/targets` installs.
fn python() -> Option<PathBuf> {
    let cache = env::var_os("XDG_CACHE_HOME").filter(|dir| !dir.is_empty());
    let cache = cache
        .map(PathBuf::from)
        .or_else(|| Some(env::home_dir()?.join(".cache")));
    let python = cache.map(|cache| cache.join("lease-store/targets/python/bin/python"));
    let python = python.filter(|python| python.exists());
    if python.is_none() || Command::new("curl").arg("--version").output().is_err() {
        skip("Flask or curl is missing; run scripts/suites/targets and install curl");
        return None;
    }
    python
}

fn spawn(command: &mut Command) -> Node {
    Node::spawn(
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    )
}

fn item_server(python: &Path, token_file: &Path) -> (Node, SocketAddr) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/targets/flask_target.py");
    let server = spawn(
        Command::new(python)
            .args([script, "--token-file"])
            .arg(token_file),
    );
    let address = server.stdout().wait_for(Deadline::after(SOON), |text| {
        text.strip_prefix("ready http://")?
            .strip_suffix('\n')?
            .parse()
            .ok()
    });
    let address =
        address.unwrap_or_else(|| panic!("harness: Flask did not start:\n{}", server.stderr().text()));
    (server, address)
}

fn replace(file: &Path, token: &str) {
    let new = file.with_extension("new");
    fs::write(&new, format!("{token}\n")).unwrap();
    fs::rename(new, file).unwrap();
}

fn get(address: SocketAddr, path: &str) -> Value {
    let answer = http::get(address, path);
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

/// Waits until the outbox is empty, and returns the wallets.
fn wait_for_delivery(ledger: &Service, items: SocketAddr) -> Value {
    // Deliveries can wait for a publisher's lease across the failover, and then for a backoff.
    let report = wait_within(SOON * 4, "the outbox is empty", || {
        Some(get(ledger.address(), "/v1/audit"))
            .filter(|report| report.get("outbox_open") == Some(&json!("0")))
    });
    assert!(
        report.get("clean") == Some(&json!(true)) && report.get("outbox_dead") == Some(&json!("0")),
        "{report}\n{}",
        ledger.said()
    );
    get(items, "/wallets")
}

fn wallets(gold: [(u32, u32); 4]) -> Value {
    let wallets = gold.map(|(player, gold)| (player.to_string(), json!({ "gold": gold })));
    Value::Object(wallets.into_iter().collect())
}

struct Workers([(&'static str, OsString); 4]);

impl Workers {
    fn new(nodes: &str, ledger: SocketAddr) -> Self {
        Self([
            ("PATH", env::var_os("PATH").unwrap_or_default()),
            ("FENCE", artifact::fence_binary().into()),
            ("FENCE_SERVERS", nodes.into()),
            ("LEDGER", ledger.to_string().into()),
        ])
    }

    fn start(&self, arguments: &str) -> Node {
        let mut command = Command::new("sh");
        command.env_clear().envs(self.0.clone());
        spawn(command.args(["-ec", WORKER, "worker"]).args(arguments.split(' ')))
    }

    /// Starts a worker and waits until it has stopped itself.
    fn start_paused(&self, arguments: &str) -> Node {
        let worker = self.start(arguments);
        let status = format!("/proc/{}/status", worker.process_id());
        wait_until("the worker is paused", || {
            fs::read_to_string(&status)
                .unwrap()
                .contains("State:\tT")
                .then_some(())
        });
        worker
    }

    /// Runs workers concurrently, and checks what each prints.
    fn run<const N: usize>(&self, jobs: [(&str, &str); N]) {
        for (worker, expected) in jobs.map(|(arguments, expected)| (self.start(arguments), expected)) {
            prints(worker, expected);
        }
    }
}

fn prints(worker: Node, expected: &str) {
    let exit = worker.wait();
    assert_eq!((exit.code, exit.stdout.trim()), (Some(0), expected), "{exit:#?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL, PgBouncer, Flask and curl"]
async fn every_wallet_ends_at_its_exact_sum() {
    let Some(python) = python() else {
        return;
    };
    let database = PostgresServer::start(&[]).await.unwrap();
    let Some(pooler) = PgBouncer::start(&database).await else {
        return;
    };
    let role = database.restricted_database().await;
    let mut trio = Trio::form(NODES);
    let nodes = NODES.map(|id| trio.resp(id).to_string()).join(",");

    let dir = tempfile::tempdir().unwrap();
    let [accepted_token, sent_token] = ["accepted", "sent"].map(|name| dir.path().join(name));
    replace(&accepted_token, "first-token-of-the-item-server");
    replace(&sent_token, "first-token-of-the-item-server");
    let (_flask, items) = item_server(&python, &accepted_token);
    let target = format!("http://{items}/items");
    let options = [
        ["--target", &target],
        ["--target-remembers", "86400"],
        ["--target-token-file", sent_token.to_str().unwrap()],
        ["--publish-guard", &nodes],
        ["--publish-guard-name", "rewards"],
    ];
    let ledger = Service::start(&pooler.uri(&role, &role), options.as_flattened());
    let workers = Workers::new(&nodes, ledger.address());

    let paused = workers.start_paused("42 4s login=10 pause rank-3=500 quest-9=70");
    workers.run([
        ("1 2m login=10 rank-1=2000", "201 201"),
        ("2 2m login=10 rank-2=1000", "201 201"),
        ("3 2m login=10", "201"),
    ]);
    let midway = wallets([(1, 2010), (2, 1010), (3, 10), (42, 10)]);
    assert_eq!(wait_for_delivery(&ledger, items), midway);

    replace(&accepted_token, "second-token-of-the-item-server");
    trio.kill(trio.leader());
    trio.wait_for_write(trio.leader());
    // The queue redelivers the paused worker's message to a successor, and player 1's by mistake.
    workers.run([
        ("42 2m login=10 rank-3=500 quest-9=70", "200 201 201"),
        ("1 2m login=10 rank-1=2000", "200 200"),
        ("3 2m rank-4=250 quest-9=70", "201 201"),
    ]);
    paused.signal(Signal::CONT);
    prints(paused, "201 409 409 lost");
    let reversal = http::Request::new("POST", "/v1/claims/2/s34:player-2:rank-2/reversal");
    let reversed = reversal
        .json(json!({"reason": "cheating"}))
        .send(ledger.address())
        .unwrap();
    assert_eq!(reversed.status, 201, "{}", reversed.body);

    wait_within(SOON * 4, "the item server rejects the old token", || {
        ledger.said().contains("rejected the credentials").then_some(())
    });
    assert_eq!(get(items, "/wallets"), midway);
    replace(&sent_token, "second-token-of-the-item-server");
    assert_eq!(
        wait_for_delivery(&ledger, items),
        wallets([(1, 2010), (2, 10), (3, 330), (42, 580)])
    );
    assert!(!ledger.said().contains("token-of-the-item-server"));
}
