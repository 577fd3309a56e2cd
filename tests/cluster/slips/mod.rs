//! Operator mistakes that must not give a lease a second holder, and similar procedures that must keep working.

mod cluster_id;
mod data_dir;
mod emptied;
mod histories;
mod late_volume;
mod member_list;
mod old_copy;
mod rollback;
mod strangers;
mod token_floor;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use lease_core::wire::AcquireReply;
use tests::clock::{Deadline, SOON, wait_until};
use tests::cluster::{Trio, member_arguments};
use tests::{Launch, Node, run_command};

/// The growth of the token floor.
const TOKENS_PER_DAY: u64 = 86_400_000 << 12;
/// The parts of an error message that tell the operator how to rejoin.
const REJOIN: &[&str] = &[
    "cluster remove`. Only after that has succeeded",
    "--join",
    "cluster add",
];

/// A copy of an idle node's directory.
struct VolumeSnapshot {
    directory: PathBuf,
    copy: PathBuf,
}

impl VolumeSnapshot {
    fn of(directory: PathBuf) -> Self {
        let copy = directory.with_extension("copy");
        let status = Command::new("cp").arg("-a").args([&directory, &copy]).status();
        assert!(status.unwrap().success());
        Self { directory, copy }
    }

    fn roll_back(self) {
        fs::remove_dir_all(&self.directory).unwrap();
        fs::rename(self.copy, self.directory).unwrap();
    }
}

/// A node with a peer address, but with neither `--cluster` nor `--join`.
fn alone(trio: &Trio, id: u64) -> Launch {
    Launch::in_directory(&trio.directory(id))
        .listen(&trio.resp(id).to_string())
        .args(member_arguments(id, trio.peer_listener(id)))
}

fn joining(trio: &Trio, id: u64) -> Launch {
    alone(trio, id).args(["--join"])
}

/// Starts these nodes with `--join`, and waits until they serve.
fn start_joining(trio: &mut Trio, ids: &[u64]) {
    for &id in ids {
        trio.spawn_as(id, joining(trio, id));
    }
    for &id in ids {
        trio.wait_until_ready(id);
    }
}

/// Leaves a single-node store in `directory`.
fn run_once(directory: &Path, id: u64) {
    Launch::in_directory(directory)
        .args(["--node-id", &id.to_string()])
        .start()
        .stop();
}

fn restore(source: &Path, target: &Path, hold_off: &str) {
    let (source, target) = (source.to_str().unwrap(), target.to_str().unwrap());
    run_command(["restore", source, "--data-dir", target, "--hold-off", hold_off]).expect_clean();
}

/// Adds nodes 2 and 3 to node 1.
fn grow(trio: &mut Trio) {
    for id in [2, 3] {
        trio.spawn_as(id, joining(trio, id));
        trio.cluster_command(1, &["add", &trio.named(id)]).expect_clean();
        trio.wait_until_ready(id);
    }
}

/// Acquires a lease that outlasts the test, and returns its token.
fn acquire(node: &Node, name: &str) -> u64 {
    let mut client = node.client().reconnecting();
    wait_until("the lease is granted", || {
        let reply = client.call(&format!("LEASE.ACQUIRE {name} me 600000 REQ {name}"));
        match AcquireReply::from_reply(reply) {
            Ok(AcquireReply::Granted { token, .. }) => Some(token.get()),
            _ => None,
        }
    })
}

#[track_caller]
fn expect_held(node: &Node, name: &str, token: u64) {
    let reply = node
        .client()
        .reconnecting()
        .say(&format!("LEASE.TOKEN {name} me"));
    assert_eq!(reply, format!(":{token}"));
}

/// Expects the node to exit without ever serving, with `cause` and `remedy` in its message.
#[track_caller]
fn expect_refused(node: Node, cause: &str, remedy: &[&str]) {
    let is_ready = |text: &str| text.contains("ready ").then_some(());
    let served = node.stdout().wait_for(Deadline::after(SOON), is_ready);
    assert!(served.is_none(), "the node serves:\n{}", node.stderr().text());
    let exit = node.wait();
    exit.expect_failure(&[cause]);
    exit.expect_failure(remedy);
}
