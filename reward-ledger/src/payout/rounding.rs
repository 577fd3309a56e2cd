//! Detects long player ids whose last digits a spreadsheet has replaced with zeros.

use crate::table::cells::{AS_TEXT, EXACT_DIGITS, is_digits};

/// With this many trailing zeros, ids that were not rounded are taken for rounded once in a million files.
const ROUNDED_DIGITS_MIN: usize = 6;

/// The evidence in the rows so far.
#[derive(Debug, Default)]
pub(super) struct Rounding {
    /// Each distinct number that may be rounded, up to the count needed, and its row.
    suspects: Vec<(u64, String)>,
    /// Long numbers that may be rounded, and those that cannot be.
    round: usize,
    exact: usize,
}

impl Rounding {
    /// `player` is the cell as it is written.
    pub(super) fn note(&mut self, row: u64, player: &str) {
        if player.len() <= EXACT_DIGITS || !is_digits(player) {
            return;
        }
        if player.trim_matches('0').len() > EXACT_DIGITS {
            self.exact += 1;
            return;
        }
        self.round += 1;
        if self.suspects.len() < ROUNDED_DIGITS_MIN && self.suspects.iter().all(|(_, id)| id != player) {
            self.suspects.push((row, player.to_owned()));
        }
    }

    /// Names the first such number, if three quarters of the long ones look rounded and there are too many for chance.
    pub(super) fn problem(&self) -> Option<String> {
        let lost = self
            .suspects
            .iter()
            .map(|(_, id)| id.trim_start_matches('0').len().saturating_sub(EXACT_DIGITS));
        let is_rounded = self.exact <= self.round / 3 && lost.sum::<usize>() >= ROUNDED_DIGITS_MIN;
        let (number, id) = self.suspects.first().filter(|_| is_rounded)?;
        Some(format!(
            "row {number}: player_id {id:?} and most other long numbers end in zeros, so a spreadsheet has rounded \
             them; {AS_TEXT}"
        ))
    }
}
