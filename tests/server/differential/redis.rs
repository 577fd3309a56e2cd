//! A real redis-server.

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use tests::Client;
use tests::clock::wait_until;

/// A redis-server process, which ends with this.
pub(crate) struct Redis {
    child: Child,
    pub(crate) address: SocketAddr,
    _directory: tempfile::TempDir,
}

impl Redis {
    /// Starts one, if there is one.
    pub(crate) fn start() -> Option<Self> {
        let directory = tempfile::tempdir().unwrap();
        // A port that was free a moment ago: Redis has none of its own choice.
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap();
        drop(free);
        let child = Command::new("redis-server")
            .args([
                "--port",
                &address.port().to_string(),
                "--bind",
                "127.0.0.1",
                "--save",
                "",
            ])
            .args(["--appendonly", "no", "--dir"])
            .arg(directory.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let child = match child {
            Ok(child) => child,
            Err(error) => {
                skipped(&error);
                return None;
            }
        };
        let redis = Self {
            child,
            address,
            _directory: directory,
        };
        wait_until("redis-server serves", || {
            let mut client = Client::try_connect(address).ok()?;
            client.try_call(&["PING"]).ok().map(drop)
        });
        Some(redis)
    }

    /// Whether it is the major version that this server follows.
    pub(crate) fn is_version_8(&self) -> bool {
        Client::connect(self.address)
            .say("INFO server")
            .contains("redis_version:8.")
    }

    /// Whether it knows the conditions on values, which came with 8.4.
    pub(crate) fn has_conditions(&self) -> bool {
        Client::connect(self.address).say("DIGEST none") == "nil"
    }
}

/// Past the capture of the test harness: a check that is left out must be seen.
fn skipped(why: &std::io::Error) {
    let text = format!("\n!!! SKIPPED: the comparison with Redis (redis-server does not start: {why})\n");
    let _ = std::io::stderr().write_all(text.as_bytes());
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Removes what Redis 7.0 appends to the error for an unknown command without arguments, and Redis 8.8 does not.
pub(crate) fn as_in_redis_8(line: &str) -> &str {
    line.strip_suffix(", with args beginning with: ").unwrap_or(line)
}
