//! Tests that a peer's intact snapshot is installed, and that any other leaves no file behind.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use lease_core::Timestamp;
use openraft::raft::AppendEntriesRequest;

use super::super::peer_rpc::{
    SnapshotAnswer, SnapshotBegin, SnapshotChunk, SnapshotEnd, decode, encode, encode_append,
};
use super::super::peer_service::RaftService;
use super::super::records::SnapshotRecord;
use super::super::snapshot::SnapshotStore;
use super::super::types::{Entry, LeaderId, Payload, Proposal, SnapshotMeta, StoredMembership, Types, Vote};
use super::counter::{Count, Counter, Node, adds, id, in_dir, lead};
use super::golden::membership;
use crate::peers::{Kind, Lane, PeerHandler as _, Refusal};
use crate::raft::term::Term;
use crate::runtime::Tokio;
use crate::tests::eventually;

const SENDER: u64 = 2;

/// A snapshot as node 2 sends it while it leads.
struct Sent {
    meta: SnapshotMeta,
    vote: Vote,
    bytes: Vec<u8>,
    session: u64,
}

fn sent() -> Sent {
    let meta = SnapshotMeta {
        last_log_id: Some(id(90, SENDER, 1_000)),
        last_membership: StoredMembership::new(Some(id(90, SENDER, 5)), membership()),
    };
    let count = Count {
        sum: 77,
        entries: 9,
        at: 5,
        ballast: vec![3; 100_000],
    };
    let stored = SnapshotStore::in_memory().write(&meta, None, &count).unwrap();
    let mut outgoing = stored.data.outgoing().unwrap();
    let bytes = outgoing.next(1_000_000).unwrap().to_vec();
    assert_eq!(outgoing.bytes(), bytes.len() as u64);
    assert!(outgoing.next(10).unwrap().is_empty());
    let leader_id = LeaderId {
        term: Term::of_election(91),
        node_id: SENDER,
    };
    let committed = true;
    let vote = Vote { leader_id, committed };
    let session = 1;
    Sent {
        meta,
        vote,
        bytes,
        session,
    }
}

/// A node that receives snapshots.
struct Taker {
    dir: tempfile::TempDir,
    node: Node,
    counter: Counter,
    service: RaftService<Tokio, Counter>,
}

impl Taker {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (node, counter) = in_dir(dir.path()).await;
        lead(&node).await;
        let service = RaftService::default();
        service.serve(&node);
        Self {
            dir,
            node,
            counter,
            service,
        }
    }

    async fn ask(&self, kind: Kind, body: Bytes) -> Result<SnapshotAnswer, Refusal> {
        let answer = self.service.handle(Lane::Snapshot, SENDER, kind, body).await?;
        Ok(decode(&answer).unwrap())
    }

    async fn begin(&self, sent: &Sent) -> Result<SnapshotAnswer, Refusal> {
        let begin = SnapshotBegin {
            session: sent.session,
            vote: (&sent.vote).into(),
            covers: SnapshotRecord::new(&sent.meta, None),
            bytes: sent.bytes.len() as u64,
        };
        self.ask(Kind::SnapshotBegin, encode(&begin).unwrap()).await
    }

    async fn chunk(&self, sent: &Sent, from: usize, to: usize) -> SnapshotAnswer {
        let chunk = SnapshotChunk {
            session: sent.session,
            offset: from as u64,
            bytes: Bytes::copy_from_slice(&sent.bytes[from..to]),
        };
        self.ask(Kind::SnapshotChunk, encode(&chunk).unwrap())
            .await
            .unwrap()
    }

    async fn end(&self, sent: &Sent, checksum: u32) -> SnapshotAnswer {
        let session = sent.session;
        let end = encode(&SnapshotEnd { session, checksum }).unwrap();
        self.ask(Kind::SnapshotEnd, end).await.unwrap()
    }

    /// Sends the whole snapshot with a matching checksum.
    async fn whole(&self, sent: &Sent) -> SnapshotAnswer {
        assert_eq!(self.begin(sent).await, Ok(SnapshotAnswer::GoOn));
        let half = sent.bytes.len() / 2;
        assert_eq!(self.chunk(sent, 0, half).await, SnapshotAnswer::GoOn);
        assert_eq!(
            self.chunk(sent, half, sent.bytes.len()).await,
            SnapshotAnswer::GoOn
        );
        self.end(sent, crc32fast::hash(&sent.bytes)).await
    }

    fn unfinished(&self) -> usize {
        unfinished(self.dir.path())
    }

    /// Asserts that the node is unchanged and has not failed.
    async fn expect_untouched(self) {
        eventually("nothing unfinished is left", || self.unfinished() == 0).await;
        assert_eq!(self.counter.count(), Count::default());
        assert!(self.node.failure().is_none());
        self.node.shutdown().await.unwrap();
    }
}

fn unfinished(dir: &Path) -> usize {
    let files = fs::read_dir(dir.join("snapshots")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| !name.ends_with(".snapshot")).count()
}

fn failed(answer: &SnapshotAnswer) -> &str {
    match answer {
        SnapshotAnswer::Failed { reason } => reason,
        SnapshotAnswer::GoOn | SnapshotAnswer::Over { .. } => panic!("{answer:?}"),
    }
}

#[tokio::test]
async fn a_whole_snapshot_is_in_force_and_there_after_a_restart() {
    let taker = Taker::start().await;
    let sent = sent();
    let vote = (&sent.vote).into();
    assert_eq!(taker.whole(&sent).await, SnapshotAnswer::Over { vote });
    assert_eq!(taker.counter.count().sum, 77);
    assert_eq!(taker.node.applied_next(), 1_001);
    assert_eq!(taker.unfinished(), 0);
    taker.node.shutdown().await.unwrap();
    let (node, counter) = in_dir(taker.dir.path()).await;
    assert_eq!(counter.count().ballast.len(), 100_000);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn the_same_snapshot_a_second_time_leaves_nothing_behind() {
    let taker = Taker::start().await;
    let mut sent = sent();
    taker.whole(&sent).await;
    sent.session = 2;
    let vote = (&sent.vote).into();
    assert_eq!(taker.whole(&sent).await, SnapshotAnswer::Over { vote });
    assert_eq!(taker.unfinished(), 0);
    taker.node.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_snapshot_whose_bytes_changed_on_the_way_is_refused() {
    let taker = Taker::start().await;
    let sent = sent();
    assert_eq!(taker.begin(&sent).await, Ok(SnapshotAnswer::GoOn));
    assert_eq!(taker.unfinished(), 1);
    taker.chunk(&sent, 0, sent.bytes.len()).await;
    let answer = taker.end(&sent, crc32fast::hash(&sent.bytes) ^ 1).await;
    assert!(failed(&answer).contains("damaged"), "{answer:?}");
    taker.expect_untouched().await;
}

#[tokio::test]
async fn a_snapshot_that_was_damaged_at_its_sender_is_refused_and_does_not_bring_the_node_down() {
    for position in [3, 40, 50_000] {
        let taker = Taker::start().await;
        let mut sent = sent();
        sent.bytes[position] ^= 1;
        let answer = taker.whole(&sent).await;
        assert!(failed(&answer).contains("damaged"), "{answer:?}");
        taker.expect_untouched().await;
    }
}

#[tokio::test]
async fn a_snapshot_that_covers_something_else_than_was_announced_is_refused() {
    let taker = Taker::start().await;
    let mut sent = sent();
    sent.meta.last_log_id = Some(id(90, SENDER, 1_001));
    let answer = taker.whole(&sent).await;
    assert!(failed(&answer).contains("announced"), "{answer:?}");
    taker.expect_untouched().await;
}

#[tokio::test]
async fn pieces_that_are_missing_doubled_or_too_many_end_the_sending() {
    let taker = Taker::start().await;
    let mut sent = sent();
    for (from, to) in [(10, 20), (0, 10)] {
        sent.session += 1;
        assert_eq!(taker.begin(&sent).await, Ok(SnapshotAnswer::GoOn));
        if from == 0 {
            assert_eq!(taker.chunk(&sent, from, to).await, SnapshotAnswer::GoOn);
        }
        let again = taker.chunk(&sent, from, to).await;
        assert!(failed(&again).contains("chunks"), "{again:?}");
        // The transfer and its file are gone, so a further chunk fails too.
        failed(&taker.chunk(&sent, 0, 10).await);
        assert_eq!(taker.unfinished(), 0);
    }
    sent.session += 1;
    assert_eq!(taker.begin(&sent).await, Ok(SnapshotAnswer::GoOn));
    taker.chunk(&sent, 0, 10).await;
    failed(&taker.end(&sent, 0).await);
    taker.expect_untouched().await;
}

#[tokio::test]
async fn a_sender_that_restarts_a_transfer_aborts_its_previous_one() {
    let taker = Taker::start().await;
    let mut sent = sent();
    assert_eq!(taker.begin(&sent).await, Ok(SnapshotAnswer::GoOn));
    sent.session = 2;
    assert_eq!(taker.begin(&sent).await, Ok(SnapshotAnswer::GoOn));
    assert_eq!(taker.unfinished(), 1);
    sent.session = 1;
    failed(&taker.chunk(&sent, 0, 10).await);
    sent.session = 2;
    assert_eq!(taker.chunk(&sent, 0, 10).await, SnapshotAnswer::GoOn);
    drop(taker.service);
    eventually("what was begun goes with the service", || {
        unfinished(taker.dir.path()) == 0
    })
    .await;
    taker.node.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_deposed_leader_is_refused_before_it_sends_anything() {
    let taker = Taker::start().await;
    let mut old = sent();
    old.vote.leader_id.term = Term::of_election(0);
    old.meta.last_log_id = Some(id(0, SENDER, 1_000));
    let Ok(SnapshotAnswer::Over { vote }) = taker.begin(&old).await else {
        panic!()
    };
    assert!(Vote::from(vote) > old.vote);
    taker.expect_untouched().await;
}

#[tokio::test]
async fn a_snapshot_that_holds_more_than_its_leader_can_have_written_is_refused() {
    let taker = Taker::start().await;
    let mut sent = sent();
    sent.meta.last_log_id = Some(id(92, SENDER, 1_000));
    assert_eq!(taker.begin(&sent).await, Err(Refusal::Malformed));
    taker.expect_untouched().await;
}

/// The sender has the same cluster id and a different history, as after restoring an old copy of a directory.
#[tokio::test]
async fn l22_a_snapshot_that_contradicts_what_is_committed_quarantines_the_node() {
    let taker = Taker::start().await;
    let committed = taker.node.status().committed_index.unwrap();
    let mut other = sent();
    other.meta.last_log_id = Some(id(90, SENDER, committed));
    let count = Count {
        sum: 5,
        ..Count::default()
    };
    let stored = SnapshotStore::in_memory()
        .write(&other.meta, None, &count)
        .unwrap();
    other.bytes = stored.data.outgoing().unwrap().next(1_000_000).unwrap().to_vec();
    assert_eq!(taker.begin(&other).await, Ok(SnapshotAnswer::GoOn));
    taker.chunk(&other, 0, other.bytes.len()).await;
    let (session, checksum) = (other.session, crc32fast::hash(&other.bytes));
    let end = encode(&SnapshotEnd { session, checksum }).unwrap();
    assert_eq!(taker.ask(Kind::SnapshotEnd, end).await, Err(Refusal::Stopped));
    assert_eq!(taker.counter.count(), Count::default());
    taker.node.shutdown().await.unwrap_err();
    assert!(taker.dir.path().join("quarantine").exists());
}

#[tokio::test]
async fn a_node_whose_raft_does_not_run_yet_says_so() {
    let service = RaftService::<Tokio, Counter>::default();
    let answer = service
        .handle(Lane::Heartbeat, SENDER, Kind::Vote, Bytes::new())
        .await;
    assert_eq!(answer, Err(Refusal::NotReady));
}

/// A deposed leader's replication stream can pair its own entries with a commit that a successor made (openraft #2245).
#[tokio::test]
async fn an_entry_is_not_applied_on_the_commit_of_another_leader() {
    let (successor, later) = (3, 93);
    for foreign_commit in [id(later, successor, 1_001), id(90, SENDER, 1_001)] {
        let taker = Taker::start().await;
        let sent = sent();
        taker.whole(&sent).await;
        let appends = [
            (id(91, SENDER, 1_001), 5, foreign_commit),
            (id(later, successor, 1_001), 100, id(later, successor, 1_001)),
        ];
        for (log_id, number, commit) in appends {
            let (at, body) = (Timestamp::from_millis(9), adds(number));
            let payload = Payload::Normal(Proposal { at, body });
            let leader_id = log_id.leader_id;
            let request = AppendEntriesRequest::<Types<Tokio, u64>> {
                vote: Vote {
                    leader_id,
                    ..sent.vote
                },
                prev_log_id: sent.meta.last_log_id,
                entries: vec![Entry { log_id, payload }],
                leader_commit: Some(commit),
            };
            let (body, _) = encode_append(&request, 1 << 20).unwrap();
            let answer = taker
                .service
                .handle(Lane::Append, leader_id.node_id, Kind::Append, body)
                .await;
            answer.unwrap();
        }
        eventually("an entry is applied", || taker.counter.count().sum != 77).await;
        assert_eq!(taker.counter.count().sum, 177);
        taker.node.shutdown().await.unwrap();
    }
}
