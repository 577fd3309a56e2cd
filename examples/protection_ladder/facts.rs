//! What each rung can and cannot hold, and why. The run is held against it.

use crate::counts::Counts;
use crate::rung::Rung;
use crate::scenario::Scenario;

/// What a cell must show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fact {
    /// Nothing goes wrong.
    Holds,
    /// Something is done again.
    Duplicates,
    /// Something is never done.
    Loses,
    /// Somebody in good standing is told nothing.
    LeavesUnanswered,
    /// It is a matter of times, and not of the protection: nothing is claimed.
    Depends,
}

impl Fact {
    /// Whether a count shows it.
    pub(crate) const fn is_shown_by(self, counts: Counts) -> bool {
        match self {
            Self::Holds => counts.are_zero(),
            Self::Duplicates => counts.duplicates > 0,
            Self::Loses => counts.lost > 0,
            Self::LeavesUnanswered => counts.unanswered > 0,
            Self::Depends => true,
        }
    }
}

/// What a rung must show in a scenario.
pub(crate) fn fact(rung: Rung, scenario: Scenario) -> Fact {
    use Scenario as S;
    match rung {
        Rung::PlainLock | Rung::OwnDelete | Rung::LongerTtl | Rung::Watchdog | Rung::Redlock => {
            match scenario {
                S::S2 if rung == Rung::LongerTtl => Fact::Depends,
                S::S1 | S::S2 | S::S3 | S::S4 | S::S6 | S::S7 | S::S8 | S::S11 | S::S14 => Fact::Duplicates,
                S::S10 if rung == Rung::PlainLock => Fact::Duplicates,
                S::S5 | S::S10 => Fact::Holds,
                S::S9 => Fact::Loses,
            }
        }
        Rung::PublishedSql => match scenario {
            S::S1 | S::S2 | S::S3 | S::S5 | S::S10 | S::S14 => Fact::Holds,
            S::S4 | S::S6 | S::S7 => Fact::LeavesUnanswered,
            S::S8 => Fact::Duplicates,
            S::S9 | S::S11 => Fact::Loses,
        },
        Rung::CheckedToken => match scenario {
            S::S1 | S::S2 | S::S3 | S::S4 | S::S5 | S::S10 | S::S14 => Fact::Holds,
            S::S6 | S::S7 | S::S8 | S::S11 => Fact::Duplicates,
            S::S9 => Fact::Loses,
        },
        Rung::UniqueKey => match scenario {
            S::S6 | S::S7 => Fact::LeavesUnanswered,
            S::S1 | S::S2 | S::S3 | S::S4 | S::S5 | S::S8 | S::S9 | S::S10 | S::S11 | S::S14 => {
                outside_only(scenario)
            }
        },
        Rung::Receipts => outside_only(scenario),
        Rung::Outbox => Fact::Holds,
    }
}

/// Where the ledger holds, and nothing reaches beyond it.
const fn outside_only(scenario: Scenario) -> Fact {
    match scenario {
        Scenario::S8 => Fact::Duplicates,
        Scenario::S9 => Fact::Loses,
        Scenario::S1
        | Scenario::S2
        | Scenario::S3
        | Scenario::S4
        | Scenario::S5
        | Scenario::S6
        | Scenario::S7
        | Scenario::S10
        | Scenario::S11
        | Scenario::S14 => Fact::Holds,
    }
}

/// Why a rung fails in a scenario; nothing where it is not said to fail.
pub(crate) fn why(rung: Rung, scenario: Scenario) -> Option<&'static str> {
    use Scenario as S;
    let holds = matches!(fact(rung, scenario), Fact::Holds);
    if holds {
        return None;
    }
    Some(match (rung, scenario) {
        (_, S::S8) => "Without an idempotency key, the downstream service treats a retry as a new request.",
        (_, S::S9) => {
            "The pending downstream call existed only in the worker's memory. The next worker sees the \
             reward as paid and skips it."
        }
        (Rung::PublishedSql, S::S4) => {
            "The fence is stored per claim, so A's stale token passes for a reward that B has not \
             reached. B's INSERT .. ON CONFLICT DO NOTHING then returns no row, so B has no receipt."
        }
        (Rung::PublishedSql, S::S6 | S::S7) => {
            "The strict comparison refuses an equal token, so the holder's own retry is treated as \
             stale and gets no receipt."
        }
        (Rung::PublishedSql, S::S11) => {
            "An UPDATE of a missing claim row affects 0 rows, which looks like a stale token. All eight \
             claims are refused and the reward is never paid."
        }
        (Rung::CheckedToken, S::S6 | S::S7 | S::S11) => {
            "An equal token must pass because a holder writes more than once, so a token cannot \
             distinguish a retry from a new reward."
        }
        (Rung::UniqueKey, S::S6 | S::S7) => {
            "Nothing is paid twice, but the caller gets a duplicate-key error instead of a receipt."
        }
        (Rung::PlainLock, S::S3) => {
            "The late SET does not check the owner and takes the lock from B. A pays before the reply \
             arrives."
        }
        (Rung::PlainLock, S::S10) => {
            "A's DEL does not check the owner. It deletes B's lock, so C enters while B is working."
        }
        (Rung::Watchdog, S::S1 | S::S14) => {
            "The watchdog pauses with its worker. The table accepts the late write."
        }
        (Rung::Watchdog, S::S2 | S::S3 | S::S4) => {
            "The work continues while renewals fail or arrive late. The table accepts the late write."
        }
        (Rung::Redlock, S::S1 | S::S2 | S::S3 | S::S4 | S::S14) => {
            "A majority of masters has granted the lock to B, but A's write does not consult them."
        }
        (Rung::LongerTtl, S::S1 | S::S3 | S::S4 | S::S14) => {
            "A pause can outlast any TTL. The table accepts the late write."
        }
        (Rung::LongerTtl, S::S2) => "Work that outlasts the longer TTL is still paid twice.",
        (_, S::S6) => {
            "All copies run under one lock, which excludes other workers but not the holder's own tasks."
        }
        (_, S::S7) => "The table has no unique key to distinguish a retry from a new payment.",
        (_, S::S11) => "The lock is advisory. The table accepts writes that bypass it.",
        _ => "The lock expired between A's last check and its write, and the table cannot detect that.",
    })
}
