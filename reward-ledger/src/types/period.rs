use super::UnixMillis;

/// The first and last millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Period {
    pub(crate) from: UnixMillis,
    pub(crate) to: UnixMillis,
}

impl Period {
    pub(crate) const ALL: Self = Self {
        from: UnixMillis::new(0),
        to: UnixMillis::new(u64::MAX),
    };

    /// The period between optional bounds that a person has typed, or `None` without any.
    pub(crate) fn of(from: Option<u64>, to: Option<u64>) -> Result<Option<Self>, &'static str> {
        // These are 1970 to 1973 in milliseconds, and 1973 to 5138 in seconds.
        let is_seconds = |time: &u64| (100_000_000..100_000_000_000).contains(time);
        if from.iter().chain(&to).any(is_seconds) {
            return Err(
                "the period is in Unix milliseconds, but a bound looks like seconds; multiply it by 1000",
            );
        }
        let period = Self {
            from: from.map_or(Self::ALL.from, UnixMillis::new),
            to: to.map_or(Self::ALL.to, UnixMillis::new),
        };
        match period.from <= period.to {
            true => Ok(from.or(to).map(|_| period)),
            false => Err("the period ends before it starts"),
        }
    }

    pub(crate) fn contains(self, at: UnixMillis) -> bool {
        (self.from..=self.to).contains(&at)
    }

    /// The first millisecond after the period.
    pub(crate) const fn end(self) -> UnixMillis {
        UnixMillis::new(self.to.get().saturating_add(1))
    }
}
