//! Finds rows whose cells an unquoted delimiter has shifted, or that an unclosed quote has joined.

use super::InvalidPayout;
use super::cells::{self, is_digits, problem};
use super::sheet::{Header, Record, trimmed};
use crate::types::PlayerIdType;

/// Endings of the names of columns that hold numbers.
const NUMERIC: [&str; 9] = [
    "id", "item", "rank", "level", "score", "points", "count", "number", "position",
];
/// Parts of the names of columns that hold text.
const TEXTUAL: [&str; 6] = ["note", "comment", "memo", "reason", "remark", "description"];

/// Refuses a record that has cells outside the header's columns, or that contains several rows.
pub(super) fn check(record: &Record<'_>, header: &Header) -> Result<(), String> {
    let unnamed = |at: usize| header.names.get(at).is_none_or(|name| trimmed(name).is_empty());
    let is_long = record.cells.len() > header.names.len();
    for (at, cell) in record.cells.iter().enumerate() {
        let is_thousands = at == header.amount() + 1 && is_long && cell.parse::<u16>().is_ok();
        if at > header.amount() && (unnamed(at) || is_thousands) && !trimmed(cell).is_empty() {
            let why = "is outside the header's columns; name the column, or quote a value that contains the delimiter";
            return Err(problem("the cell", cell, why));
        }
        if cell.contains('\n') && has_several_rows(record.text, header) {
            let why = "seems to contain the next rows; close its quotes";
            return Err(problem("the cell", cell, why));
        }
    }
    Ok(())
}

/// Whether a record of several lines has an unclosed quote, or two lines that have a player and an amount.
fn has_several_rows(text: &str, header: &Header) -> bool {
    let is_row = |line: &&str| {
        let line = line.replace('"', "");
        let parts = Vec::from_iter(line.split(char::from(header.delimiter)));
        let [player, event, _, amount] = header.places.map(|at| Some(parts.get(at?)?.trim()));
        let has_digit = |cell: Option<&str>| cell.is_some_and(|cell| cell.contains(char::is_numeric));
        // Words in a note have no digits, and have a space after each comma.
        let is_prose = !has_digit(player) && !has_digit(event) && line.contains(", ");
        let amount = amount.map(cells::unmarked).unwrap_or_default();
        let is_amount = cells::readings(&amount, None).next().is_some();
        is_amount
            && !is_prose
            && player.is_some_and(|id| cells::player(&cells::unmarked(id), PlayerIdType::Text).is_ok())
    };
    text.contains('\n') && (text.matches('"').count() % 2 == 1 || text.lines().filter(is_row).count() > 1)
}

/// Detects an unquoted `12,500` whose last digits fill the column after the amount.
#[derive(Debug, Default)]
pub(super) struct SplitAmounts {
    found: InvalidPayout,
    /// Rows such as `12,50`, where the cell may as well be a small number of its own.
    fractions: InvalidPayout,
    /// The rows that are not in `found`, by what they have in that column.
    numbers: usize,
    words: usize,
    blanks: usize,
    /// Whether some row omits its last cells. A split amount can then fill any column without making its row too long.
    has_short_rows: bool,
}

impl SplitAmounts {
    pub(super) fn note(&mut self, record: &Record<'_>, header: &Header) {
        self.has_short_rows |= record.cells.len() < header.names.len();
        let [amount, next] = [0, 1].map(|at| record.cells.get(header.amount() + at).unwrap_or_default());
        let joined = format!("{amount}{}{next}", char::from(header.delimiter));
        let may_be_split = || header.delimiter == b',' && record.text.contains(&joined);
        let note = |rows: &mut InvalidPayout| {
            let why = "may be one number that its comma has split into two cells; write only its digits, or quote the amount";
            rows.note(format!(
                "row {}: {}",
                record.number,
                problem("amount", &joined, why)
            ));
        };
        let (whole, next) = (amount.trim().trim_start_matches('+'), trimmed(next));
        if cells::readings(&format!("{whole},{next}"), Some(','))
            .next()
            .is_some()
            && may_be_split()
        {
            note(&mut self.found);
        } else if is_digits(&next) {
            self.numbers += 1;
            if next.len() <= 2 && next.contains(|digit| digit != '0') && may_be_split() {
                note(&mut self.fractions);
            }
        } else if next.is_empty() {
            self.blanks += 1;
        } else {
            self.words += 1;
        }
    }

    /// The suspect rows, unless the column holds numbers and no row is short. If only its other rows suggest numbers,
    /// they become warnings.
    pub(super) fn finish(mut self, header: &Header, warnings: &mut Vec<String>) -> InvalidPayout {
        let next = header.amount() + 1;
        let mut refused = match self.has_short_rows {
            true => std::mem::take(&mut self.found),
            false => InvalidPayout::default(),
        };
        let is_needed = |at| header.places.contains(&Some(at));
        let name = trimmed(header.names.get(next).unwrap_or_default()).to_lowercase();
        let is_named = is_needed(next) || NUMERIC.iter().any(|ending| name.ends_with(ending));
        // Without an optional column to fill, a split amount makes its row too long.
        if (next..header.names.len()).all(is_needed) || (is_named && self.words == 0) {
            return refused;
        }
        let (is_textual, others) = (
            TEXTUAL.iter().any(|part| name.contains(part)),
            self.words + self.blanks,
        );
        match (is_textual || self.words > 0) && self.numbers <= others + 1 {
            true => self.found.append(self.fractions),
            false => warnings.extend(self.fractions.lines()),
        }
        if self.numbers > others && !is_textual {
            warnings.extend(std::mem::take(&mut self.found).lines());
        }
        refused.append(self.found);
        refused
    }
}

#[cfg(test)]
mod tests {
    use crate::payout::{Payout, PayoutOptions};

    #[test]
    fn a_split_amount_cannot_hide_in_a_numeric_column_that_other_rows_omit() {
        let options = PayoutOptions {
            event: Some("season".into()),
            item: Some("gold".into()),
            ..PayoutOptions::default()
        };
        let file = b"player_id,amount,rank\n1,12,500\n2,700\n";
        let problem = Payout::read(file, &options).unwrap_err().to_string();
        assert!(
            problem.starts_with("row 2: amount \"12,500\": may be one number"),
            "{problem}"
        );
    }
}
