//! The Flask and Express item servers of `tests/clients/targets`, and a ledger service that delivers to one.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use serde_json::{Value, json};

use crate::program::{SOON, Serving, program, read_answer};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Framework {
    Flask,
    Express,
}

/// A running item server. It is killed when this is dropped.
pub(crate) struct Items {
    child: Child,
    pub(crate) address: String,
}

impl Items {
    /// Starts one with these options. If `scripts/targets` has not installed the framework, says so and returns `None`.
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
            let missing = format!("{framework:?} is not installed; run scripts/targets");
            // Unlike `eprintln!`, this is not captured by the test harness.
            let _gone = writeln!(std::io::stderr(), "!!! SKIPPED: {missing}");
            return None;
        }
        let mut command = Command::new(interpreter);
        command
            .arg(source)
            .args(options)
            .env("NODE_PATH", cache.join("node/node_modules"));
        let mut items = Self {
            child: command
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap(),
            address: String::new(),
        };
        // Node.js makes an inherited pipe non-blocking for all processes, and does not undo that when it is killed.
        let mut log = items.child.stderr.take().unwrap();
        thread::spawn(move || std::io::copy(&mut log, &mut std::io::stderr()));
        let mut ready = String::new();
        BufReader::new(items.child.stdout.as_mut().unwrap())
            .read_line(&mut ready)
            .unwrap();
        items.address = ready.trim_end().strip_prefix("ready http://").unwrap().to_owned();
        Some(items)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/items", self.address)
    }

    /// Replaces its faults; see `Faults` in `flask_target.py`.
    pub(crate) fn set_faults(&self, faults: &Value) {
        self.ask("PUT /faults", &faults.to_string());
    }

    pub(crate) fn gold(&self, player: i64) -> i64 {
        self.ask("GET /wallets", "")[player.to_string()]["gold"]
            .as_i64()
            .unwrap_or(0)
    }

    fn ask(&self, route: &str, body: &str) -> Value {
        let mut socket = TcpStream::connect(&self.address).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        let head = "host: localhost\r\nconnection: close\r\ncontent-type: application/json";
        let request = format!(
            "{route} HTTP/1.1\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        socket.write_all(request.as_bytes()).unwrap();
        let (status, body) = read_answer(&mut socket).unwrap();
        assert_eq!(status, 200, "{body}");
        serde_json::from_str(&body).unwrap()
    }
}

impl Drop for Items {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}

/// Polls until `look` returns `Ok`, and panics with its last `Err` if that never happens.
pub(crate) fn eventually<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    const PAUSE: Duration = Duration::from_millis(50);
    for _ in 0..2 * SOON.as_millis() / PAUSE.as_millis() {
        if let Ok(found) = look() {
            return found;
        }
        thread::park_timeout(PAUSE);
    }
    look().unwrap()
}

/// A ledger service with its log in a file.
pub(crate) struct Logged {
    pub(crate) serving: Serving,
    log: tempfile::NamedTempFile,
}

impl Logged {
    pub(crate) fn start(store: &str, options: &[&str]) -> Self {
        Self::start_in(store, options, &[])
    }

    /// As [`Logged::start`], with these environment variables.
    pub(crate) fn start_in(store: &str, options: &[&str], variables: &[(&str, &str)]) -> Self {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = program(store, &[&["serve", "--listen", "127.0.0.1:0"], options].concat());
        for proxy in ["HTTP_PROXY", "ALL_PROXY", "NO_PROXY"] {
            command.env_remove(proxy).env_remove(proxy.to_lowercase());
        }
        command
            .envs(variables.iter().copied())
            .stderr(log.reopen().unwrap());
        let serving = Serving::spawn(command);
        Self { serving, log }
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
            let log = String::from_utf8_lossy(&fs::read(self.log.path()).unwrap()).into_owned();
            if log.contains(text) { Ok(log) } else { Err(log) }
        })
    }

    pub(crate) fn stop(self) {
        assert_eq!(self.serving.stop(), Some(0));
    }
}
