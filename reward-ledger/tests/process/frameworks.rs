//! The Flask and Express item servers of `tests/clients/targets`, and a ledger service that delivers to one.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, thread};

use serde_json::{Value, json};
use test_servers::Node;
use test_servers::clock::Deadline;
use test_servers::http::Request;
use test_servers::launch::server_command;

use crate::program::{SOON, Serving, program};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Framework {
    Flask,
    Express,
}

/// A running item server. It is killed when this is dropped.
pub(crate) struct Items {
    _process: Node,
    pub(crate) address: SocketAddr,
}

impl Items {
    /// Starts one with these options. If `scripts/suites/targets` has not installed the framework, says so and returns `None`.
    pub(crate) fn start(framework: Framework, options: &[&str]) -> Option<Self> {
        let cache = env::var_os("XDG_CACHE_HOME")
            .filter(|cache| !cache.is_empty())
            .map(PathBuf::from);
        let cache = cache.unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache"));
        let cache = cache.join("lease-store/targets");
        let (installed, interpreter, source) = match framework {
            Framework::Flask => (
                "python/installed",
                cache.join("python/bin/python"),
                "flask_target.py",
            ),
            Framework::Express => ("node/installed", "node".into(), "express_target.cjs"),
        };
        let source = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../tests/clients/targets")
            .join(source);
        if !cache.join(installed).exists() || !source.exists() {
            let missing = format!("{framework:?} is not installed; run scripts/suites/targets");
            // Unlike `eprintln!`, this is not captured by the test harness.
            let _gone = writeln!(std::io::stderr(), "!!! SKIPPED: {missing}");
            return None;
        }
        let mut command = server_command(&[], interpreter);
        command
            .arg(source)
            .args(options)
            .env("NODE_PATH", cache.join("node/node_modules"));
        let process = Node::spawn(&mut command);
        let ready = process.stdout().wait_for(Deadline::after(SOON), |text| {
            text.lines().next()?.strip_prefix("ready http://")?.parse().ok()
        });
        let address =
            ready.unwrap_or_else(|| panic!("{framework:?} did not start:\n{}", process.stderr().text()));
        Some(Self {
            _process: process,
            address,
        })
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/items", self.address)
    }

    /// Replaces its faults; see `Faults` in `flask_target.py`.
    pub(crate) fn set_faults(&self, faults: &Value) {
        self.ask(Request::new("PUT", "/faults").json(faults));
    }

    pub(crate) fn wallets(&self) -> Value {
        self.ask(Request::new("GET", "/wallets"))
    }

    pub(crate) fn gold(&self, player: i64) -> i64 {
        self.wallets()[player.to_string()]["gold"].as_i64().unwrap_or(0)
    }

    fn ask(&self, request: Request<'_>) -> Value {
        let answer = request.patience(SOON).send(self.address).unwrap();
        assert_eq!(answer.status, 200, "{}", answer.body);
        serde_json::from_str(&answer.body).unwrap()
    }
}

/// Polls until `look` returns `Ok`, and panics with its last `Err` if that never happens.
pub(crate) fn eventually<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    // Most waits are short, and a long one must not keep the service busy.
    const PAUSE_MAX: Duration = Duration::from_millis(500);
    let (deadline, mut pause) = (Deadline::after(2 * SOON), Duration::from_millis(20));
    while deadline.left().is_some() {
        if let Ok(found) = look() {
            return found;
        }
        thread::park_timeout(pause);
        pause = PAUSE_MAX.min(pause * 3 / 2);
    }
    look().unwrap()
}

/// A ledger service and its log.
pub(crate) struct Logged {
    pub(crate) serving: Serving,
}

impl Logged {
    pub(crate) fn start(store: &str, options: &[&str]) -> Self {
        Self::start_in(store, options, &[])
    }

    /// As [`Logged::start`], with these environment variables.
    pub(crate) fn start_in(store: &str, options: &[&str], variables: &[(&str, &str)]) -> Self {
        let mut command = program(store, &[&["serve", "--listen", "127.0.0.1:0"], options].concat());
        for proxy in ["HTTP_PROXY", "ALL_PROXY", "NO_PROXY"] {
            command.env_remove(proxy).env_remove(proxy.to_lowercase());
        }
        if options.contains(&"--target") {
            command.env("REWARD_LEDGER_TARGET_REMEMBERS", "86400");
        }
        command.envs(variables.iter().copied());
        let serving = Serving::spawn(command);
        Self { serving }
    }

    /// Claims 500 gold.
    pub(crate) fn claim(&self, player: i64, event: &str) {
        let claim = json!({
            "resource": "lock", "fence_token": "1", "player_id": player.to_string(), "amount": "500", "item": "gold",
            "reward_event_id": event, "attempt_id": format!("{player}/{}", event.escape_default()),
        });
        let (status, body) = self.serving.post("/v1/claims", &claim.to_string());
        assert_eq!(status, 201, "{body}");
    }

    pub(crate) fn reverse(&self, player: i64, event: &str) {
        let path = format!("/v1/claims/{player}/{event}/reversal");
        assert_eq!(self.serving.post(&path, r#"{"reason": "a chargeback"}"#).0, 201);
    }

    /// The progress of the outbox's rows, once `is_reached` holds for them.
    pub(crate) fn rows(&self, is_reached: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        eventually(|| {
            let (_, body) = self.serving.get("/v1/outbox?state=all&limit=500");
            let page: Value = serde_json::from_str(&body).unwrap();
            let rows = page["deliveries"].as_array().ok_or(&body)?;
            let rows: Vec<_> = rows.iter().map(|row| row["delivery"].clone()).collect();
            is_reached(&rows).then_some(rows).ok_or(body)
        })
    }

    /// State and outcome of each row, once none is open.
    pub(crate) fn settled(&self) -> Vec<String> {
        let rows = self.rows(|rows| rows.iter().all(|row| row["at_ms"].is_string()));
        let words = |row: &Value| format!("{} {}", row["state"], row["outcome"]).replace('"', "");
        rows.iter().map(words).collect()
    }

    /// The log, once it contains `text`.
    pub(crate) fn logged(&self, text: &str) -> String {
        eventually(|| {
            let log = self.serving.process.said();
            if log.contains(text) { Ok(log) } else { Err(log) }
        })
    }

    pub(crate) fn stop(self) {
        assert_eq!(self.serving.stop(), Some(0));
    }
}
