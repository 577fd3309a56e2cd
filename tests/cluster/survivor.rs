//! Restoring from a survivor's data directory, and the permissions of data files.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};
use tests::service::Service;
use tests::sweep::sample;
use tests::{Launch, run_command, run_repeating};

/// `path` and everything below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let children = fs::read_dir(path).into_iter().flatten();
    let below = children.flat_map(|child| tree(&child.unwrap().path()));
    below.chain([path.to_owned()]).collect()
}

fn assert_private(path: &Path) {
    for path in tree(path) {
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{} has mode {mode:o}", path.display());
    }
}

fn token(reply: &str) -> Option<u64> {
    let rest = reply.strip_prefix("[\"granted\"")?;
    rest.split(|c: char| !c.is_ascii_digit())
        .find_map(|digits| digits.parse().ok())
}

#[test]
fn a_restore_without_a_hold_off_is_refused() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let node = Launch::in_directory(source.path()).start();
    assert_eq!(node.client().say("SET job me NX PX 3600000"), "+OK");
    node.stop();
    let [from, to] = [&source, &target].map(|directory| directory.path().to_str().unwrap());
    run_command(["restore", from, "--data-dir", to]).expect_failure(&[
        "--hold-off is required",
        "3600s",
        "or to 0s",
    ]);
    assert_eq!(tree(target.path()), [target.path()]);
}

#[test]
fn store_data_and_backups_are_private() {
    let root = tempfile::tempdir().unwrap();
    let (data, backup) = (root.path().join("data"), root.path().join("backup"));
    Launch::in_directory(&data).start().stop();
    assert_private(&data);
    fs::set_permissions(data.join("log"), fs::Permissions::from_mode(0o755)).unwrap();
    let node = Launch::in_directory(&data).start();
    assert_private(&data);
    run_repeating(&[
        "backup",
        backup.to_str().unwrap(),
        "--admin",
        &node.admin().to_string(),
    ])
    .expect_clean();
    assert_private(&backup);
}

#[test]
fn the_sled_ledger_is_private() {
    let root = tempfile::tempdir().unwrap();
    let data = root.path().join("ledger");
    reward_ledger::SledStore::create(&data).unwrap();
    let _service = Service::start(&format!("sled:{}", data.display()), &[]);
    assert_private(&data);
}

/// Tests that depend on a short TTL.
mod timed {
    use super::*;

    #[test]
    fn a_survivors_directory_restores_with_its_token_floor_and_hold_off() {
        for snapshot_after in sample(1, ["1000", "1000000"]) {
            let mut trio =
                Trio::form_on_wires_with(&["--snapshot-after", snapshot_after, "--entries-kept", "1"]);
            let [survivor, _] = others(trio.leader());
            let (source, target) = (trio.directory(survivor), trio.directory(9));
            let (from, to) = (source.to_str().unwrap(), target.to_str().unwrap());
            // Without the wall clock's floor, only the directory can keep tokens increasing.
            let restore = || {
                run_command([
                    "restore",
                    from,
                    "--data-dir",
                    to,
                    "--token-floor",
                    "0",
                    "--hold-off",
                    "3s",
                ])
            };
            restore().expect_failure(&["in use by process"]);
            let mut client = trio.client(survivor);
            let grant = |name| token(&client.say(&format!("LEASE.ACQUIRE {name} me 3000"))).unwrap();
            let last = (0..40).map(grant).max().unwrap();
            assert_eq!(client.say("EXISTS 39"), ":1");
            for id in NODES {
                trio.kill(id);
            }

            let contents = || Vec::from_iter(tree(&source).iter().map(|path| fs::read(path).ok()));
            let before = contents();
            let restored = restore();
            assert!(restored.stdout.contains("grants nothing for 3s"), "{restored:?}");
            assert!(before == contents(), "the source was modified");
            assert_private(&source);
            assert_private(&target);
            let node = Launch::in_directory(&target).args(["--token-floor", "0"]).start();
            let mut client = node.client();
            assert!(client.say("LEASE.ACQUIRE 39 you 1000").starts_with("-HOLDOFF"));
            let next = wait_until("the hold-off ends", || {
                token(&client.say("LEASE.ACQUIRE 39 you 1000"))
            });
            assert!(next > last, "{next} after {last}");

            let lost = source.join(if snapshot_after == "1000" {
                "snapshots"
            } else {
                "log"
            });
            fs::remove_dir_all(&lost).unwrap();
            fs::create_dir(&lost).unwrap();
            run_command(["verify", from]).expect_failure(&[from, "use another node's directory"]);
        }
    }
}
