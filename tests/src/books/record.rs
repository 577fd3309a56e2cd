//! The plain records of a run.

use std::collections::BTreeSet;
use std::fmt;

use crate::history::{Micros, Op, Outcome, Record};

/// All that is known of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Books {
    /// The tokens that the store granted, each with its resource: see [`issued`].
    pub issued: BTreeSet<(String, u64)>,
    /// Each sending of a claim, in any order. One that surely did not reach the ledger may be left out.
    pub attempts: Vec<Attempt>,
    /// The reversals that callers were answered with.
    pub acknowledged_reversals: Vec<Reversal>,
    /// Dead letters, by number, that somebody asked to have tried again, whether that was answered or not.
    pub retried: BTreeSet<u64>,
    /// The ledger's claims at the end, in any order.
    pub claims: Vec<Receipt>,
    /// Its reversals at the end.
    pub reversals: Vec<Reversal>,
    /// Its outbox at the end.
    pub outbox: Vec<OutboxRow>,
    /// The numbers in its list of dead letters at the end.
    pub dead_letters: BTreeSet<u64>,
    /// Its own audit at the end.
    pub audit: Audit,
    /// The idempotency key of each thing that the outside server did, in the order in which it did them.
    pub effects: Vec<String>,
}

/// What a worker asks for. Every retry asks for the same.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Claim {
    /// The attempt id.
    pub attempt_id: String,
    /// The name of the lease.
    pub resource: String,
    /// Its fencing token.
    pub token: u64,
    /// Who is rewarded.
    pub player: i64,
    /// What for.
    pub event: String,
    /// With how much.
    pub amount: i64,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "attempt {} at {} of player {} with token {} of {}",
            self.attempt_id, self.event, self.player, self.token, self.resource
        )
    }
}

/// One sending of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Attempt {
    /// What was asked for.
    pub claim: Claim,
    /// A moment before it was sent.
    pub call: Micros,
    /// A moment after its answer came, or it was given up.
    pub returned: Micros,
    /// What came of it.
    pub answer: Answer,
}

/// What the ledger said to a claim.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Answer {
    /// It is granted, now or before.
    Accepted(Receipt),
    /// Its token is stale.
    Stale {
        /// The highest token that the ledger had seen.
        seen: u64,
        /// The receipt of the event, if one was shown.
        applied: Option<Receipt>,
    },
    /// Its event or its attempt id is taken by something else.
    Conflict,
    /// Nothing, or an error: it may have been applied, or may be later.
    Unknown,
}

impl Answer {
    pub(super) const fn receipt(&self) -> Option<&Receipt> {
        match self {
            Self::Accepted(receipt) => Some(receipt),
            Self::Stale { applied, .. } => applied.as_ref(),
            Self::Conflict | Self::Unknown => None,
        }
    }
}

/// A claim that was applied.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Receipt {
    /// Its number.
    pub id: u64,
    /// What it says was asked for.
    pub claim: Claim,
    /// All of it, in one encoding throughout a run.
    pub bytes: Vec<u8>,
}

/// A grant that was taken back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reversal {
    /// Its own number.
    pub id: u64,
    /// That of its claim.
    pub claim_id: u64,
}

/// What the outside is to be told.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct OutboxRow {
    /// The number of its claim or reversal.
    pub id: u64,
    /// Its idempotency key.
    pub key: String,
    /// Whose it is.
    pub player: i64,
    /// What it adds to the player's account: negative for a reversal.
    pub amount: i64,
    /// How far it has come.
    pub state: RowState,
}

/// How far an outbox row has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RowState {
    /// Pending or leased.
    Open,
    /// The outside did it.
    Delivered,
    /// A dead letter that says that the outside did not do it.
    DeadNotDone,
    /// A dead letter whose outcome is unknown.
    DeadUnknown,
    /// A person gave it up.
    Discarded,
}

/// What the ledger's own audit says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Audit {
    /// The sum of all ledger rows.
    pub granted: i128,
    /// What it found, in words.
    pub violations: Vec<String>,
}

/// The tokens that a history shows as granted, each with its resource.
#[must_use]
pub fn issued(records: &[Record]) -> BTreeSet<(String, u64)> {
    records
        .iter()
        .filter(|record| (record.op, record.outcome) == (Op::Acquire, Outcome::Ok))
        .filter_map(|record| Some((record.resource.clone(), record.token?)))
        .collect()
}
