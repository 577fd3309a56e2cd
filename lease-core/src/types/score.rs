//! The score of a sorted set's member, and its text.

#![expect(
    clippy::float_arithmetic,
    reason = "IEEE 754 defines addition and multiplication to the last bit"
)]

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A double that is neither NaN nor negative zero.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "f64")]
pub(crate) struct Score(f64);

impl Score {
    pub(crate) const ZERO: Self = Self(0.0);
    pub(crate) const ONE: Self = Self(1.0);

    /// Parses a decimal number or an infinity. A finite number that overflows or underflows is invalid, as in Redis.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
        let overflows = number.is_infinite() && text.iter().any(u8::is_ascii_digit);
        let mut mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
        let underflows = number == 0.0 && mantissa.any(|byte| matches!(byte, b'1'..=b'9'));
        Self::try_from(number).ok().filter(|_| !overflows && !underflows)
    }

    /// `None` for opposite infinities.
    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        Self::try_from(self.0 + other.0).ok()
    }

    /// `None` for zero times infinity.
    pub(crate) fn times(self, other: Self) -> Option<Self> {
        Self::try_from(self.0 * other.0).ok()
    }
}

impl TryFrom<f64> for Score {
    type Error = &'static str;

    fn try_from(number: f64) -> Result<Self, Self::Error> {
        if number.is_nan() {
            return Err("a score is NaN");
        }
        Ok(Self(number + 0.0))
    }
}

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Score {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Score {}

/// As Redis 7.2 and later print it: whole numbers in full, and others with the fewest digits that identify them.
impl fmt::Display for Score {
    #[expect(
        clippy::arithmetic_side_effects,
        reason = "a double has at most 17 digits and a small exponent"
    )]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// 2^62
        const WHOLE_MAX: f64 = 4_611_686_018_427_387_904.0;
        let number = self.0;
        if number.is_infinite() || (number.fract() == 0.0 && number.abs() <= WHOLE_MAX) {
            return write!(f, "{number:.0}");
        }
        let scientific = format!("{number:e}");
        let (mantissa, exponent) = scientific.split_once('e').ok_or(fmt::Error)?;
        let exponent: i32 = exponent.parse().map_err(|_| fmt::Error)?;
        let digits: i32 = mantissa
            .bytes()
            .map(|byte| i32::from(byte.is_ascii_digit()))
            .sum();
        let last_digit = exponent - digits + 1;
        if (-6..8).contains(&last_digit) || (last_digit < 0 && exponent.abs() < 4) {
            write!(f, "{number}")
        } else {
            write!(f, "{mantissa}e{exponent:+}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_read_and_printed_as_in_redis() {
        for (text, shown) in [
            ("922337203685477", Some("922337203685477")),
            ("1.7667e12", Some("1766700000000")),
            ("1766700000.123456", Some("1766700000.123456")),
            ("0.1", Some("0.1")),
            ("-0", Some("0")),
            ("1e-7", Some("1e-7")),
            ("1e30", Some("1e+30")),
            ("+inf", Some("inf")),
            ("-INF", Some("-inf")),
            ("1e999", None),
            ("nan", None),
            (" 1", None),
            ("", None),
        ] {
            let score = Score::parse(text.as_bytes());
            assert_eq!(score.map(|score| score.to_string()).as_deref(), shown, "{text}");
        }
    }
}
