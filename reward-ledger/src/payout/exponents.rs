//! Distinguishes hexadecimal player ids, such as `4821e307`, from numbers in scientific notation, such as `8E16`.

use std::collections::{BTreeMap, BTreeSet};

use super::InvalidPayout;
use super::cells::{AS_TEXT, is_digits, is_hexadecimal, is_scientific, problem};
use crate::types::is_hex_id;

/// Ids of one kind differ in length if they are printed without leading zeros.
const LENGTH_DIFFERENCE_MAX: usize = 2;

/// The evidence in the player column so far.
#[derive(Debug, Default)]
pub(super) struct Exponents {
    /// The cells that have both readings, by length.
    ambiguous: BTreeMap<usize, InvalidPayout>,
    /// The lengths of the cells that can only be hexadecimal.
    hexadecimal: BTreeSet<usize>,
}

impl Exponents {
    /// `cell` is as the file has it, so one that is marked as text is never ambiguous.
    pub(super) fn note(&mut self, row: u64, cell: &str) {
        if !is_hexadecimal(cell) || is_digits(cell) {
            return;
        }
        let fits_spreadsheet = cell.parse().is_ok_and(f64::is_finite);
        if is_scientific(cell) && fits_spreadsheet && !is_hex_id(cell) {
            let why = format!("was rounded by a spreadsheet, unless it is a hexadecimal id; {AS_TEXT}");
            let rows = self.ambiguous.entry(cell.len()).or_default();
            rows.note(format!("row {row}: {}", problem("player_id", cell, why)));
        } else {
            self.hexadecimal.insert(cell.len());
        }
    }

    /// Returns the ambiguous cells for which the column has no hexadecimal id of a similar length.
    pub(super) fn finish(self) -> InvalidPayout {
        let mut suspect = InvalidPayout::default();
        for (length, rows) in self.ambiguous {
            let is_similar = |other: &usize| other.abs_diff(length) <= LENGTH_DIFFERENCE_MAX;
            if !self.hexadecimal.iter().any(is_similar) {
                suspect.append(rows);
            }
        }
        suspect
    }
}
