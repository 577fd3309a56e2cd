//! A bash script that runs in a session and a directory of its own, with or without a terminal.

use std::fs::{self, File, Permissions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use rustix::io::ioctl_fionbio;
use rustix::process::Pid;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use tempfile::TempDir;
use tests::Node;
use tests::artifact::fence_binary;
use tests::clock::{Deadline, SOON, wait_within};

pub(super) const CTRL_C: &str = "\x03";
pub(super) const CTRL_Z: &str = "\x1a";

const LOCK: &str = "fence lock job --ttl 1h --wait 1m --";
/// It also ends once a failed test has removed the directory.
const AWAIT: &str = "#!/bin/sh\nwhile [ ! -e \"$1\" ] && [ -e await ]; do sleep 0.05; done\n";

/// The directory of a script. The script can run `fence`, `job` and `await FILE`, and `$LOCK COMMAND`.
pub(super) struct Place {
    directory: TempDir,
    servers: String,
}

impl Place {
    pub(super) fn new(node: &Node, job: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [("job", job), ("await", AWAIT)] {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
        }
        std::os::unix::fs::symlink(fence_binary(), directory.path().join("fence")).unwrap();
        let servers = node.resp().to_string();
        Self { directory, servers }
    }

    fn bash(&self, setsid_options: &[&str], script: &str) -> Command {
        let directory = self.directory.path();
        let mut command = Command::new("setsid");
        command
            .args(setsid_options)
            .args(["env", "--default-signal", "bash", "-c", script])
            .current_dir(directory)
            .env_clear()
            .env(
                "PATH",
                format!("{}:{}", directory.display(), std::env::var("PATH").unwrap()),
            )
            .env(
                "LOCK",
                std::env::var("LEASE_TEST_LOCK").as_deref().unwrap_or(LOCK),
            )
            .env("FENCE_SERVERS", &self.servers);
        command
    }

    pub(super) fn without_terminal(&self, script: &str) -> Node {
        let mut bash = self.bash(&[], script);
        Node::spawn(
            bash.stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped()),
        )
    }

    pub(super) fn on_terminal(self, script: &str) -> Terminal {
        let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        grantpt(&screen).unwrap();
        unlockpt(&screen).unwrap();
        ioctl_fionbio(&screen, true).unwrap();
        let path = ptsname(&screen, Vec::new()).unwrap().into_string().unwrap();
        let device = || File::options().read(true).write(true).open(&path).unwrap();
        let mut bash = self.bash(&["--ctty"], script);
        Terminal {
            screen: Some(File::from(screen)),
            shown: String::new(),
            _shell: Node::spawn(bash.stdin(device()).stdout(device()).stderr(device())),
            _place: self,
        }
    }
}

/// The user's end of a script's terminal.
pub(super) struct Terminal {
    screen: Option<File>,
    pub(super) shown: String,
    _shell: Node,
    _place: Place,
}

impl Terminal {
    pub(super) fn press(&mut self, keys: &str) {
        self.screen.as_ref().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    pub(super) fn hang_up(&mut self) {
        self.screen = None;
    }

    pub(super) fn wait_for_text(&mut self, words: &str) {
        let deadline = Deadline::after(SOON);
        wait_within(2 * SOON, "the terminal shows the text", || {
            let mut bytes = Vec::new();
            // This fails once it has read all that there is.
            let _ = self.screen.as_ref().unwrap().read_to_end(&mut bytes);
            self.shown.push_str(&String::from_utf8_lossy(&bytes));
            (self.shown.contains(words) || deadline.left().is_none()).then_some(())
        });
        assert!(self.shown.contains(words), "no {words:?} in {:?}", self.shown);
    }

    /// The process whose id was printed as `ID is NAME`.
    pub(super) fn printed(&mut self, name: &str) -> Pid {
        let words = format!(" is {name}");
        self.wait_for_text(&words);
        let (before, _) = self.shown.split_once(&words).unwrap();
        Pid::from_raw(before.split_whitespace().last().unwrap().parse().unwrap()).unwrap()
    }
}
