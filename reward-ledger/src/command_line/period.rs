//! The options that select a period.

use clap::Args;

use super::{BadArguments, Failure};
use crate::types::{Period, Zone};

#[derive(Args)]
pub(super) struct PeriodArgs {
    /// The whole of this month or day, such as 2026-12 or 2026-12-31
    #[arg(long, value_name = "MONTH|DAY", conflicts_with_all = ["from", "to", "from_ms", "to_ms"])]
    period: Option<String>,
    /// From the start of this month, day or time, such as 2026-12-01 or 2026-12-01T09:30
    #[arg(long, value_name = "TIME", conflicts_with_all = ["from_ms", "to_ms"])]
    from: Option<String>,
    /// To the end of this month or day, or until just before this time
    #[arg(long, value_name = "TIME", conflicts_with_all = ["from_ms", "to_ms"])]
    to: Option<String>,
    /// Time zone of the period and of printed times, such as Asia/Seoul or +09:00
    #[arg(long, default_value_t, allow_hyphen_values = true)]
    pub(super) zone: Zone,
    /// From this Unix time in milliseconds
    #[arg(long, value_name = "MS")]
    from_ms: Option<u64>,
    /// To this Unix time in milliseconds, inclusive
    #[arg(long, value_name = "MS")]
    to_ms: Option<u64>,
}

impl PeriodArgs {
    /// `None` without any bound.
    pub(super) fn period(&self) -> Result<Option<Period>, Failure> {
        let whole = self.period.as_deref();
        match (whole.or(self.from.as_deref()), whole.or(self.to.as_deref())) {
            (None, None) => Ok(Period::of(self.from_ms, self.to_ms).map_err(BadArguments)?),
            (from, to) => Ok(Some(self.zone.period(from, to)?)),
        }
    }

    /// Requires both bounds.
    pub(super) fn closed(&self) -> Result<Period, Failure> {
        let has_both = self.period.is_some()
            || (self.from.is_some() && self.to.is_some())
            || (self.from_ms.is_some() && self.to_ms.is_some());
        let missing =
            BadArguments("give the period with --period, such as 2026-12, or with both --from and --to");
        Ok(self.period()?.filter(|_| has_both).ok_or(missing)?)
    }
}
