//! Reads and prints times as ISO 8601.

use std::str::FromStr;

use jiff::civil::Date;
use jiff::fmt::temporal::{DateTimeParser, Pieces};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use thiserror::Error;

use super::{Period, UnixMillis};
use crate::limits::REPORT_DAYS_MAX;

/// A time, zone or period that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum InvalidTime {
    #[error("{text:?} is not a month, day or time such as 2026-12, 2026-12-31 or 2026-12-31T09:30: {cause}")]
    Time { text: String, cause: String },
    #[error("{0:?} is skipped or repeated by a change of the clocks; add its offset, such as +01:00")]
    Ambiguous(String),
    #[error("{0:?} is not a time zone such as UTC, Asia/Seoul or +09:00")]
    Zone(String),
    #[error("the period must end after it starts, but it is from {from} to {end}")]
    Empty { from: String, end: String },
    #[error("a report by day covers at most {REPORT_DAYS_MAX} days; choose a shorter period")]
    TooManyDays,
}

/// The time zone in which days begin, and times are shown. The default is UTC.
#[derive(Debug, Clone, derive_more::Display)]
#[display("{name}")]
pub(crate) struct Zone {
    name: String,
    rules: TimeZone,
}

/// A day of a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Day {
    pub(crate) date: Date,
    /// Its first millisecond within the period.
    pub(crate) start: UnixMillis,
}

impl Default for Zone {
    fn default() -> Self {
        Self {
            name: "UTC".to_owned(),
            rules: TimeZone::UTC,
        }
    }
}

impl FromStr for Zone {
    type Err = InvalidTime;

    /// Refuses POSIX rules, in which `UTC+9` is nine hours behind UTC.
    fn from_str(text: &str) -> Result<Self, InvalidTime> {
        let rules = match text.starts_with(['+', '-']) {
            true => DateTimeParser::new().parse_time_zone(text),
            false => TimeZone::get(text),
        };
        Ok(Self {
            name: text.to_owned(),
            rules: rules.map_err(|_| InvalidTime::Zone(text.to_owned()))?,
        })
    }
}

impl Zone {
    /// The first millisecond of a month, day or time. An offset in the text takes precedence over the zone.
    pub(crate) fn start(&self, text: &str) -> Result<UnixMillis, InvalidTime> {
        self.start_and_end(text).map(|(start, _)| start)
    }

    /// A month or day in `to` is part of the period, and a time is not. A missing bound is open.
    pub(crate) fn period(&self, from: Option<&str>, to: Option<&str>) -> Result<Period, InvalidTime> {
        let from = from.map_or(Ok(Period::ALL.from), |from| self.start(from))?;
        let Some(to) = to else {
            return Ok(Period { from, ..Period::ALL });
        };
        let (_, end) = self.start_and_end(to)?;
        if end <= from {
            let (from, end) = (self.format(from), self.format(end));
            return Err(InvalidTime::Empty { from, end });
        }
        let to = UnixMillis::new(end.get() - 1);
        Ok(Period { from, to })
    }

    /// A time with its milliseconds and offset, such as `2026-12-31T09:30:00.000+09:00`.
    pub(crate) fn format(&self, at: UnixMillis) -> String {
        let at = timestamp(at);
        match self.rules.to_offset(at) {
            offset if offset.is_zero() => format!("{at:.3}"),
            offset => format!("{:.3}", at.display_with_offset(offset)),
        }
    }

    /// The days that a period touches. They are 23 or 25 hours long when the clocks change.
    pub(crate) fn days(&self, period: Period) -> Result<Vec<Day>, InvalidTime> {
        let first = self.rules.to_datetime(timestamp(period.from)).date();
        let days = first.series(1.day()).map_while(|date| {
            let start = self.midnight(date).max(period.from);
            period.contains(start).then_some(Day { date, start })
        });
        let days = Vec::from_iter(days.take(REPORT_DAYS_MAX + 1));
        match days.len() > REPORT_DAYS_MAX {
            true => Err(InvalidTime::TooManyDays),
            false => Ok(days),
        }
    }

    /// The start of a month or day and that of the next, or a time twice.
    fn start_and_end(&self, text: &str) -> Result<(UnixMillis, UnixMillis), InvalidTime> {
        let invalid = |cause: jiff::Error| InvalidTime::Time {
            text: text.to_owned(),
            cause: cause.to_string(),
        };
        let (whole, length) = match text.split_once('-') {
            Some((_, month)) if month.len() == 2 => (format!("{text}-01"), 1.month()),
            Some(_) | None => (text.to_owned(), 1.day()),
        };
        let pieces = Pieces::parse(&whole).map_err(invalid)?;
        let Some(time) = pieces.time() else {
            let next = pieces.date().saturating_add(length);
            return Ok((self.midnight(pieces.date()), self.midnight(next)));
        };
        let named = match pieces.to_numeric_offset() {
            Some(offset) => Some(TimeZone::fixed(offset)),
            None => pieces.to_time_zone().map_err(invalid)?,
        };
        let rules = named.as_ref().unwrap_or(&self.rules);
        let at = rules.to_ambiguous_timestamp(pieces.date().to_datetime(time));
        if at.is_ambiguous() {
            return Err(InvalidTime::Ambiguous(text.to_owned()));
        }
        let at = millis(at.unambiguous().map_err(invalid)?);
        Ok((at, at))
    }

    /// People write 9999-12-31 for "no end", which is just beyond the library's times.
    fn midnight(&self, date: Date) -> UnixMillis {
        let start = date.to_zoned_datetime(self.rules.clone());
        millis(start.map_or(Timestamp::MAX, |start| start.timestamp()))
    }
}

impl UnixMillis {
    /// The time in UTC, such as `2026-12-31T00:30:00.000Z`.
    pub(crate) fn iso(self) -> String {
        Zone::default().format(self)
    }
}

/// No entry is older than 1970.
fn millis(at: Timestamp) -> UnixMillis {
    UnixMillis::new(at.as_millisecond().try_into().unwrap_or(0))
}

/// The library's times end in the year 9999.
fn timestamp(at: UnixMillis) -> Timestamp {
    Timestamp::from_millisecond(at.get().try_into().unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(zone: &str, from: &str, to: &str) -> Result<Period, InvalidTime> {
        zone.parse::<Zone>()?.period(Some(from), Some(to))
    }

    #[test]
    fn a_period_includes_its_last_month_or_day_but_not_its_last_time() {
        for (zone, from, to, expected) in [
            ("UTC", "2026-12", "2026-12", "2026-12-01T00:00 2027-01-01T00:00"),
            (
                "UTC",
                "2028-02-29",
                "2028-02-29",
                "2028-02-29T00:00 2028-03-01T00:00",
            ),
            (
                "Asia/Seoul",
                "2026-12",
                "2026-12-02",
                "2026-11-30T15:00 2026-12-02T15:00",
            ),
            (
                "-05:00",
                "2026-12-01 09:30",
                "2026-12-01T16:00Z",
                "2026-12-01T14:30 2026-12-01T16:00",
            ),
            (
                "+09:00",
                "1970-01",
                "1970-01-02T00:00+01:00",
                "1970-01-01T00:00 1970-01-01T23:00",
            ),
            // This day began at 01:00.
            (
                "America/Sao_Paulo",
                "2018-11-04",
                "2018-11-04",
                "2018-11-04T03:00 2018-11-05T02:00",
            ),
        ] {
            let period = period(zone, from, to).unwrap();
            let found = format!("{} {}", period.from.iso(), period.end().iso());
            assert_eq!(found.replace(":00.000Z", ""), expected);
        }
        assert_eq!(Zone::default().period(None, None), Ok(Period::ALL));
    }

    #[test]
    fn an_invalid_period_names_its_cause() {
        for (zone, from, to, expected) in [
            ("UTC", "1796083200", "2026-12", "\"1796083200\" is not a month"),
            ("UTC", "12/01/2026", "2026-12", "\"12/01/2026\" is not a month"),
            ("UTC", "2026-13", "2026-12", "\"2026-13\" is not a month"),
            ("UTC", "2026-02", "2026-02-30", "\"2026-02-30\" is not a month"),
            ("UTC", "", "2026-12", "\"\" is not a month"),
            ("UTC", "2026-12", "2026-11", "must end after it starts"),
            ("UTC+9", "2026-12", "2026-12", "is not a time zone"),
            ("Seoul", "2026-12", "2026-12", "is not a time zone"),
            ("Europe/Berlin", "2026-10-25T02:30", "2026-12", "add its offset"),
            ("Europe/Berlin", "2026-03-29T02:30", "2026-12", "add its offset"),
        ] {
            let message = period(zone, from, to).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn days_follow_a_change_of_the_clocks() {
        let zone: Zone = "Europe/Berlin".parse().unwrap();
        let days = zone.days(zone.period(Some("2026-10-24T12:00"), Some("2026-10-26")).unwrap());
        assert_eq!(
            Vec::from_iter(days.unwrap().iter().map(|day| zone.format(day.start))),
            [
                "2026-10-24T12:00:00.000+02:00",
                "2026-10-25T00:00:00.000+02:00",
                "2026-10-26T00:00:00.000+01:00"
            ]
        );
        assert_eq!(zone.days(Period::ALL), Err(InvalidTime::TooManyDays));
    }

    #[test]
    fn a_time_beyond_the_calendar_is_its_end() {
        let period = period("UTC", "2026-12", "9999-12-31").unwrap();
        assert_eq!(period.end().iso(), Period::ALL.end().iso());
        assert!(Period::ALL.end().iso().starts_with("9999-12-"));
    }
}
