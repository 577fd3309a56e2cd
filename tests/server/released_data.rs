//! Prepares data directories from the files that a release wrote, which are in `tests/data/RELEASE`.

use std::path::{Path, PathBuf};
use std::process::Command;

use tests::run_command;

fn fixture(release: &str, name: &str) -> String {
    format!("{}/data/{release}/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Unpacks the release's data directory under `parent`, and returns its path.
pub(crate) fn unpack_directory(release: &str, parent: &Path) -> PathBuf {
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(fixture(release, "data-dir.tar.gz"));
    assert!(tar.current_dir(parent).status().unwrap().success());
    parent.join("data")
}

/// Verifies that the release's backup has `leases` leases, restores it under `parent`, and returns the data directory.
pub(crate) fn restore_backup(release: &str, leases: usize, parent: &Path) -> PathBuf {
    let (backup, data) = (fixture(release, "backup.bin"), parent.join("data"));
    let verified = run_command(["verify", &backup]);
    assert!(
        verified.stdout.contains(&format!(" {leases} leases")),
        "{verified:?}"
    );
    let data_dir = data.to_str().unwrap();
    run_command(["restore", &backup, "--hold-off", "0s", "--data-dir", data_dir]).expect_clean();
    data
}
