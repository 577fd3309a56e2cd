//! A node's launch settings: arguments, environment and resource limits. Ports are free ones unless a test sets them.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::artifact;
use crate::clock::repeat_while;
use crate::node::{Exit, Node};

/// Runs another command of the server's binary, such as `cluster` or `backup`, to completion.
#[must_use]
pub fn run_command<A: AsRef<OsStr>>(arguments: impl IntoIterator<Item = A>) -> Exit {
    Node::spawn(server_command(&[], artifact::server_binary()).args(arguments)).wait()
}

/// Like [`run_command`], and repeats the command while it [says to try again](Exit::says_try_again).
#[must_use]
pub fn run_repeating(arguments: &[&str]) -> Exit {
    repeat_while(Exit::says_try_again, || run_command(arguments))
}

/// A command for [`Node::spawn`]. Unless `wrapper` is empty, it is a command that replaces itself with `program`.
pub fn server_command(wrapper: &[String], program: impl AsRef<OsStr>) -> Command {
    let mut command = match wrapper.split_first() {
        None => Command::new(program),
        Some((first, rest)) => {
            let mut command = Command::new(first);
            command.args(rest).arg(program);
            command
        }
    };
    without_settings(&mut command);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Removes the server settings that the command would inherit from the developer's environment.
pub fn without_settings(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        if ["LEASE_STORE_", "REWARD_LEDGER_", "ETCD_"]
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
}

/// A node's launch settings.
#[derive(Debug, Clone)]
pub struct Launch {
    arguments: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    listen: Option<String>,
    admin: Option<String>,
    wrapper: Vec<String>,
    /// `None` for the current server.
    binary: Option<PathBuf>,
}

impl Launch {
    /// Stores the node's data in `directory`.
    #[must_use]
    pub fn in_directory(directory: &Path) -> Self {
        Self::with(["--data-dir".as_ref(), directory.as_os_str()])
    }

    /// Like [`Launch::in_directory`], on a store that is created first, so that the node needs no `cluster init`.
    #[must_use]
    pub fn on_new_store(directory: &Path) -> Self {
        Self::in_directory(directory).start().stop();
        Self::in_directory(directory)
    }

    /// Keeps the node's data in memory.
    #[must_use]
    pub fn in_memory() -> Self {
        Self::with(["--memory".as_ref()])
    }

    /// Takes all settings from a file, including the addresses.
    #[must_use]
    pub fn from_file(settings: &Path) -> Self {
        Self {
            listen: None,
            admin: None,
            ..Self::with(["--config".as_ref(), settings.as_os_str()])
        }
    }

    /// Takes all settings from the variables added with [`Launch::env`], including the addresses.
    #[must_use]
    pub fn from_environment() -> Self {
        Self {
            listen: None,
            admin: None,
            ..Self::with([])
        }
    }

    /// Runs `reward-ledger serve` in memory instead of a node. Use [`Launch::spawn`] to start it.
    #[must_use]
    pub fn ledger(listen: &str) -> Self {
        Self::ledger_on("memory:", listen)
    }

    /// Like [`Launch::ledger`], on the existing ledger in `store`.
    #[must_use]
    pub fn ledger_on(store: &str, listen: &str) -> Self {
        let launch = Self::from_environment().binary(artifact::ledger_binary());
        let launch = launch.args(["serve", "--store", store, "--listen", listen]);
        launch.env("REWARD_LEDGER_TRUST_LOCAL_USERS", "true")
    }

    /// Makes a ledger's service require the tokens in these files.
    #[must_use]
    pub fn tokens(self, operator: &Path, application: &Path) -> Self {
        self.env("REWARD_LEDGER_TRUST_LOCAL_USERS", "false")
            .env("REWARD_LEDGER_TOKEN_FILE", operator)
            .env("REWARD_LEDGER_APP_TOKEN_FILE", application)
    }

    fn with<'a>(arguments: impl IntoIterator<Item = &'a OsStr>) -> Self {
        Self {
            arguments: arguments.into_iter().map(OsStr::to_owned).collect(),
            environment: Vec::new(),
            listen: Some("127.0.0.1:0".to_owned()),
            admin: Some("127.0.0.1:0".to_owned()),
            wrapper: Vec::new(),
            binary: None,
        }
    }

    /// Runs the server of an earlier release, if `LEASE_TEST_OLD_SERVER` names one.
    #[must_use]
    pub fn old_server(self) -> Self {
        self.binary(artifact::old_server_binary())
    }

    /// Runs this program instead of the current server.
    #[must_use]
    pub fn binary(mut self, path: &Path) -> Self {
        self.binary = Some(path.to_owned());
        self
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        let arguments = arguments.into_iter().map(|argument| argument.as_ref().to_owned());
        self.arguments.extend(arguments);
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.environment.push((name.into(), value.as_ref().to_owned()));
        self
    }

    /// Sets the client address, instead of a free loopback port.
    #[must_use]
    pub fn listen(mut self, address: &str) -> Self {
        self.listen = Some(address.to_owned());
        self
    }

    /// Sets the admin address, instead of a free loopback port.
    #[must_use]
    pub fn admin(mut self, address: &str) -> Self {
        self.admin = Some(address.to_owned());
        self
    }

    /// Limits the size of files, in KiB. A write beyond the limit fails with `EFBIG` instead of killing the process.
    #[must_use]
    pub fn file_kib_max(self, kib: u32) -> Self {
        // POSIX counts in blocks of 512 bytes.
        let blocks = kib * 2;
        self.shell(&format!("trap '' XFSZ; ulimit -f {blocks}"))
    }

    /// Limits the number of file descriptors.
    #[must_use]
    pub fn descriptors_max(self, count: u32) -> Self {
        self.shell(&format!("ulimit -n {count}"))
    }

    /// Runs these shell commands first, to set limits or redirect output.
    #[must_use]
    pub fn shell(self, setup: &str) -> Self {
        let script = format!("{setup}; exec \"$0\" \"$@\"");
        self.under(vec!["sh".to_owned(), "-c".to_owned(), script])
    }

    /// Runs it under a wrapper; see [`server_command`].
    #[must_use]
    pub fn under(mut self, wrapper: Vec<String>) -> Self {
        self.wrapper = wrapper;
        self
    }

    /// Preloads the library in `tests/faults`, which applies the directives in `order` to files under `directory`.
    #[must_use]
    pub fn faults(self, directory: &Path, order: &Path) -> Self {
        self.env("LD_PRELOAD", artifact::fault_library())
            .env("FAULTS_UNDER", directory)
            .env("FAULTS_ORDER", order)
    }

    /// Starts it and waits until it serves.
    #[must_use]
    pub fn start(self) -> Node {
        let mut node = self.spawn();
        node.wait_until_ready();
        node
    }

    /// Starts it without waiting until it serves.
    #[must_use]
    pub fn spawn(self) -> Node {
        Node::spawn(&mut self.command())
    }

    /// Starts it, and waits until it exits by itself.
    #[must_use]
    pub fn run_to_end(self) -> Exit {
        self.spawn().wait()
    }

    fn command(&self) -> Command {
        let binary = self
            .binary
            .as_deref()
            .unwrap_or_else(|| artifact::server_binary());
        let mut command = server_command(&self.wrapper, binary);
        for (option, address) in [("--listen", &self.listen), ("--admin", &self.admin)] {
            command.args(address.iter().flat_map(|address| [option, address]));
        }
        command
            .args(&self.arguments)
            .envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }
}
