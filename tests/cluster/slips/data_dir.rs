//! A service definition and the configuration file name different data directories.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;
use tests::Launch;

use super::{acquire, expect_held, expect_refused, restore, run_once};

const DEFAULT: &str = "LEASE_STORE_DEFAULT_DATA_DIR";
const OVERRIDE: &str = "LEASE_STORE_DATA_DIR";

/// Has a store in `old`, and its restore in `restored`. The directory `empty` does not exist.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        run_once(&host.path("old"), 1);
        restore(&host.path("old"), &host.path("restored"), "5m");
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn configured(&self, data_dir: &str) -> Launch {
        let file = self.path("settings.toml");
        fs::write(&file, format!("data-dir = '{}'\n", self.path(data_dir).display())).unwrap();
        on_loopback(Launch::from_file(&file))
    }
}

fn on_loopback(launch: Launch) -> Launch {
    launch.listen("127.0.0.1:0").admin("127.0.0.1:0")
}

#[track_caller]
fn expect_hold_off(launch: Launch) {
    let node = launch.start();
    let reply = node.client().say("SET job me NX PX 1000");
    assert!(reply.starts_with("-HOLDOFF "), "{reply}");
}

#[test]
fn the_services_default_applies_only_if_the_file_names_no_directory() {
    let host = Host::new();
    let token = acquire(&Launch::in_directory(&host.path("old")).start(), "job");
    let by_default =
        on_loopback(Launch::from_environment()).args(["--default-data-dir".into(), host.path("old")]);
    expect_held(&by_default.start(), "job", token);

    for default in ["empty", "old"] {
        expect_hold_off(host.configured("restored").env(DEFAULT, host.path(default)));
    }
}

#[test]
fn the_file_cannot_replace_the_default_store_with_an_empty_one() {
    let host = Host::new();
    let launch = host.configured("empty").env(DEFAULT, host.path("old"));
    expect_refused(
        launch.spawn(),
        "holds a store",
        &["is mounted", "to the selected directory"],
    );
    assert!(!host.path("empty").exists());
}

#[test]
fn the_environment_cannot_replace_the_files_store_with_an_empty_one() {
    let host = Host::new();
    let launch = host.configured("restored").env(OVERRIDE, host.path("empty"));
    expect_refused(launch.spawn(), "names the store in", &[OVERRIDE, "current store"]);
    assert!(!host.path("empty").exists());
}

#[test]
fn the_environment_cannot_replace_a_restored_store_with_the_old_one() {
    let host = Host::new();
    let launch = host.configured("restored").env(OVERRIDE, host.path("old"));
    expect_refused(launch.spawn(), "names the store in", &[OVERRIDE]);
}

#[test]
fn an_explicit_flag_overrides_the_files_store_with_a_warning() {
    let host = Host::new();
    let launch = host
        .configured("restored")
        .args(["--data-dir".into(), host.path("empty")]);
    let node = launch.spawn();
    for words in ["names the store in", "holds no store"] {
        node.stderr().wait_for_text(words);
    }
    assert!(host.path("empty").exists());
}

#[test]
fn a_refused_directory_is_not_to_be_exchanged_for_an_empty_one() {
    let host = Host::new();
    let remedy = ["--data-dir", "Only a new node may start on an empty directory"];
    let store = Launch::in_directory(&host.path("old"));
    expect_refused(
        store.clone().args(["--node-id", "2"]).spawn(),
        "belongs to node 1",
        &remedy,
    );
    let parent = Launch::in_directory(host.0.path());
    expect_refused(parent.spawn(), "not a lease-store data directory", &remedy);
    let _running = store.clone().start();
    expect_refused(store.spawn(), "is in use", &["correct the path"]);
}

#[test]
fn two_paths_to_one_directory_do_not_conflict() {
    let host = Host::new();
    std::os::unix::fs::symlink(host.path("restored"), host.path("link")).unwrap();
    expect_hold_off(host.configured("restored").env(OVERRIDE, host.path("link")));
}
