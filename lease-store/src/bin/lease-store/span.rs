//! Spans of time as people write them: `500ms`, `30s`, `5m`.

use std::str::FromStr;
use std::time::Duration;

use thiserror::Error;

/// A span of time of the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span(pub(crate) Duration);

#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid duration; use an integer and a unit, such as 500ms, 30s or 5m")]
pub(crate) struct NotASpan;

impl FromStr for Span {
    type Err = NotASpan;

    fn from_str(text: &str) -> Result<Self, NotASpan> {
        let digits = text.len()
            - text
                .trim_start_matches(|digit: char| digit.is_ascii_digit())
                .len();
        let (number, unit) = text.split_at(digits);
        let unit_ms = match unit {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            _ => return Err(NotASpan),
        };
        let number: u64 = number.parse().map_err(|_| NotASpan)?;
        let ms = number.checked_mul(unit_ms).ok_or(NotASpan)?;
        Ok(Self(Duration::from_millis(ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_has_a_number_and_a_unit() {
        let span = |text: &str| text.parse::<Span>().map(|span| span.0.as_millis());
        assert_eq!(
            (span("0s"), span("500ms"), span("5m"), span("1h")),
            (Ok(0), Ok(500), Ok(300_000), Ok(3_600_000))
        );
        for wrong in [
            "",
            "5",
            "s",
            "-1s",
            "1.5s",
            "5 s",
            "99999999999999999999s",
            "9999999999999999h",
        ] {
            assert_eq!(span(wrong), Err(NotASpan), "{wrong:?}");
        }
    }
}
