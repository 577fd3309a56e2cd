//! What a run is made of, beside its seed.

use std::time::Duration;

use clap::ValueEnum;

use super::faults::Fault;

/// What a run is made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// How long faults are on. A shorter run of a seed is the beginning of a longer one.
    pub safety: Length,
    /// How many clients there are.
    pub clients: u32,
    /// How many names they take.
    pub names: u32,
    /// How much faster or slower than true time any clock may go, in parts per million. Two differ by twice that.
    pub skew_ppm: u32,
    /// The kinds of fault that the seed chooses from. Clients lose a request or an answer now and then in any case.
    pub faults: Vec<Fault>,
    /// What a negative control leaves out.
    pub without: Option<Safeguard>,
}

/// How long the first phase of a run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// In virtual time; twice that in the runs in which some faults last long.
    Time(Duration),
    /// Until the clients have begun so many operations.
    Steps(u64),
}

/// A protection of the ledger, without which runs must fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Safeguard {
    /// Stale tokens are refused.
    Fencing,
    /// A player is granted an event once.
    UniqueKey,
    /// Replies are sent only after the data is synced.
    Barrier,
}

impl Default for Plan {
    /// The assumed clock-rate error of one in a thousand lies between any two clocks.
    fn default() -> Self {
        Self {
            safety: Length::Time(Duration::from_secs(20)),
            clients: 8,
            names: 4,
            skew_ppm: 500,
            faults: Fault::all(),
            without: None,
        }
    }
}
