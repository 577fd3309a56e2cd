//! The witness: how many commits were made durable, kept beside the database.
//!
//! sled ends a damaged log at the damage, and a damaged last record of the journal looks like a torn one. The witness shows
//! that they had more. It is written after each sync of the journal and is not synced itself, so after a power cut it can be
//! seconds behind. It is never ahead.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use super::damage::is_bad_block;
use super::positioned::write_at;

const VERSION: u8 = 1;
/// Bytes of one slot: version, commit, checksum, zeros. Two slots are written in turn, so that a torn write leaves one.
const SLOT_BYTES: usize = 64;

#[derive(Debug)]
pub(super) struct Witness {
    file: File,
}

/// The last commit that the witness at `path` knows of, or 0.
pub(super) fn read(path: &Path) -> io::Result<u64> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        opened => opened?,
    };
    let mut bytes = Vec::new();
    match file.take(2 * SLOT_BYTES as u64).read_to_end(&mut bytes) {
        Err(error) if is_bad_block(&error) => return Ok(0),
        read => read?,
    };
    let commits = bytes.as_chunks().0.iter().filter_map(read_slot);
    Ok(commits.max().unwrap_or(0))
}

impl Witness {
    /// Sets the number of the witness at `path` durably, even to a lower one.
    pub(super) fn create(path: &Path, commit: u64) -> io::Result<Self> {
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        file.write_all(&slot(commit).repeat(2))?;
        file.sync_all()?;
        Ok(Self { file })
    }

    /// Notes that `commit`, and all before it, are durable.
    pub(super) fn note(&mut self, commit: u64) -> io::Result<()> {
        write_at(&self.file, &slot(commit), commit % 2 * SLOT_BYTES as u64)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

fn slot(commit: u64) -> Vec<u8> {
    let mut slot = [[VERSION].as_slice(), &commit.to_be_bytes()].concat();
    slot.extend(crc32fast::hash(&slot).to_be_bytes());
    slot.resize(SLOT_BYTES, 0);
    slot
}

fn read_slot(bytes: &[u8; SLOT_BYTES]) -> Option<u64> {
    let (_, rest) = bytes.split_first()?;
    let (commit, _) = rest.split_first_chunk()?;
    let commit = u64::from_be_bytes(*commit);
    (slot(commit) == *bytes).then_some(commit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_note_is_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("witness");
        assert_eq!(read(&path).unwrap(), 0);
        let mut witness = Witness::create(&path, 0).unwrap();
        for commit in 1..=9 {
            witness.note(commit).unwrap();
            assert_eq!(read(&path).unwrap(), commit);
        }
    }

    #[test]
    fn a_torn_note_leaves_the_one_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("witness");
        let mut witness = Witness::create(&path, 0).unwrap();
        for commit in 1..=8 {
            witness.note(commit).unwrap();
        }
        let whole = std::fs::read(&path).unwrap();
        // The version, the commit and the first byte of the checksum.
        for at in 0..=9 {
            let mut torn = whole.clone();
            torn[at] ^= 0x40;
            std::fs::write(&path, &torn).unwrap();
            assert_eq!(read(&path).unwrap(), 7, "byte {at}");
        }
        std::fs::write(&path, b"").unwrap();
        assert_eq!(read(&path).unwrap(), 0);
    }
}
