//! Compares every stored format with its golden file in `tests/data/raft/`.
//!
//! A difference means that logs or snapshots of earlier builds can no longer be read. Such a change needs a
//! new format number and a reader for the old one. `UPDATE=1` rewrites the files, for adding a new kind of
//! record.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use lease_core::Timestamp;

use super::super::codec;
use super::super::records::{LogEndsRecord, LogRecord, SnapshotRecord};
use super::super::snapshot::format::{read_head, write_head};
use super::super::types::{
    LeaderId, LogId, Member, Membership, Payload, Proposal, SnapshotMeta, StoredMembership, Vote,
};
use crate::raft::term::Term;

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data/raft")
        .join(format!("{name}.hex"))
}

fn hex(bytes: &[u8]) -> String {
    bytes.chunks(32).map(|line| hex::encode(line) + "\n").collect()
}

/// Compares `bytes` with the golden file, and returns the file's bytes.
pub(super) fn golden(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = path(name);
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, hex(bytes)).unwrap();
    }
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    assert_eq!(hex(bytes), text, "{name} is stored differently");
    crate::tests::bent::from_hex(&text)
}

pub(super) fn id(term: u64, node_id: u64, index: u64) -> LogId {
    let leader_id = LeaderId {
        term: Term(term),
        node_id,
    };
    LogId { leader_id, index }
}

pub(super) fn membership() -> Membership {
    let nodes: BTreeMap<u64, Member> = [1, 2, 3]
        .map(|node| {
            (
                node,
                Member {
                    address: format!("10.0.0.{node}:7421"),
                },
            )
        })
        .into();
    Membership::new(vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])], nodes).unwrap()
}

#[test]
fn every_record_of_the_log() {
    let entry_id = id(3, 0xFFFF_FFFF_0000_0001, 42);
    let proposal = Proposal {
        at: Timestamp::from_millis(123_456_789),
        body: Bytes::from_static(b"commands"),
    };
    let entry = |payload: &Payload| LogRecord::Entry {
        id: (&entry_id).into(),
        payload: payload.into(),
    };
    let vote = |committed| Vote {
        leader_id: LeaderId {
            term: Term(7),
            node_id: 2,
        },
        committed,
    };
    let begins = LogEndsRecord {
        last: Some((&entry_id).into()),
        purged: Some((&id(1, 1, 1)).into()),
        vote: Some((&vote(true)).into()),
        committed: None,
    };
    for (name, record) in [
        ("log-begins", LogRecord::Begins(begins)),
        ("log-blank", entry(&Payload::Blank)),
        ("log-commands", entry(&Payload::Normal(proposal))),
        ("log-membership", entry(&Payload::Membership(membership()))),
        ("log-vote-committed", LogRecord::Vote((&vote(true)).into())),
        ("log-vote-open", LogRecord::Vote((&vote(false)).into())),
        ("log-truncate", LogRecord::TruncateAfter(Some((&entry_id).into()))),
        ("log-truncate-all", LogRecord::TruncateAfter(None)),
        ("log-purged", LogRecord::Purged((&entry_id).into())),
        ("log-committed", LogRecord::Committed((&entry_id).into())),
    ] {
        let bytes = golden(name, &codec::encode(&record).unwrap());
        assert_eq!(codec::decode::<LogRecord>(&bytes, 1_000).unwrap(), record);
    }
}

#[test]
fn a_snapshot() {
    let meta = SnapshotMeta {
        last_log_id: Some(id(9, 2, 1_000_000)),
        last_membership: StoredMembership::new(Some(id(1, 1, 5)), membership()),
    };
    let head = SnapshotRecord::new(&meta, Some(Timestamp::from_millis(77_000)));
    let mut writer = write_head(Vec::new(), &head).unwrap();
    std::io::Write::write_all(&mut writer, b"the state").unwrap();
    let (bytes, _) = writer.finish().unwrap();
    let bytes = golden("snapshot", &bytes);
    let (found, mut reader) = read_head(bytes.as_slice()).unwrap();
    assert_eq!(found.meta().unwrap(), meta);
    assert_eq!(found.last_stamp(), Some(Timestamp::from_millis(77_000)));
    let mut state = Vec::new();
    std::io::Read::read_to_end(&mut reader, &mut state).unwrap();
    assert_eq!(state, b"the state");
    reader.finish().unwrap();
}
