//! A leader whose log contradicts what a node has committed.

use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::super::peer_rpc::{AppendAnswer, decode, encode_append};
use super::super::peer_service::RaftService;
use super::super::types::{Entry, LogId, Payload, Types, Vote};
use super::counter::{Node, id, in_dir, lead};
use crate::peers::{Kind, Lane, PeerHandler as _};
use crate::raft::term::Term;
use crate::runtime::Tokio;
use crate::tests::ignore_stalls;

const LEADER: u64 = 2;

/// Sends blank entries as the leader of `term`.
async fn append(
    node: &Node,
    term: u64,
    prev_log_id: Option<LogId>,
    ids: &[LogId],
    leader_commit: Option<LogId>,
) -> Option<AppendAnswer> {
    let blank = |&log_id| Entry {
        log_id,
        payload: Payload::Blank,
    };
    let request = AppendEntriesRequest::<Types<Tokio, u64>> {
        vote: Vote::new_committed(Term::of_election(term), LEADER),
        prev_log_id,
        entries: ids.iter().map(blank).collect(),
        leader_commit,
    };
    let (body, _) = encode_append(&request, 1 << 20).unwrap();
    let service = RaftService::default();
    service.serve(node);
    let answer = service.handle(Lane::Append, LEADER, Kind::Append, body).await;
    assert_eq!(answer.is_err(), node.failure().is_some(), "{answer:?}");
    answer.ok().map(|answer| decode(&answer).unwrap())
}

#[tokio::test]
async fn a_node_is_quarantined_only_if_a_current_leader_contradicts_a_committed_entry() {
    ignore_stalls();
    // The node has committed two entries of term 50. Each entry is given as its term and its position, counted from those.
    for (term, previous, entry, commit, is_quarantined) in [
        (60, (50, 0), Some((60, 1)), None, true),
        (60, (60, 0), None, None, true),
        (60, (40, 5), None, None, true),
        (60, (50, 0), None, Some((60, 1)), true),
        (40, (40, 5), None, None, false),
        (40, (40, 5), None, Some((40, 5)), false),
        (60, (50, 0), Some((50, 1)), None, false),
        (60, (50, 1), Some((60, 2)), None, false),
        (60, (60, 5), None, None, false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (node, _) = in_dir(dir.path()).await;
        lead(&node).await;
        let last = node
            .core()
            .with_raft_state(|state| state.local_committed().copied());
        let last = last.await.unwrap().unwrap();
        let at = |(term, position): (u64, u64)| id(term, LEADER, last.index + 1 + position);
        append(
            &node,
            50,
            Some(last),
            &[(50, 0), (50, 1)].map(at),
            Some(at((50, 1))),
        )
        .await;
        node.wait_applied(last.index + 2).await;

        append(
            &node,
            term,
            Some(at(previous)),
            entry.map(at).as_slice(),
            commit.map(at),
        )
        .await;
        let case = format!("term {term}, {entry:?} after {previous:?}, commit {commit:?}");
        assert_eq!(node.shutdown().await.is_err(), is_quarantined, "{case}");
        assert_eq!(dir.path().join("quarantine").exists(), is_quarantined, "{case}");
    }
}

#[tokio::test]
async fn a_node_without_a_leader_is_quarantined_if_its_later_log_lacks_a_committed_entry() {
    ignore_stalls();
    // The log has one entry of term 40 and one of term 50. The leader of term 40 has committed up to a position.
    for (position, is_quarantined) in [(0, false), (1, true), (5, true)] {
        let dir = tempfile::tempdir().unwrap();
        let (node, _) = in_dir(dir.path()).await;
        lead(&node).await;
        node.core().runtime_config().elect(false);
        let last = node
            .core()
            .with_raft_state(|state| state.local_committed().copied());
        let last = last.await.unwrap().unwrap();
        let at = |term, position: u64| id(term, LEADER, last.index + 1 + position);
        append(&node, 50, Some(last), &[at(40, 0), at(50, 1)], None).await;
        // A new vote ends the contact with the leader, as a restart does.
        let campaign = VoteRequest::new(Vote::new(Term::of_election(60), LEADER), Some(at(50, 1)));
        assert!(node.core().vote(campaign).await.unwrap().vote_granted);

        append(&node, 40, None, &[], Some(at(40, position))).await;
        assert_eq!(
            node.shutdown().await.is_err(),
            is_quarantined,
            "position {position}"
        );
    }
}

#[tokio::test]
async fn a_leader_does_not_learn_of_a_later_term_of_its_own() {
    ignore_stalls();
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = in_dir(dir.path()).await;
    lead(&node).await;
    node.core().runtime_config().elect(false);
    append(&node, 50, None, &[], None).await;
    let answer = append(&node, 40, None, &[], None).await;
    let candidacy = Vote::new(Term::of_election(50), node.node());
    assert_eq!(answer, Some(AppendAnswer::HigherVote((&candidacy).into())));
    node.shutdown().await.unwrap();
}
