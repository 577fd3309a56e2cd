use std::io::Write;

use super::super::tests::counter::{Count, Counter};
use super::super::types::{LeaderId, LogId, StoredMembership};
use super::*;
use crate::raft::term::Term;

fn meta(index: u64) -> SnapshotMeta {
    let leader_id = LeaderId {
        term: Term(2),
        node_id: 7,
    };
    SnapshotMeta {
        last_log_id: Some(LogId { leader_id, index }),
        last_membership: StoredMembership::default(),
    }
}

fn store_in(path: &Path) -> SnapshotStore {
    SnapshotStore::in_folder(Folder::open(path).unwrap()).unwrap()
}

fn count(sum: u64) -> Count {
    Count {
        sum,
        entries: 1,
        at: 5,
        ballast: vec![3; 100_000],
    }
}

#[test]
fn the_newest_snapshot_is_found_again_and_two_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_in(dir.path());
    assert!(store.current().is_none());
    for index in [9, 10, 100] {
        store
            .write(&meta(index), Some(Timestamp::from_millis(index)), &count(index))
            .unwrap();
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), KEPT_MAX);

    let store = store_in(dir.path());
    let current = store.current().unwrap();
    assert_eq!(current.meta, meta(100));
    let (head, state) = current.data.decode::<Counter>().unwrap();
    assert_eq!(head.last_stamp(), Some(Timestamp::from_millis(100)));
    assert_eq!(state, count(100));
}

#[test]
fn a_snapshot_from_elsewhere_is_copied_in_and_checked() {
    let (ours, theirs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let from = store_in(theirs.path());
    let sent = from.write(&meta(30), None, &count(30)).unwrap();
    for to in [store_in(ours.path()), SnapshotStore::in_memory()] {
        let (_, state) = to.adopt::<Counter>(&sent.meta, &sent.data).unwrap();
        assert_eq!(state, count(30));
        assert_eq!(to.current().unwrap().meta, meta(30));
        assert!(matches!(
            to.adopt::<Counter>(&meta(31), &sent.data),
            Err(SnapshotError::Mismatch { .. })
        ));
        assert_eq!(
            to.current().unwrap().meta,
            meta(30),
            "a mismatch was put in place"
        );
    }
    assert_eq!(fs::read_dir(ours.path()).unwrap().count(), 1, "a draft stayed");
}

#[test]
fn a_damaged_snapshot_from_elsewhere_is_not_put_in_place() {
    let (ours, theirs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let from = store_in(theirs.path());
    let sent = from.write(&meta(30), None, &count(30)).unwrap();
    let SnapshotData::File(path) = &sent.data else {
        panic!("not a file")
    };
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
    let to = store_in(ours.path());
    assert!(matches!(
        to.adopt::<Counter>(&sent.meta, &sent.data),
        Err(SnapshotError::Damaged { .. })
    ));
    assert!(to.current().is_none());
    assert_eq!(fs::read_dir(ours.path()).unwrap().count(), 0, "a draft stayed");
}

#[test]
fn an_older_snapshot_never_replaces_a_newer_one() {
    let store = SnapshotStore::in_memory();
    store.write(&meta(50), None, &count(50)).unwrap();
    store.write(&meta(40), None, &count(40)).unwrap();
    assert_eq!(store.current().unwrap().meta, meta(50));
}

#[test]
fn a_view_that_cannot_be_written_leaves_nothing() {
    struct Broken;
    impl SnapshotView for Broken {
        fn encode(&self, out: &mut dyn Write) -> io::Result<()> {
            out.write_all(&[0; 200_000])?;
            Err(io::Error::from(io::ErrorKind::StorageFull))
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let store = store_in(dir.path());
    let error = store.write(&meta(1), None, &Broken).unwrap_err();
    assert!(
        matches!(
            error,
            SnapshotError::Io {
                operation: "write",
                ..
            }
        ),
        "{error}"
    );
    assert!(store.current().is_none());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

/// The network can duplicate an announcement.
#[test]
fn a_snapshot_that_is_announced_again_leaves_the_one_that_has_arrived_alone() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_in(dir.path());
    let sent = SnapshotStore::in_memory()
        .write(&meta(30), None, &count(30))
        .unwrap();
    let bytes = read_all(&sent.data).unwrap();
    let mut first = store.receive(&sent.meta, sent.bytes).unwrap();
    first.write(0, &bytes).unwrap();
    let arrived = first.finish(crc32fast::hash(&bytes)).unwrap();
    drop(store.receive(&sent.meta, sent.bytes).unwrap());
    let (_, state) = store.adopt::<Counter>(&sent.meta, &arrived.data()).unwrap();
    assert_eq!(state, count(30));
}

#[test]
fn a_snapshot_that_is_being_sent_is_locked_against_truncation() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_in(dir.path());
    let snapshot = store.write(&meta(1), None, &count(1)).unwrap();
    let outgoing = snapshot.data.outgoing().unwrap();
    let file = File::open(snapshot.data.name()).unwrap();
    assert!(matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock)));
    assert_eq!(outgoing.bytes(), snapshot.bytes);
}

/// The numbers of the entries, of 10 bytes each, after which a snapshot is requested.
fn requests(random: u64, after_bytes: u64, last_bytes: u64) -> impl Iterator<Item = u64> {
    let mut schedule = Schedule::new(random);
    (1..).filter(move |_| {
        schedule.count_entry(10);
        schedule.poll(after_bytes, || last_bytes)
    })
}

#[test]
fn nodes_request_snapshots_at_different_entries_and_never_late() {
    let first = (0..30).map(|random| requests(random, 1_000, 0).next().unwrap());
    assert!(first.eq((71..=100).rev()));
}

#[test]
fn a_request_waits_for_the_size_of_the_last_snapshot_and_is_repeated() {
    assert!(requests(0, 800, 5_000).take(3).eq([500, 510, 520]));
}

#[test]
fn a_million_short_entries_make_a_snapshot_due() {
    assert_eq!(requests(0, u64::MAX, 0).next(), Some(1_000_000));
}
