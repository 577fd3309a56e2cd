//! Released SQL files never change, and generated ones match their sources.

use std::path::{Path, PathBuf};
use std::process::Command;

use sha2::{Digest as _, Sha256};

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

pub(crate) fn read(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap()
}

/// Unpacks a database dump of `tests/data`, such as `0.2.0/postgres`.
pub(crate) fn read_dump(name: &str) -> String {
    let file = path(&format!("tests/data/{name}.sql.gz"));
    let output = Command::new("gzip").arg("-dc").arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The text of `schema.sql`.
pub(crate) fn installer() -> String {
    let output = Command::new(path("../scripts/ledger-schema")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn released_migrations_keep_their_checksums() {
    let frozen = read("sql/frozen.sha256");
    assert!(frozen.contains("migrations/"));
    for line in frozen.lines() {
        let (checksum, name) = line.split_once("  ").unwrap();
        let actual = hex::encode(Sha256::digest(read(name)));
        assert_eq!(actual, checksum, "{name} is released, and must not change");
    }
}

#[test]
fn generated_files_match_their_sources() {
    let output = Command::new(path("../scripts/ledger-sql"))
        .arg("--check")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn migrate_prints_the_schema_file_without_a_store() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_reward-ledger"));
    command.env_clear().arg("migrate");
    assert_eq!(command.output().unwrap().status.code(), Some(2));
    let output = command.arg("--print").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let is_same = output.stdout == installer().as_bytes();
    assert!(is_same, "store/installer.rs must list every migration");
}
