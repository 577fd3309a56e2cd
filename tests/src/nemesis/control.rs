//! Negative controls: a run without one protection must go red.

use clap::ValueEnum;

use super::faults::Kind;

/// What a negative control does without.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Protection {
    /// The sled ledger does not look at tokens: breaks F1
    Fencing,
    /// The sled ledger's disk acknowledges syncs that it does not do: breaks C2
    Sync,
    /// The item servers forget their idempotency keys: breaks C5
    Idempotency,
    /// A restored store counts on from the last token of its backup: breaks K1 and K8
    TokenFloor,
}

impl Protection {
    /// The fault under which it is missed.
    #[must_use]
    pub const fn missed_under(self) -> Kind {
        match self {
            Self::Fencing => Kind::PauseWorker,
            Self::Sync => Kind::PowerCutLedger,
            Self::Idempotency => Kind::Duplication,
            Self::TokenFloor => Kind::Restore,
        }
    }
}
