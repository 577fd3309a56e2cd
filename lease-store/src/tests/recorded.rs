//! Golden files in `tests/data/` for the stored and transmitted formats other than Raft's records.
//!
//! A difference means that other builds cannot read the data, so the change needs a new format number.
//! `UPDATE=1` rewrites the files, for a new kind of message.

use std::path::PathBuf;

/// Compares with the recorded bytes, and returns them.
#[track_caller]
pub(crate) fn recorded(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/data/{name}.hex"));
    let text: String = bytes.chunks(32).map(|line| hex::encode(line) + "\n").collect();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let found = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    assert_eq!(text, found, "{name} has other bytes than before");
    super::bent::from_hex(&found)
}
