//! What a fenced ledger with an outbox promises.

use std::fmt;

/// One promise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// F1: the accepted tokens of a resource never fall, by the ledger's numbers and by the time of the answers.
    TokensNeverFall,
    /// F2: each accepted token was issued for that resource.
    TokenWasIssued,
    /// F3: whoever is refused as stale showed a token below one that had been shown for the resource.
    StaleIsLower,
    /// F4: a token equal to the highest is never refused.
    EqualIsAccepted,
    /// C1: at most one claim of a player and an event is applied.
    AppliedOnce,
    /// C2: each acknowledged receipt and reversal is there at the end.
    AcknowledgedIsKept,
    /// C3: all receipts of an event have the same bytes, and an attempt that is repeated gets its first answer.
    SameAnswer,
    /// C4: claims and reversals match the outbox rows one to one.
    OutboxMatches,
    /// C5: at rest, the outside has done each row once; a dead letter at most once, and never if it says so.
    DeliveredOnce,
    /// C6: there is no effect without a claim, and no claim that was not asked for or was refused.
    NoEffectWithoutClaim,
    /// C7: the sums agree, of each player and in all; each reversal has its claim, and a claim at most one.
    SumsAgree,
    /// C8: the list of dead letters shows exactly the rows that are dead.
    DeadLettersListed,
    /// C9: the outside does a player's rows in their order, but for those that were dead letters.
    OrderPerPlayer,
    /// The ledger's own audit, which also sees rows that no caller can read, finds nothing.
    AuditIsClean,
}

impl Rule {
    /// Its short name in the documents.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::TokensNeverFall => "F1",
            Self::TokenWasIssued => "F2",
            Self::StaleIsLower => "F3",
            Self::EqualIsAccepted => "F4",
            Self::AppliedOnce => "C1",
            Self::AcknowledgedIsKept => "C2",
            Self::SameAnswer => "C3",
            Self::OutboxMatches => "C4",
            Self::DeliveredOnce => "C5",
            Self::NoEffectWithoutClaim => "C6",
            Self::SumsAgree => "C7",
            Self::DeadLettersListed => "C8",
            Self::OrderPerPlayer => "C9",
            Self::AuditIsClean => "audit",
        }
    }

    pub(super) const fn broken(self, seen: String) -> Violation {
        Violation { rule: self, seen }
    }
}

/// A rule that the books break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The rule.
    pub rule: Rule,
    /// What was seen.
    pub seen: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}: {}", self.rule.code(), self.rule, self.seen)
    }
}
