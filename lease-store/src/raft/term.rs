//! Raft terms that no two elections share.
//!
//! Raft assumes that a log id names one entry. With consecutive terms, a node on a rolled-back or copied volume can win
//! a term that it has won before, and then writes different entries under the same ids. Nothing could tell those logs
//! apart.
//!
//! A candidate therefore puts the number of elections in the high bits of its term, and random bits below them. Two
//! histories then repeat a term once in 16 million elections. Raft needs only that terms rise.
//!
//! A term is still one `u64` on disk and between peers. Releases before 0.7.0 accept any term and add 1 to it, so the
//! elections that they win are not unique.

use openraft::vote::RaftTerm;

use crate::runtime::{Rt as _, Tokio};

/// Terms stay below 2^53 for 500 million elections, so JavaScript clients can compare them.
const RANDOM_BITS: u32 = 24;
const RANDOM_MASK: u64 = (1 << RANDOM_BITS) - 1;

/// A Raft term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub struct Term(pub(super) u64);

impl Term {
    /// The number of elections up to this term, which is what operators see. After an upgrade, it omits those that
    /// nodes of older releases win.
    pub(super) const fn count(self) -> u64 {
        match self.0 >> RANDOM_BITS {
            // Only an older release has held elections.
            0 => self.0,
            count => count,
        }
    }

    /// The lowest term with this [count](Self::count).
    pub(super) const fn of_election(count: u64) -> Self {
        Self(count.saturating_mul(1 << RANDOM_BITS))
    }

    fn next_with(self, random: u64) -> Self {
        let lowest = Self::of_election(self.count().saturating_add(1));
        Self(lowest.0 | (random & RANDOM_MASK))
    }
}

impl RaftTerm for Term {
    fn next(&self) -> Self {
        self.next_with(random())
    }

    fn as_u64(&self) -> Option<u64> {
        Some(self.0)
    }
}

/// openraft's storage tests need this.
#[cfg(test)]
impl From<u64> for Term {
    fn from(term: u64) -> Self {
        Self(term)
    }
}

/// openraft passes no runtime to [`RaftTerm::next`], so a simulation is recognized by its thread.
fn random() -> u64 {
    #[cfg(any(test, feature = "test-util"))]
    if let Some(seeded) = crate::testing::seeded_random() {
        return seeded;
    }
    Tokio::random_u64()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_election_raises_the_term_and_adds_one_to_its_count() {
        for start in [0, 1, 7, RANDOM_MASK] {
            let mut term = Term(start);
            for (elections, random) in (1..).zip([u64::MAX, 0, 0, u64::MAX, u64::MAX, 5]) {
                let next = term.next_with(random);
                assert!(next > term, "{next} after {term}");
                assert_eq!(next.count(), start + elections);
                term = next;
            }
        }
    }

    #[test]
    fn an_election_exceeds_those_that_an_older_release_has_won() {
        for random in [0, u64::MAX] {
            let older = Term(Term(7).next_with(random).0 + 1);
            assert!(older.next_with(0) > older);
        }
    }

    #[test]
    fn copies_of_a_node_choose_different_terms() {
        let terms: BTreeSet<Term> = (0..100).map(|_| Term(7).next()).collect();
        assert!(terms.len() > 90, "{terms:?}");
    }
}
