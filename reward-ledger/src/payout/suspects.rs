//! Finds cells that are valid as they stand, but that a spreadsheet has probably damaged or added.

use encoding_rs::WINDOWS_1252;

use super::cells::{self, AS_TEXT, problem};
use super::exponents::Exponents;
use super::likeness::{self, EXACT_DIGITS};
use super::sheet::COLUMNS;
use super::{InvalidPayout, PayoutRow};

/// With this many trailing zeros, ids that were not rounded are taken for rounded once in a million files.
const ROUNDED_DIGITS_MIN: usize = 6;
/// A long amount with this many digits before its trailing zeros is no round figure.
const ODD_AMOUNT_DIGITS_MIN: usize = 12;
/// What stands in the player's column of a row that is no player's.
const LABELS: [&str; 15] = [
    "average",
    "total",
    "totals",
    "subtotal",
    "grandtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtergebnis",
    "totale",
    "totaal",
    "somme",
    "suma",
    "true",
    "false",
];
/// What exporting programs write for a missing value.
const MISSING: [&str; 6] = ["NULL", "null", "NaN", "undefined", "<NA>", "\\N"];

/// The evidence in the rows so far.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    found: InvalidPayout,
    rounding: [Rounding; 3],
    exponents: Exponents,
    /// The number of rows whose player id has a digit, and the sum of their amounts.
    rows: usize,
    sum: i128,
    /// The number of other rows.
    names: usize,
    /// A warning about the first of those, if rows with a digit precede it and none follows.
    footer: Option<String>,
}

impl Suspects {
    /// `misread_as` is the encoding in which the file was read although it is valid UTF-8.
    pub(super) fn note(&mut self, row: &PayoutRow, cells: [&str; 4], misread_as: Option<&str>) {
        let number = row.number;
        for (at, (rounding, cell)) in self.rounding.iter_mut().zip(cells).enumerate() {
            // Outside the player's column, numbers with many zeros are timestamps.
            if at == 0 || likeness::significant(cell) >= EXACT_DIGITS - 1 {
                rounding.note(number, cell);
            }
        }
        let [player, event, item, amount] = cells;
        self.exponents.note(number, player);
        let doubts = [
            ("player_id", player, self.summary(row)),
            (
                "reward_event_id",
                event,
                damage(event, row.event.as_str(), misread_as),
            ),
            ("item", item, damage(item, row.item.as_str(), misread_as)),
            ("amount", amount, rounded(amount, row)),
        ];
        for (column, cell, why) in doubts {
            if let Some(why) = why.or_else(|| formula(cell)) {
                self.found
                    .note(format!("row {number}: {}", problem(column, cell, why)));
            }
        }
    }

    /// Recognizes a row of totals by its label, or by being the first without a digit and having the sum of the others.
    fn summary(&mut self, row: &PayoutRow) -> Option<String> {
        let amount = i128::from(row.amount.get());
        let Some(name) = row.player.text().filter(|id| !id.contains(char::is_numeric)) else {
            self.rows += 1;
            self.sum += amount;
            self.footer = None;
            return None;
        };
        self.names += 1;
        if self.names == 1 && self.rows > 0 {
            let why = "has no digit, unlike every player above it; check that the row is not a summary";
            self.footer = Some(format!("row {}: player_id {name:?} {why}", row.number));
        }
        let label = name.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
        let is_sum = self.names == 1 && self.rows > 1 && amount == self.sum;
        (is_sum || LABELS.contains(&label.as_str())).then(|| {
            "looks like a row of totals or a formula's result, not a player; remove the row".to_owned()
        })
    }

    /// Returns the suspect cells, and adds weaker evidence to `warnings`.
    pub(super) fn finish(mut self, warnings: &mut Vec<String>) -> InvalidPayout {
        for (column, rounding) in COLUMNS.into_iter().zip(&self.rounding) {
            if let Some((number, id)) = rounding.rounded() {
                self.found.note(format!(
                    "row {number}: {column} {id:?} and most other long numbers end in zeros, so a spreadsheet has \
                     rounded them; {AS_TEXT}"
                ));
            } else if let Some((number, id)) = rounding.first.as_ref().filter(|_| !rounding.has_last_digit) {
                warnings.push(format!(
                    "row {number}: {column} {id:?} ends in 0, as every long number in its column does; check that a \
                     spreadsheet has not rounded them"
                ));
            }
        }
        warnings.extend(self.footer);
        self.found.append(self.exponents.finish());
        self.found
    }
}

/// Why an amount that is not marked as text has probably lost its last digits.
fn rounded(cell: &str, row: &PayoutRow) -> Option<String> {
    let digits = row.amount.to_string();
    let is_rounded = likeness::is_round(&digits) && likeness::significant(&digits) >= ODD_AMOUNT_DIGITS_MIN;
    (is_rounded && cells::unmarked(cell) == cell).then(|| {
        format!("has only zeros after its 15th digit, so a spreadsheet may have rounded it; {AS_TEXT}")
    })
}

/// Why a cell is probably a formula, or text that was joined with a formula's error value.
fn formula(cell: &str) -> Option<String> {
    let text = cells::unmarked(cell);
    let starts = text.match_indices(['#', 'E', 'F']);
    let rests = starts.filter_map(|(at, _)| text.get(at..));
    let mut parts = rests.flat_map(|rest| rest.split(['-', '_', ':', '.', ' ']).take(1).chain([rest]));
    ((cell.starts_with('=') && text == cell) || parts.any(cells::is_error))
        .then(|| "is a formula or contains an error value; save the formula's correct result".to_owned())
}

/// Why an event id or item, read as `text` from `cell`, is probably not what its author wrote.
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
    let why = if text.contains(['?', '\u{fffd}']) {
        "has lost characters that its encoding lacks; save the original as CSV UTF-8"
    } else if cell.starts_with("=\"") && cell != text {
        return None;
    } else if cells::is_scientific(text) && (text.contains(['.', ',', '+']) || text.contains("E-0")) {
        return Some(format!("was rounded by a spreadsheet; {AS_TEXT}"));
    } else if text.starts_with('\'') && text.matches(['\'', ' ']).count() == 1 {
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
    /// The first long number, and its row.
    first: Option<(u64, String)>,
    /// Whether any long number ends in another digit than 0.
    has_last_digit: bool,
    /// Each distinct number that may be rounded, up to the count needed, and its row.
    suspects: Vec<(u64, String)>,
    /// Long numbers that may be rounded, and those that cannot be.
    round: usize,
    exact: usize,
}

impl Rounding {
    fn note(&mut self, row: u64, cell: &str) {
        if !likeness::is_long(cell) {
            return;
        }
        self.first.get_or_insert_with(|| (row, cell.to_owned()));
        self.has_last_digit |= !cell.ends_with('0');
        if !likeness::is_round(cell) {
            self.exact += 1;
            return;
        }
        self.round += 1;
        if self.suspects.len() < ROUNDED_DIGITS_MIN && self.suspects.iter().all(|(_, id)| id != cell) {
            self.suspects.push((row, cell.to_owned()));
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
