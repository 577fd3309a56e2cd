//! The ledger's service as a process, on a free port.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use crate::artifact;
use crate::clock::{Deadline, SOON};
use crate::output::Output;

/// A running `reward-ledger serve`. It is killed when this is dropped.
#[derive(Debug)]
pub struct Service {
    child: Child,
    stderr: Output,
    address: SocketAddr,
}

impl Service {
    /// Serves the ledger in `store`, with these arguments besides, and waits until it is ready.
    #[must_use]
    pub fn start(store: &str, arguments: &[&str]) -> Self {
        let mut command = Command::new(artifact::ledger_binary());
        // What the person who runs the tests has set for a ledger of theirs is not meant for these.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("REWARD_LEDGER_") {
                command.env_remove(name);
            }
        }
        command
            .args(["serve", "--listen", "127.0.0.1:0", "--store", store])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let spawned = command.spawn();
        let mut child = spawned.unwrap_or_else(|error| panic!("harness: cannot start {command:?}: {error}"));
        let stdout = child.stdout.take().map(Output::follow).unwrap_or_default();
        let stderr = child.stderr.take().map(Output::follow).unwrap_or_default();
        let ready = stdout.wait_for(Deadline::after(SOON), |text| {
            let line = text.split_inclusive('\n').find(|line| line.ends_with('\n'))?;
            line.trim_end().strip_prefix("ready http=http://")?.parse().ok()
        });
        let Some(address) = ready else {
            let _gone = child.kill();
            let _gone = child.wait();
            panic!("it does not serve; it says:\n{}", stderr.text());
        };
        Self {
            child,
            stderr,
            address,
        }
    }

    /// Where it serves.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// What it has said to its standard error.
    #[must_use]
    pub fn said(&self) -> String {
        self.stderr.text()
    }

    /// Kills it as a power cut would, and waits until it is gone.
    pub fn kill(self) {
        drop(self);
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Already gone: nothing is sent to anybody, the standard library knows that it has waited.
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}
