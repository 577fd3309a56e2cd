//! Finds exact player ids whose leading zeros a spreadsheet has dropped, such as `4102605` among ids of eight digits.

use super::cells::{AS_TEXT, is_digits, is_hexadecimal, problem};
use super::{InvalidPayout, PayoutRow};

/// Fewer ids may have one length by chance.
const EVIDENCE_ROWS_MIN: usize = 8;

/// Returns the numbers that are too short, if all other ids are hexadecimal and have one length.
pub(super) fn dropped_zeros(rows: &[PayoutRow]) -> InvalidPayout {
    let ids = rows.iter().map(|row| (row.number, row.player.to_string()));
    let (numbers, others): (Vec<_>, Vec<_>) = ids.partition(|(_, id)| is_digits(id) && !id.starts_with('0'));
    let width = others.first().map_or(0, |(_, id)| id.len());
    let is_fixed = others
        .iter()
        .all(|(_, id)| id.len() == width && is_hexadecimal(id));
    let mut suspect = InvalidPayout::default();
    if is_fixed && others.len() >= EVIDENCE_ROWS_MIN {
        let why = format!(
            "has fewer than the {width} digits of the other ids, so it may have lost leading zeros; {AS_TEXT}"
        );
        for (row, id) in numbers.iter().filter(|(_, id)| id.len() < width) {
            suspect.note(format!("row {row}: {}", problem("player_id", id, &why)));
        }
    }
    suspect
}
