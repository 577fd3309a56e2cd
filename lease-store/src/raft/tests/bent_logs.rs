//! Fuzzes log files that have valid sectors and arbitrary records. Each must open, or be refused as damaged.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use openraft::RaftLogReader;

use super::super::codec::encode;
use super::super::error::OpenLogError;
use super::super::failure::FirstFailure;
use super::super::log_store::LogStore;
use super::super::records::{LogIdRecord, LogRecord};
use super::super::types::Types;
use super::bent_records::payload;
use crate::disk::folder::Folder;
use crate::runtime::Tokio;
use crate::tests::bent::{Random, cases, recorded};

const FIRST_FILE: &str = "00000000000000000001.wal";
const SECTOR_BYTES: usize = 512;
const CONTENT_BYTES: usize = 496;

/// Puts a group of records into sectors, as the log does.
fn lay_out(records: &[u8], group: u64, file: &mut Vec<u8>) {
    let pieces = records.chunks(CONTENT_BYTES);
    let count = u32::try_from(pieces.len()).unwrap();
    for (piece, left) in pieces.zip((0..count).rev()) {
        let mut sector = [&left.to_le_bytes()[..], &group.to_le_bytes(), piece].concat();
        sector.resize(SECTOR_BYTES - 4, 0);
        let place = (file.len() / SECTOR_BYTES) as u64;
        let sum = crc32fast::hash(&[&place.to_le_bytes()[..], &sector].concat());
        file.extend(sum.to_le_bytes());
        file.extend(sector);
    }
}

/// Generates a file of consecutive entries, mixed with intact and corrupted records from `corpus`.
fn file(random: &mut Random, corpus: &[Vec<u8>]) -> Vec<u8> {
    let (mut file, mut index) = (Vec::new(), 0);
    for group in 1..=random.below(3) as u64 + 1 {
        let mut records = Vec::new();
        for _ in 0..=random.below(4) {
            let record = match random.below(8) {
                0 => random.bent(corpus),
                1 => random.choose(corpus).clone(),
                _ => {
                    index += 1;
                    let (term, node) = (1, 1);
                    let id = LogIdRecord { term, node, index };
                    let payload = payload(random);
                    encode(&LogRecord::Entry { id, payload }).unwrap()
                }
            };
            records.extend(u32::try_from(record.len()).unwrap().to_le_bytes());
            records.extend(record);
        }
        lay_out(&records, group, &mut file);
    }
    if random.below(10) == 0 {
        return random.bent(&[file]);
    }
    file
}

/// Opens a log and describes its contents, or returns `None` if it is refused as damaged.
async fn opened(dir: &Path) -> Option<String> {
    let log = LogStore::on_disk(
        Folder::open(dir).unwrap(),
        Arc::new(|| Ok(())),
        FirstFailure::default(),
    )
    .await;
    let mut log = match log {
        Ok(log) => log,
        Err(OpenLogError::Damaged { source, .. }) => {
            assert!(!source.to_string().contains("panicked"), "{source}");
            return None;
        }
        Err(other) => panic!("{other}"),
    };
    let entries = RaftLogReader::<Types<Tokio, ()>>::try_get_log_entries(&mut log, ..).await;
    let found = format!("{:?} {:?} {entries:?}", log.vote(), log.purged());
    // An entry that could not be decoded may have failed the log.
    let _ = log.close().await;
    Some(found)
}

#[test]
fn a_log_of_any_records_is_refused_or_opened_alike_twice() {
    let corpus = recorded("raft", "log-");
    let dir = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut read = 0;
    let tried = cases(200, |random| {
        fs::write(dir.path().join(FIRST_FILE), file(random, &corpus)).unwrap();
        let first = runtime.block_on(opened(dir.path()));
        assert_eq!(runtime.block_on(opened(dir.path())), first);
        read += u64::from(first.is_some());
    });
    // The run must include both accepted and refused logs.
    assert!(
        (tried / 20..tried).contains(&read),
        "{read} of {tried} were opened"
    );
}
