//! `with-servers` reports how its command ended, and leaves no server behind.
#![cfg(test)]

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

/// Starts a command that exits with 7 when its input ends. Returns the launcher and its nodes' process ids.
fn start() -> (Child, [Pid; 3]) {
    let mut launcher = Command::new(env!("CARGO_BIN_EXE_with-servers"))
        .args([
            "--cluster",
            "sh",
            "-c",
            r#"echo "$LEASE_NODES"; read line; exit 7"#,
        ])
        .env("LEASE_TEST_SERVER", test_servers::artifact::server_binary())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(launcher.stdout.take().unwrap()).lines();
    let nodes = std::array::from_fn(|_| {
        let line = lines.next().unwrap().unwrap();
        let (_, id) = line.rsplit_once(' ').unwrap();
        Pid::from_raw(id.parse().unwrap()).unwrap()
    });
    assert_eq!(nodes.map(test_kill_process), [Ok(()); 3]);
    (launcher, nodes)
}

#[test]
fn the_commands_exit_stops_the_servers() {
    let (mut launcher, nodes) = start();
    drop(launcher.stdin.take());
    assert_eq!(launcher.wait().unwrap().code(), Some(7));
    assert_eq!(nodes.map(test_kill_process), [Err(Errno::SRCH); 3]);
}

#[test]
fn a_signal_stops_the_command_and_the_servers() {
    for (signal, code) in [(Signal::HUP, 129), (Signal::TERM, 143)] {
        let (mut launcher, nodes) = start();
        // `wait` would close it.
        let _input = launcher.stdin.take();
        kill_process(Pid::from_child(&launcher), signal).unwrap();
        assert_eq!(launcher.wait().unwrap().code(), Some(code));
        assert_eq!(nodes.map(test_kill_process), [Err(Errno::SRCH); 3]);
    }
}
