//! The time that external records cover.

use crate::types::UnixMillis;

/// The first and last millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Period {
    pub(crate) from: UnixMillis,
    pub(crate) to: UnixMillis,
}

/// Whether external records must have something that happened between two times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Inside,
    /// It may have happened on either side of a bound.
    Edge,
    Outside,
}

impl Period {
    /// The period between optional bounds that a person has typed, or `None` without any.
    #[cfg(feature = "service")]
    pub(crate) fn of(from: Option<u64>, to: Option<u64>) -> Result<Option<Self>, &'static str> {
        // These are 1970 to 1973 in milliseconds, and 1973 to 5138 in seconds.
        let is_seconds = |time: &u64| (100_000_000..100_000_000_000).contains(time);
        if from.iter().chain(&to).any(is_seconds) {
            return Err(
                "the period is in Unix milliseconds, but a bound looks like seconds; multiply it by 1000",
            );
        }
        let period = Self {
            from: UnixMillis::new(from.unwrap_or(0)),
            to: UnixMillis::new(to.unwrap_or(u64::MAX)),
        };
        match period.from <= period.to {
            true => Ok(from.or(to).map(|_| period)),
            false => Err("the period ends before it starts"),
        }
    }

    pub(super) fn covers(self, start: UnixMillis, end: UnixMillis) -> Coverage {
        // The two times may come from different machines' clocks.
        let (start, end) = (start.min(end), start.max(end));
        if end < self.from || self.to < start {
            Coverage::Outside
        } else if self.from <= start && end <= self.to {
            Coverage::Inside
        } else {
            Coverage::Edge
        }
    }
}
