//! A full disk, and a failed sync. The node stops with a clear message, and sends no reply after the failure. After a
//! restart without the fault, it has every acknowledged write.

use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use lease_core::wire::Reply;
use rustix::process::Signal;
use tests::resp::{Gone, encoded, has_no_outcome};
use tests::show::show;
use tests::{Client, Exit, Launch, Node, http};

/// Acquires locks until the node closes the connection, and returns the acknowledged names.
fn lock_until_it_stops(client: &mut Client, prefix: &str, value: &str) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for number in 0..100_000 {
        let name = format!("{prefix}-{number}");
        match client.try_call(&["SET", &name, value, "NX", "PX", "600000"]) {
            Ok(Reply::Simple(_)) => acknowledged.push(name),
            // A stall of the host has the same reply as the fault.
            Ok(other) => assert!(has_no_outcome(&other), "{}", show(&other)),
            Err(Gone(_)) => return acknowledged,
        }
    }
    panic!("the fault never came");
}

/// Asserts that the node stopped by itself with a storage error that contains `words`.
#[track_caller]
fn expect_stopped(node: Node, words: &[&str]) -> Exit {
    let exit = node.wait();
    exit.expect_failure(&[
        "the node has failed",
        "storage failed while",
        "the node is stopping",
    ]);
    exit.expect_failure(words);
    exit
}

#[track_caller]
fn expect_all_there(node: &Node, names: &[String], value: &str) {
    let mut client = node.client();
    for name in names {
        assert_eq!(
            client.call_args(&["GET", name]),
            Reply::bulk(value),
            "{name} was acknowledged"
        );
    }
}

#[test]
fn a_failed_sync_stops_the_node_and_loses_nothing_acknowledged() {
    for error in ["EIO", "ENOSPC"] {
        let scratch = tempfile::tempdir().unwrap();
        let (data, order) = (scratch.path().join("data"), scratch.path().join("order"));
        std::fs::create_dir(&data).unwrap();
        let node = Launch::in_directory(&data).faults(&data, &order).start();
        let mut client = node.client();
        let mut names = Vec::new();
        for number in 0..20 {
            let name = format!("before-{number}");
            assert_eq!(
                client.call_args(&["SET", &name, "v", "NX", "PX", "600000"]),
                Reply::OK
            );
            names.push(name);
        }
        let last = client.call("LEASE.TOKEN before-19 v");
        std::fs::write(&order, format!("sync {error}\n")).unwrap();
        let after = lock_until_it_stops(&mut client, "after", "v");
        assert_eq!(
            after.len(),
            0,
            "a change was acknowledged although no sync can have succeeded"
        );
        let text = if error == "EIO" {
            "Input/output error"
        } else {
            "No space left on device"
        };
        let exit = expect_stopped(node, &[text]);
        assert!(exit.stderr.contains("sync"), "{}", exit.stderr);

        // While the fault persists, the node refuses to start and reports why.
        let refused = Launch::in_directory(&data).faults(&data, &order).run_to_end();
        refused.expect_failure(&[text]);
        std::fs::remove_file(&order).unwrap();
        let node = Launch::in_directory(&data).faults(&data, &order).start();
        expect_all_there(&node, &names, "v");
        let mut client = node.client();
        assert_eq!(client.say("SET next v NX"), "+OK");
        let (Reply::Integer(last), Reply::Integer(next)) = (last, client.call("LEASE.TOKEN next v")) else {
            panic!("no tokens")
        };
        assert!(next > last, "{next} after {last}");
        node.stop();
    }
}

/// The byte ranges of the log that a node wrote under the directive `report writes`.
fn log_writes(exit: &Exit) -> Vec<Range<usize>> {
    let range = |line: &str| {
        let (offset, len) = line.split_once("the log is written at ")?.1.split_once(" for ")?;
        let offset = offset.parse().ok()?;
        Some(offset..offset + len.parse::<usize>().ok()?)
    };
    exit.stderr.lines().filter_map(range).collect()
}

/// After a failed sync, Linux keeps the new pages in its cache and marks them clean. They reach the disk only if they are
/// written again.
#[test]
fn a_restart_after_a_failed_sync_does_not_build_on_the_page_cache() {
    let scratch = tempfile::tempdir().unwrap();
    let (data, order) = (scratch.path().join("data"), scratch.path().join("order"));
    std::fs::create_dir(&data).unwrap();
    let launch = || {
        Launch::in_directory(&data)
            .faults(&data, &order)
            .env("FAULTS_CONFIRM", "1")
    };
    let value = "v".repeat(10_000);
    let set = |node: &Node, name| node.client().try_call(&["SET", name, &value]);

    let node = launch().start();
    assert_eq!(set(&node, "before").unwrap(), Reply::OK);
    std::fs::write(&order, "report writes\nsync EIO\n").unwrap();
    assert!(!set(&node, "failed").is_ok_and(|reply| reply == Reply::OK));
    let unsynced = log_writes(&node.wait()).pop().unwrap();

    std::fs::write(&order, "report writes\n").unwrap();
    let node = launch().start();
    assert_eq!(set(&node, "after").unwrap(), Reply::OK);
    node.signal(Signal::KILL);
    let rewritten = log_writes(&node.wait());

    // The cache is evicted, and the disk has the zeros from before the failed write.
    let file = data.join("log/00000000000000000001.wal");
    let mut bytes = std::fs::read(&file).unwrap();
    for (offset, byte) in bytes.iter_mut().enumerate() {
        if unsynced.contains(&offset) && !rewritten.iter().any(|range| range.contains(&offset)) {
            *byte = 0;
        }
    }
    std::fs::write(&file, bytes).unwrap();
    let node = Launch::in_directory(&data).start();
    expect_all_there(&node, &["before", "after"].map(String::from), &value);
    node.stop();
}

#[test]
fn nothing_is_answered_between_the_failure_and_the_end() {
    let scratch = tempfile::tempdir().unwrap();
    let (data, order) = (scratch.path().join("data"), scratch.path().join("order"));
    std::fs::create_dir(&data).unwrap();
    let node = Launch::in_directory(&data).faults(&data, &order).start();
    let mut clients: Vec<Client> = (0..8).map(|_| node.client()).collect();
    assert_eq!(clients[0].say("SET a b NX"), "+OK");
    std::fs::write(&order, "sync EIO\n").unwrap();
    // Pipeline a write, and reads that would return it from memory.
    let mut pipeline = encoded(&["SET", "x", "y"]);
    for _ in 0..20 {
        pipeline.extend_from_slice(&encoded(&["GET", "x"]));
    }
    for client in &mut clients {
        client.send_raw(&pipeline);
    }
    for client in &mut clients {
        while let Ok(reply) = client.try_receive() {
            let told = show(&reply);
            let no_value =
                told == "nil" || told.starts_with("-UNKNOWN ") || told.starts_with("-CLUSTERDOWN ");
            assert!(no_value, "an answer from memory: {told}");
        }
    }
    expect_stopped(node, &["Input/output error"]);
}

#[test]
fn a_file_that_may_not_grow_stops_the_node_and_loses_nothing_acknowledged() {
    let scratch = tempfile::tempdir().unwrap();
    let value = "v".repeat(10_000);
    let node = Launch::in_directory(scratch.path()).file_kib_max(256).start();
    let names = lock_until_it_stops(&mut node.client(), "lock", &value);
    assert!(names.len() > 10, "{}", names.len());
    expect_stopped(node, &["File too large"]);
    let node = Launch::in_directory(scratch.path()).start();
    expect_all_there(&node, &names, &value);
    node.stop();
}

/// A small tmpfs, which is unmounted when this is dropped.
struct SmallDisk {
    directory: tempfile::TempDir,
}

impl SmallDisk {
    /// Needs the privilege to mount, which root usually lacks inside a container.
    fn mount(mib: u32) -> Option<Self> {
        let directory = tempfile::tempdir().unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"])
            .arg(directory.path())
            .output();
        mounted
            .is_ok_and(|output| output.status.success())
            .then_some(Self { directory })
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.directory.path()).status();
    }
}

/// Reports the skip, bypassing the test harness's capture. The file size test above covers a failing write without any
/// privilege.
fn skipped() {
    let text = b"\n!!! SKIPPED: the full disk (no tmpfs can be mounted; as root it can)\n";
    let _ = std::io::stderr().write_all(text);
}

#[test]
#[ignore = "needs root"]
fn a_full_disk_stops_the_node_and_loses_nothing_acknowledged() {
    let Some(disk) = SmallDisk::mount(4) else {
        return skipped();
    };
    let ballast = disk.path().join("ballast");
    let data = disk.path().join("data");
    std::fs::write(&ballast, vec![0; 2 * 1_024 * 1_024]).unwrap();
    let value = "v".repeat(10_000);
    let node = Launch::in_directory(&data).start();
    assert_eq!(http::get(node.admin(), "/healthz").status, 200);
    let names = lock_until_it_stops(&mut node.client(), "lock", &value);
    assert!(names.len() > 50, "{}", names.len());
    expect_stopped(node, &["No space left on device"]);
    let refused = Launch::in_directory(&data).run_to_end();
    refused.expect_failure(&["No space left on device"]);
    std::fs::remove_file(&ballast).unwrap();
    let node = Launch::in_directory(&data).start();
    expect_all_there(&node, &names, &value);
    assert_eq!(node.client().say("SET next v NX"), "+OK");
    node.stop();
}
