//! A server process, which never outlives the test that started it.

use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process};

use crate::clock::{Deadline, SOON};
use crate::output::Output;
use crate::resp::Client;

/// A server process. It is killed when this is dropped.
#[derive(Debug)]
pub struct Node {
    child: Child,
    stdout: Output,
    stderr: Output,
    ready: Option<Ready>,
}

/// The line that a node prints when it starts to serve.
#[derive(Debug, Clone)]
pub struct Ready {
    /// The whole line.
    pub line: String,
    /// The client address.
    pub resp: SocketAddr,
    /// The admin address.
    pub admin: SocketAddr,
}

impl Ready {
    fn find(text: &str) -> Option<Self> {
        let line = text
            .split_inclusive('\n')
            .find(|line| line.starts_with("ready ") && line.ends_with('\n'))?;
        let line = line.trim_end();
        let field = |name: &str| {
            line.split(' ')
                .find_map(|word| word.strip_prefix(name)?.parse().ok())
        };
        Some(Self {
            resp: field("resp=")?,
            admin: field("admin=http://").or_else(|| field("admin=https://"))?,
            line: line.to_owned(),
        })
    }
}

/// How a process ended.
#[derive(Debug)]
pub struct Exit {
    /// Its exit code; `None` if a signal killed it.
    pub code: Option<i32>,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// All it wrote to its standard output.
    pub stdout: String,
    /// All it wrote to its standard error.
    pub stderr: String,
}

impl Exit {
    /// Whether an administrative command failed in a way that a stall of the host can cause, and is safe to repeat.
    #[must_use]
    pub fn says_try_again(&self) -> bool {
        const PHRASES: [&str; 8] = [
            "try again",
            "retry later",
            "retry once",
            "may still commit",
            "are not responding",
            "has not responded",
            "has no quorum without it",
            "cannot reach a quorum",
        ];
        self.code != Some(0) && PHRASES.iter().any(|phrase| self.stderr.contains(phrase))
    }

    /// Asserts that the process exited with code 0.
    #[track_caller]
    pub fn expect_clean(&self) {
        assert_eq!(self.code, Some(0), "{self:#?}");
    }

    /// Asserts that the process exited with an error code, and that its standard error contains all of `words`.
    #[track_caller]
    pub fn expect_failure(&self, words: &[&str]) {
        assert!(self.code.is_some_and(|code| code != 0), "{self:#?}");
        for word in words {
            assert!(self.stderr.contains(word), "{word:?} is not said: {self:#?}");
        }
        assert!(!self.stderr.contains("panicked"), "{self:#?}");
    }
}

impl Node {
    /// Starts `command`, whose output streams should be piped.
    pub fn spawn(command: &mut Command) -> Self {
        let spawned = command.spawn();
        let mut child = spawned.unwrap_or_else(|error| panic!("harness: cannot start {command:?}: {error}"));
        let stdout = child.stdout.take().map(Output::follow).unwrap_or_default();
        let stderr = child.stderr.take().map(Output::follow).unwrap_or_default();
        Self {
            child,
            stdout,
            stderr,
            ready: None,
        }
    }

    /// Waits until it serves.
    pub fn wait_until_ready(&mut self) {
        self.ready = self.stdout.wait_for(Deadline::after(SOON), Ready::find);
        let is_ready = self.ready.is_some();
        assert!(
            is_ready,
            "the node does not serve; it says:\n{}{}",
            self.stdout.text(),
            self.stderr.text()
        );
    }

    /// Returns its ready line.
    #[must_use]
    pub fn ready(&self) -> &Ready {
        let ready = self.ready.as_ref();
        ready.unwrap_or_else(|| panic!("harness: this node was not waited for"))
    }

    /// Returns its client address.
    #[must_use]
    pub fn resp(&self) -> SocketAddr {
        self.ready().resp
    }

    /// Returns its admin address.
    #[must_use]
    pub fn admin(&self) -> SocketAddr {
        self.ready().admin
    }

    /// Opens a new client connection.
    #[must_use]
    pub fn client(&self) -> Client {
        Client::connect(self.resp())
    }

    /// The id of its process.
    #[must_use]
    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    /// Returns its standard output.
    #[must_use]
    pub const fn stdout(&self) -> &Output {
        &self.stdout
    }

    /// Returns its standard error.
    #[must_use]
    pub const fn stderr(&self) -> &Output {
        &self.stderr
    }

    /// Checks that the process is still running.
    ///
    /// # Errors
    /// It has exited. The message includes its output.
    pub fn check(&mut self) -> Result<(), String> {
        match self.child.try_wait().map_err(|error| error.to_string())? {
            None => Ok(()),
            Some(status) => {
                let Exit { stdout, stderr, .. } = self.reap();
                Err(format!("a server exited ({status}):\n{stdout}{stderr}"))
            }
        }
    }

    /// Returns its resident memory in bytes.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process_id()))
            .unwrap_or_else(|error| panic!("harness: no status of the process: {error}"));
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
        kib.unwrap_or_else(|| panic!("harness: no resident memory in {status}")) * 1_024
    }

    /// Sends a signal. The child has not been reaped, so its id cannot have been reused.
    pub fn signal(&self, signal: Signal) {
        let process = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        let sent = process.map(|process| kill_process(process, signal));
        assert!(
            matches!(sent, Some(Ok(()))),
            "harness: cannot send {signal:?}: {sent:?}"
        );
    }

    /// Waits until it exits by itself.
    #[must_use]
    pub fn wait(mut self) -> Exit {
        let deadline = Deadline::after(SOON);
        // Wait for the streams instead of the process. They end when it exits, and these waits have a deadline.
        let ended = self.stdout.wait_for_end(deadline) && self.stderr.wait_for_end(deadline);
        assert!(
            ended,
            "the process goes on; it says:\n{}{}",
            self.stdout.text(),
            self.stderr.text()
        );
        self.reap()
    }

    /// Kills it with `SIGKILL`, and waits until it has exited.
    pub fn kill(mut self) {
        self.signal(Signal::KILL);
        self.reap();
    }

    /// Sends `SIGTERM`, and asserts a clean exit.
    #[track_caller]
    pub fn stop(self) {
        self.signal(Signal::TERM);
        self.wait().expect_clean();
    }

    fn reap(&mut self) -> Exit {
        let status = self
            .child
            .wait()
            .unwrap_or_else(|error| panic!("harness: cannot wait for the process: {error}"));
        let deadline = Deadline::after(SOON);
        let _ = self.stdout.wait_for_end(deadline) && self.stderr.wait_for_end(deadline);
        Exit {
            code: status.code(),
            signal: status.signal(),
            stdout: self.stdout.text(),
            stderr: self.stderr.text(),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // If the child was already reaped, the standard library sends no signal.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
