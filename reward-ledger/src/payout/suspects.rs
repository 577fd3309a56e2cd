//! Finds ids that are valid as they stand, but that a spreadsheet has probably damaged.
//!
//! Amounts and items need no such check: the expected totals and the ledger's known items cover them.

use encoding_rs::WINDOWS_1252;

use super::likeness::{self, EXACT_DIGITS};
use super::{InvalidPayout, PayoutRow};
use crate::table::cells::{self, AS_TEXT, problem};

/// With this many trailing zeros, ids that were not rounded are taken for rounded once in a million files.
const ROUNDED_DIGITS_MIN: usize = 6;
/// What exporting programs write for a missing value.
const MISSING: [&str; 6] = ["NULL", "null", "NaN", "undefined", "<NA>", "\\N"];

/// The evidence in the rows so far.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    /// The encoding in which the file was read although it is valid UTF-8.
    misread_as: Option<&'static str>,
    found: InvalidPayout,
    players: Rounding,
    events: Rounding,
}

impl Suspects {
    pub(super) fn new(misread_as: Option<&'static str>) -> Self {
        Self {
            misread_as,
            ..Self::default()
        }
    }

    /// `player` and `event` are the cells as they are written. They are empty if an option gives the value.
    pub(super) fn note(&mut self, row: &PayoutRow, player: &str, event: &str) {
        self.players.note(row.number, player);
        // Event ids with many zeros are timestamps.
        if likeness::significant(event) >= EXACT_DIGITS - 1 {
            self.events.note(row.number, event);
        }
        if !event.is_empty()
            && let Some(why) = damage(event, row.event.as_str(), self.misread_as)
        {
            let problem = problem("reward_event_id", event, why);
            self.found.note(format!("row {}: {problem}", row.number));
        }
    }

    pub(super) fn finish(mut self) -> InvalidPayout {
        for (column, rounding) in [("player_id", &self.players), ("reward_event_id", &self.events)] {
            if let Some((number, id)) = rounding.rounded() {
                self.found.note(format!(
                    "row {number}: {column} {id:?} and most other long numbers end in zeros, so a spreadsheet has \
                     rounded them; {AS_TEXT}"
                ));
            }
        }
        self.found
    }
}

/// Why an event id, read as `text` from `cell`, is probably not what its author wrote.
fn damage(cell: &str, text: &str, misread_as: Option<&str>) -> Option<String> {
    if let Some(encoding) = misread_as.filter(|_| !text.is_ascii()) {
        return Some(format!(
            "was read as {encoding}, but the file is valid UTF-8; omit --encoding, or save the file as CSV UTF-8"
        ));
    }
    let (bytes, _, is_lossy) = WINDOWS_1252.encode(text);
    if let Some(meant) = str::from_utf8(&bytes).ok().filter(|it| !is_lossy && *it != text) {
        return Some(format!(
            "is {meant:?} read in the wrong encoding; import the original file as UTF-8"
        ));
    }
    let why = if text.contains('?') {
        "has lost characters that its encoding lacks; save the original as CSV UTF-8"
    } else if cell.starts_with("=\"") && cell != text {
        return None;
    } else if cell.starts_with('=') {
        "is a formula; save its result instead"
    } else if cells::is_scientific(text) && (text.contains(['.', ',', '+']) || text.contains("E-0")) {
        return Some(format!("was rounded by a spreadsheet; {AS_TEXT}"));
    } else if text.starts_with('\'') && text.matches('\'').count() == 1 {
        "starts with an apostrophe, which may mark it as text; remove the apostrophe"
    } else if MISSING.contains(&text) {
        "looks like a missing value; fill it in"
    } else {
        return None;
    };
    Some(why.to_owned())
}

/// Detects long numbers in one column whose last digits a spreadsheet has replaced with zeros.
#[derive(Debug, Default)]
struct Rounding {
    /// Each distinct number that may be rounded, up to the count needed, and its row.
    suspects: Vec<(u64, String)>,
    /// Long numbers that may be rounded, and those that cannot be.
    round: usize,
    exact: usize,
}

impl Rounding {
    fn note(&mut self, row: u64, cell: &str) {
        if likeness::is_round(cell) {
            self.round += 1;
            if self.suspects.len() < ROUNDED_DIGITS_MIN && self.suspects.iter().all(|(_, id)| id != cell) {
                self.suspects.push((row, cell.to_owned()));
            }
        } else if likeness::is_long(cell) {
            self.exact += 1;
        }
    }

    /// The first such number, if three quarters of the long ones look rounded and there are too many for chance.
    fn rounded(&self) -> Option<&(u64, String)> {
        let lost = self
            .suspects
            .iter()
            .map(|(_, id)| id.trim_start_matches('0').len().saturating_sub(EXACT_DIGITS));
        let is_rounded = self.exact <= self.round / 3 && lost.sum::<usize>() >= ROUNDED_DIGITS_MIN;
        self.suspects.first().filter(|_| is_rounded)
    }
}
