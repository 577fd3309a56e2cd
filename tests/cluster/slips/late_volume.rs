//! A node starts on an empty mount point, and its volume is mounted later.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio};
use tests::{Client, Launch, Node};

use super::{acquire, alone, expect_held, joining, run_once};

const REPLACED: &str = "was deleted or replaced";
const NO_STORE: &str = "holds no store";

/// A data directory that has been moved away from its mount point.
struct Volume {
    mount_point: PathBuf,
    path: PathBuf,
    files: BTreeMap<PathBuf, Vec<u8>>,
}

impl Volume {
    fn unmount(mount_point: PathBuf) -> Self {
        let path = mount_point.with_extension("volume");
        fs::rename(&mount_point, &path).unwrap();
        fs::create_dir(&mount_point).unwrap();
        Self {
            files: files(&path),
            mount_point,
            path,
        }
    }

    /// Has the effect of a mount, and needs no privilege.
    fn move_back(&mut self) {
        fs::rename(&self.mount_point, self.mount_point.with_extension("hidden")).unwrap();
        fs::rename(&self.path, &self.mount_point).unwrap();
        self.path.clone_from(&self.mount_point);
    }

    #[track_caller]
    fn expect_unchanged(&self) {
        let found = files(&self.path);
        assert!(found == self.files, "the volume was changed: {:?}", found.keys());
    }
}

/// The contents of all files, by their relative paths.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for folder in ["", "log", "snapshots"] {
        for entry in fs::read_dir(directory.join(folder)).unwrap() {
            let entry = entry.unwrap();
            if entry.path().is_file() {
                let name = Path::new(folder).join(entry.file_name());
                found.insert(name, fs::read(entry.path()).unwrap());
            }
        }
    }
    found
}

/// Gives the node an empty settings file, like that of the package.
fn packaged(launch: Launch) -> Launch {
    launch.args(["--config", "/dev/null"])
}

#[track_caller]
fn expect_waiting(launch: Launch) -> Node {
    let node = launch.spawn();
    wait_until("the node decides", || {
        assert_eq!(node.stdout().text(), "", "the node serves");
        node.stderr().text().contains(NO_STORE).then_some(())
    });
    node
}

#[test]
fn a_node_with_a_settings_file_waits_on_loopback_and_grants_no_held_name() {
    let root = tempfile::tempdir().unwrap();
    let data = root.path().join("data");
    let first = Launch::in_directory(&data).start();
    let token = acquire(&first, "job");
    first.stop();

    let mut volume = Volume::unmount(data.clone());
    let node = expect_waiting(packaged(Launch::in_directory(&data)));
    volume.move_back();
    node.wait().expect_failure(&[REPLACED, "start the node again"]);
    volume.expect_unchanged();
    expect_held(&packaged(Launch::in_directory(&data)).start(), "job", token);
}

#[test]
#[ignore = "needs unshare"]
fn a_waiting_node_exits_when_its_volume_is_mounted() {
    let unshare = ["unshare", "--map-root-user", "--mount"].map(str::to_owned);
    let probe = Command::new("env").args(&unshare).arg("true").output();
    if !probe.unwrap().status.success() {
        let text = b"\n!!! SKIPPED: a late mount (no mount namespace can be created)\n";
        return std::io::stderr().write_all(text).unwrap();
    }
    let trio = Trio::prepare();
    run_once(&trio.directory(1), 1);
    let volume = Volume::unmount(trio.directory(1));
    for launch in [alone(&trio, 1), packaged(trio.launch(1))] {
        let node = expect_waiting(launch.under(unshare.to_vec()));
        let mounted = Command::new("nsenter")
            .args(["--target", &node.process_id().to_string()])
            .args(["--user", "--mount", "--preserve-credentials", "mount", "--bind"])
            .args([&volume.path, &volume.mount_point])
            .status();
        assert!(mounted.unwrap().success());
        node.wait().expect_failure(&[REPLACED]);
        volume.expect_unchanged();
    }
}

#[test]
fn a_member_with_join_does_not_quarantine_its_late_volume() {
    let mut trio = Trio::form(NODES);
    let token = acquire(trio.node(1), "job");
    for id in NODES {
        trio.kill(id);
    }
    let mut volume = Volume::unmount(trio.directory(3));
    let late = joining(&trio, 3).spawn();
    late.stderr().wait_for_text("waiting to be added");
    // The leader's call is then ready before the node can notice the change.
    late.signal(Signal::STOP);
    volume.move_back();
    trio.spawn(1);
    trio.start(2);
    late.signal(Signal::CONT);

    let exit = late.wait();
    volume.expect_unchanged();
    exit.expect_failure(&[REPLACED]);
    expect_held(&joining(&trio, 3).start(), "job", token);
}

#[test]
fn a_serving_node_writes_no_snapshot_into_a_late_volume() {
    let root = tempfile::tempdir().unwrap();
    let data = root.path().join("data");
    run_once(&data, 1);
    let mut volume = Volume::unmount(data.clone());
    let launch = Launch::in_directory(&data).args(["--snapshot-after", "20000"]);
    let mut node = launch.start();
    volume.move_back();

    let value = "v".repeat(20_000);
    let exit = wait_until("the node exits", || {
        let _ =
            Client::try_connect(node.resp()).and_then(|mut client| client.try_call(&["SET", "a", &value]));
        volume.expect_unchanged();
        node.check().err()
    });
    assert!(exit.contains(REPLACED), "{exit}");
    volume.expect_unchanged();
}
