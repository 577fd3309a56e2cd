//! Runs the `fence` command as a separate process.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use crate::artifact;
use crate::node::Node;

/// Starts `fence` with these arguments, connected to `server`. It leads a session that has no terminal.
#[must_use]
pub fn fence<A: AsRef<OsStr>>(server: SocketAddr, arguments: impl IntoIterator<Item = A>) -> Node {
    fence_under(&[], server, arguments)
}

/// Like [`fence`], through a wrapper such as `nohup`.
#[must_use]
pub fn fence_under<A: AsRef<OsStr>>(
    wrapper: &[&str],
    server: SocketAddr,
    arguments: impl IntoIterator<Item = A>,
) -> Node {
    // The tests themselves may have a terminal, or have been started with signals ignored, as in the background.
    let mut command = Command::new("setsid");
    command
        .args(["env", "--default-signal"])
        .args(wrapper)
        .arg(artifact::fence_binary());
    // Do not inherit settings from the developer's environment.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("FENCE_") {
            command.env_remove(name);
        }
    }
    command
        .env("FENCE_SERVERS", server.to_string())
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    Node::spawn(&mut command)
}
