//! A follower that returns after the others have purged the entries that it needs, or with a damaged disk.

use std::path::{Path, PathBuf};

use lease_core::wire::Reply;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};
use tests::{Client, http};

/// Enough for several snapshots with the settings in [`OFTEN`].
const LOCKS: usize = 120;
/// Takes a snapshot every few dozen entries, and keeps few entries before it.
pub(crate) const OFTEN: [&str; 4] = ["--snapshot-after", "4096", "--entries-kept", "8"];

fn form() -> Trio {
    Trio::form_by(NODES, start_often)
}

fn start_often(trio: &mut Trio, id: u64) {
    let launch = trio.launch(id).args(OFTEN);
    trio.spawn_as(id, launch);
}

pub(crate) fn lock(client: &mut Client, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let set = ["SET", &format!("lock-{number}"), "v", "NX"];
        assert_eq!(client.call_args(&set), Reply::OK);
    }
}

#[track_caller]
pub(crate) fn has_all(client: &mut Client, count: usize) {
    let reads: Vec<_> = (0..count)
        .map(|number| ["GET".to_owned(), format!("lock-{number}")])
        .collect();
    for (number, reply) in client.call_pipeline(&reads).into_iter().enumerate() {
        assert_eq!(reply, Reply::bulk("v"), "lock-{number} of {count}");
    }
}

/// Returns a log index from a node's status, if it has one.
pub(crate) fn index(trio: &Trio, id: u64, name: &str) -> Option<u64> {
    let answer = http::get(trio.node(id).admin(), "/v1/cluster");
    let status: serde_json::Value = serde_json::from_str(&answer.body).unwrap();
    status.get(name)?.as_u64()
}

#[test]
fn a_follower_that_was_away_for_long_catches_up_by_a_snapshot_and_needs_no_new_write() {
    let mut trio = form();
    let leader = trio.leader();
    let [away, other] = others(leader);
    lock(&mut trio.client(leader), 0..4);
    let known = wait_until("the follower has applied something", || {
        index(&trio, away, "applied_index")
    });
    trio.kill(away);
    // Entries that a pending message to the absent node refers to are purged only after a later snapshot.
    let mut locks = 4;
    let snapshot = wait_until(
        "the leader has taken a snapshot, and dropped what comes after all that the other one knows",
        || {
            lock(&mut trio.client(leader), locks..locks + 10);
            locks += 10;
            let forgotten = index(&trio, leader, "purged_index").is_some_and(|at| at > known + 20);
            index(&trio, leader, "snapshot_index").filter(|at| forgotten && locks > LOCKS && *at > known + 60)
        },
    );

    start_often(&mut trio, away);
    trio.wait_until_ready(away);
    wait_until("it has caught up", || {
        let applied = index(&trio, away, "applied_index")?;
        (applied >= snapshot && Some(applied) >= index(&trio, leader, "committed_index")).then_some(())
    });
    trio.node(away).stderr().wait_for_text("receiving snapshot");

    // It counts toward the quorum again: without the old leader, it is one of two nodes.
    trio.kill(leader);
    trio.leader_among(&[away, other]);
    let mut client = trio.client(away);
    has_all(&mut client, locks);
    lock(&mut client, locks..locks + 10);
}

/// Returns a directory's files with this suffix, oldest first.
fn files(folder: &Path, end: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut found: Vec<PathBuf> = paths
        .filter(|path| path.extension().is_some_and(|extension| extension == end))
        .collect();
    found.sort();
    found
}

/// Flips one bit in the middle of a file, and returns the original contents.
fn flip(path: &Path) -> Vec<u8> {
    let whole = std::fs::read(path).unwrap();
    let mut bytes = whole.clone();
    let middle = bytes.len() / 2;
    *bytes.get_mut(middle).unwrap() ^= 0x10;
    std::fs::write(path, bytes).unwrap();
    whole
}

#[test]
fn a_flipped_bit_in_a_followers_log_or_snapshot_stops_that_node_alone_which_says_how_to_come_back() {
    let mut trio = form();
    lock(&mut trio.client(1), 0..LOCKS);
    let leader = trio.leader();
    let [hurt, _] = others(leader);
    wait_until("the follower has a snapshot", || {
        index(&trio, hurt, "snapshot_index")
    });
    trio.kill(hurt);
    let mut locks = LOCKS;
    let directory = trio.directory(hurt);
    for (folder, end) in [("log", "wal"), ("snapshots", "snapshot")] {
        let path = files(&directory.join(folder), end).pop().unwrap();
        let whole = flip(&path);
        let exit = trio.launch(hurt).args(OFTEN).run_to_end();
        exit.expect_failure(&[
            directory.join(folder).to_str().unwrap(),
            "damaged",
            "In a cluster, remove this node and add it under a new id",
            "Restore a backup only if the store has no other node",
        ]);
        assert_eq!(exit.code, Some(1));
        let mut client = trio.client(leader);
        lock(&mut client, locks..locks + 5);
        locks += 5;
        has_all(&mut client, locks);
        // The node changed nothing, so it starts once the file is restored.
        std::fs::write(&path, whole).unwrap();
        start_often(&mut trio, hurt);
        trio.wait_until_ready(hurt);
        has_all(&mut trio.client(hurt), locks);
        trio.kill(hurt);
    }
    // It cannot rejoin under its old id with an empty directory, because it would have forgotten its votes and entries.
    std::fs::remove_dir_all(&directory).unwrap();
    let exit = trio.launch(hurt).args(OFTEN).run_to_end();
    exit.expect_failure(&["remove it from the cluster", "with an unused id"]);
    has_all(&mut trio.client(leader), locks);
}
