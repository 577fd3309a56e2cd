//! How long a fuzz test runs.

use std::time::Duration;

use crate::clock::Deadline;
use crate::sweep::is_whole;

/// A fixed number of cases, or as many as fit in `LEASE_FUZZ_SECONDS`.
#[derive(Debug)]
pub struct Effort {
    cases: u64,
    deadline: Option<Deadline>,
    begun: u64,
}

impl Effort {
    /// Allows `cases` cases in a whole sweep and a fifth of them otherwise, unless the environment sets a duration.
    #[must_use]
    pub fn of(cases: u64) -> Self {
        let asked = std::env::var("LEASE_FUZZ_SECONDS").ok();
        let seconds = asked.map(|asked| {
            let seconds = asked.parse::<u64>();
            seconds.unwrap_or_else(|_| panic!("harness: LEASE_FUZZ_SECONDS is {asked}, no number"))
        });
        Self {
            cases: if is_whole() { cases } else { cases / 5 },
            deadline: seconds.map(|seconds| Deadline::after(Duration::from_secs(seconds))),
            begun: 0,
        }
    }

    /// Returns whether to run another case, and counts it if so.
    pub fn goes_on(&mut self) -> bool {
        let more = match self.deadline {
            Some(deadline) => deadline.left().is_some(),
            None => self.begun < self.cases,
        };
        self.begun += u64::from(more);
        more
    }

    /// Returns the number of cases started.
    #[must_use]
    pub const fn begun(&self) -> u64 {
        self.begun
    }
}
