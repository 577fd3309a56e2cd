//! A real redis-server.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use reward_ledger::testing::server::skip;

use crate::Client;
use crate::clock::wait_until;
use crate::cluster::free_address;

/// A redis-server process. Dropping it kills the process.
#[derive(Debug)]
pub struct Redis {
    child: Child,
    /// Where it listens.
    pub address: SocketAddr,
    _directory: tempfile::TempDir,
}

impl Redis {
    /// Starts a server. If Redis is not installed, reports a skip and returns `None`.
    #[must_use]
    pub fn start() -> Option<Self> {
        let directory = tempfile::tempdir().unwrap_or_else(|error| panic!("harness: no directory: {error}"));
        let address = free_address();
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
                skip(&format!("redis-server does not start: {error}"));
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
    #[must_use]
    pub fn is_version_8(&self) -> bool {
        Client::connect(self.address)
            .say("INFO server")
            .contains("redis_version:8.")
    }

    /// Whether it knows the conditions on values, which came with 8.4.
    #[must_use]
    pub fn has_conditions(&self) -> bool {
        Client::connect(self.address).say("DIGEST none") == "nil"
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Removes what Redis 7.0 appends to the error for an unknown command without arguments, and Redis 8.8 does not.
#[must_use]
pub fn as_in_redis_8(line: &str) -> &str {
    line.strip_suffix(", with args beginning with: ").unwrap_or(line)
}
