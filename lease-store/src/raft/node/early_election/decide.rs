//! Decides whether the leader is gone and which voter campaigns. It does no I/O.

use std::collections::BTreeSet;

use crate::peers::{PeerError, Refusal};
use crate::raft::types::{LogId, Vote};

/// A node's answer to a poll.
#[derive(Debug, Clone, Copy)]
pub(super) struct Answer {
    pub(super) node: u64,
    pub(super) vote: Vote,
    pub(super) last_log: Option<LogId>,
    /// Whether the node suspects its leader, or would grant an ordinary pre-vote.
    pub(super) agrees: bool,
}

/// What a call to the leader has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Probe {
    Leading,
    /// The leader accepts no connection, is stopping, has restarted, or is too slow to serve.
    Gone,
    /// A live leader can cause this result.
    Inconclusive,
}

impl Probe {
    pub(super) fn of(leadership: Vote, result: &Result<Option<Answer>, PeerError>) -> Self {
        match result {
            Ok(Some(answer)) if answer.vote == leadership => Self::Leading,
            Err(PeerError::NotSent { reason, .. }) if reason.is_rejection() => Self::Gone,
            Ok(Some(_))
            | Err(PeerError::Refused {
                refusal: Refusal::NotReady | Refusal::Stopped,
                ..
            }) => Self::Gone,
            Ok(None) | Err(_) => Self::Inconclusive,
        }
    }
}

/// The result of polling the other voters, on a node that suspects the leader.
#[derive(Debug)]
pub(super) struct Poll<'a> {
    pub(super) leadership: Vote,
    pub(super) own: u64,
    pub(super) last_log: Option<LogId>,
    /// Two sets during a membership change.
    pub(super) voter_sets: &'a [BTreeSet<u64>],
    pub(super) answers: Vec<Answer>,
}

impl Poll<'_> {
    /// All voters rank each other by log and then by id, so only one campaigns, and the others can vote for it.
    pub(super) fn should_campaign(&self) -> bool {
        let takes_precedence = |other: &Answer| {
            other.vote > self.leadership || (other.last_log, other.node) > (self.last_log, self.own)
        };
        let agreeing = self.answers.iter().filter(|answer| answer.agrees);
        let agreeing: BTreeSet<u64> = agreeing.map(|answer| answer.node).chain([self.own]).collect();
        self.voter_sets.iter().any(|voters| voters.contains(&self.own))
            && is_quorum(&agreeing, self.voter_sets)
            && !self.answers.iter().any(takes_precedence)
    }
}

/// Whether `nodes` include a majority of every voter set.
pub(super) fn is_quorum(nodes: &BTreeSet<u64>, voter_sets: &[BTreeSet<u64>]) -> bool {
    let has_majority = |voters: &BTreeSet<u64>| voters.intersection(nodes).count() > voters.len() / 2;
    voter_sets.iter().all(has_majority)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::peers::NotSent;
    use crate::raft::term::Term;

    /// Node 1 leads in term 7.
    fn leadership() -> Vote {
        Vote::new_committed(Term(7), 1)
    }

    fn agrees(node: u64, last_index: u64) -> Answer {
        Answer {
            node,
            vote: leadership(),
            last_log: Some(LogId::new(leadership().leader_id, last_index)),
            agrees: true,
        }
    }

    fn campaigns(own: Answer, voter_sets: &[&[u64]], answers: &[Answer]) -> bool {
        let voter_sets: Vec<_> = voter_sets
            .iter()
            .map(|set| set.iter().copied().collect())
            .collect();
        let poll = Poll {
            leadership: leadership(),
            own: own.node,
            last_log: own.last_log,
            voter_sets: &voter_sets,
            answers: answers.to_vec(),
        };
        poll.should_campaign()
    }

    #[test]
    fn only_the_survivor_with_the_newest_log_and_then_the_highest_id_campaigns() {
        for (last_of_2, winner) in [(9, 3), (10, 3), (11, 2)] {
            let (two, three) = (agrees(2, last_of_2), agrees(3, 10));
            assert_eq!(campaigns(two, &[&[1, 2, 3]], &[three]), winner == 2);
            assert_eq!(campaigns(three, &[&[1, 2, 3]], &[two]), winner == 3);
        }
    }

    #[test]
    fn a_campaign_needs_a_voter_and_a_majority_of_every_voter_set() {
        let (own, two, three) = (agrees(5, 10), agrees(2, 10), agrees(3, 10));
        let objects = Answer { agrees: false, ..two };
        assert!(!campaigns(own, &[&[1, 2, 5]], &[]));
        assert!(!campaigns(own, &[&[1, 2, 5]], &[objects]));
        assert!(!campaigns(own, &[&[1, 2, 3, 5]], &[two]));
        assert!(campaigns(own, &[&[1, 2, 3, 4, 5]], &[two, three]));
        assert!(!campaigns(own, &[&[1, 2, 5], &[1, 3, 5]], &[two]));
        assert!(campaigns(own, &[&[1, 2, 5], &[1, 3, 5]], &[two, three]));
        assert!(!campaigns(own, &[&[1, 2, 3]], &[two, three]));
    }

    #[test]
    fn an_election_in_progress_is_not_disturbed() {
        let candidate = Answer {
            vote: Vote::new(Term(8), 4),
            ..agrees(4, 10)
        };
        let answers = [agrees(2, 10), agrees(3, 10), candidate];
        assert!(!campaigns(agrees(5, 10), &[&[1, 2, 3, 4, 5]], &answers));
    }

    #[test]
    fn a_refusal_or_a_restart_is_evidence_but_silence_or_a_reset_is_not() {
        let (to, within) = (1, Duration::from_secs(1));
        let not_sent = |reason| Err(PeerError::NotSent { to, reason });
        let refused = |refusal| Err(PeerError::Refused { to, refusal });
        let restarted = Answer {
            vote: Vote::new(Term(7), 1),
            ..agrees(1, 10)
        };
        let unreachable = |reason: String| not_sent(NotSent::Unreachable { reason });
        let failed = |kind| unreachable(std::io::Error::from(kind).to_string());
        for (result, expected) in [
            (Ok(Some(agrees(1, 10))), Probe::Leading),
            (Ok(Some(restarted)), Probe::Gone),
            (failed(std::io::ErrorKind::ConnectionRefused), Probe::Gone),
            (failed(std::io::ErrorKind::TimedOut), Probe::Inconclusive),
            (
                unreachable("its host name does not resolve".into()),
                Probe::Inconclusive,
            ),
            (refused(Refusal::NotReady), Probe::Gone),
            (not_sent(NotSent::NoTime), Probe::Inconclusive),
            (not_sent(NotSent::Stopped), Probe::Inconclusive),
            (Err(PeerError::NoAnswer { to, within }), Probe::Inconclusive),
            (Err(PeerError::Broken { to }), Probe::Inconclusive),
        ] {
            assert_eq!(Probe::of(leadership(), &result), expected, "{result:?}");
        }
    }
}
