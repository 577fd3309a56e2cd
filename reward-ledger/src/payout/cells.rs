//! Reads the numbers that spreadsheets reformat.

use crate::types::{Amount, PlayerId, spelling};

/// The significant digits that spreadsheets keep of a number.
const EXACT_DIGITS: usize = 15;
/// With this many trailing zeros, ids that were not rounded are taken for rounded once in a million files.
const ROUNDED_DIGITS_MIN: usize = 6;

pub(super) const AS_TEXT: &str = "format the column as text and copy the ids again from their source";

/// Reads a player id, which may be marked as text in a spreadsheet's way: `'123` or `="123"`.
pub(super) fn player(cell: &str) -> Result<PlayerId, String> {
    let formula = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    let text = formula.or(cell.strip_prefix('\'')).unwrap_or(cell);
    // As text, `12E15` would be a valid id. Sixteen or more digits are a hexadecimal one.
    let number = text.replace(',', ".");
    let is_scientific = text.contains(['e', 'E']) && number.parse::<f64>().is_ok();
    if is_scientific && !crate::types::is_hex_id(text) {
        return Err(format!("was rounded by a spreadsheet; {AS_TEXT}"));
    }
    PlayerId::parse(text).map_err(|error| error.to_string())
}

/// Whether a cell has an apostrophe that a results file puts before text that looks like a formula.
pub(super) fn is_guarded(cell: &str) -> bool {
    let mut parts = cell.split([',', ';', '\t']);
    parts.any(|part| part.strip_prefix('\'').is_some_and(super::results::is_formula))
}

/// Detects long ids whose last digits a spreadsheet has replaced with zeros.
#[derive(Debug, Default)]
pub(super) struct Rounding {
    /// Each distinct id that may be rounded, up to the number needed, and its row.
    suspects: Vec<(u64, String)>,
    /// Long ids that may be rounded, and those that cannot be.
    round: usize,
    exact: usize,
}

impl Rounding {
    pub(super) fn note(&mut self, row: u64, cell: &str) {
        if cell.len() <= EXACT_DIGITS || !cell.bytes().all(|b| b.is_ascii_digit()) {
            return;
        }
        if cell.trim_matches('0').len() > EXACT_DIGITS {
            self.exact += 1;
            return;
        }
        self.round += 1;
        if self.suspects.len() < ROUNDED_DIGITS_MIN && self.suspects.iter().all(|(_, id)| id != cell) {
            self.suspects.push((row, cell.to_owned()));
        }
    }

    /// The first such id, if three quarters of the long ids look rounded and there are too many for chance.
    pub(super) fn first(&self) -> Option<&(u64, String)> {
        let lost = self
            .suspects
            .iter()
            .map(|(_, id)| id.trim_start_matches('0').len().saturating_sub(EXACT_DIGITS));
        let is_rounded = self.exact <= self.round / 3 && lost.sum::<usize>() >= ROUNDED_DIGITS_MIN;
        self.suspects.first().filter(|_| is_rounded)
    }
}

/// Reads a whole number in any format that has only one reading: `1 000`, `1,000,000` and `500.00`, but not `1.000`.
pub(super) fn amount(cell: &str) -> Result<Amount, String> {
    let text = spelling::fold(cell);
    let text = text.strip_prefix(['+', '\'']).unwrap_or(&text);
    // Either mark may be the decimal one.
    let mut readings = Vec::from_iter(
        [('.', ','), (',', '.')]
            .into_iter()
            .filter_map(|marks| reading(text, marks)),
    );
    readings.dedup();
    match readings.as_slice() {
        [(digits, true)] => {
            let number = digits
                .parse()
                .map_err(|_| "is above the limit of 2^63 - 1".to_owned())?;
            Amount::new(number).map_err(|_| "must be 1 or more; remove a row that pays nothing".to_owned())
        }
        [_, _] => {
            Err("is ambiguous: the mark may separate thousands or decimals; write only the digits".to_owned())
        }
        _ => Err("must be a positive whole number; write only its digits".to_owned()),
    }
}

/// The digits before the decimal mark, and whether the fraction is zero.
fn reading(text: &str, (decimal, group): (char, char)) -> Option<(String, bool)> {
    let (whole, fraction) = text.split_once(decimal).unwrap_or((text, "0"));
    let groups = Vec::from_iter(whole.split([group, ' ', '\'']));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_grouped = match groups.as_slice() {
        [first, rest @ ..] if !rest.is_empty() => {
            first.len() <= 3 && !first.starts_with('0') && rest.iter().all(|group| group.len() == 3)
        }
        _ => true,
    };
    (is_grouped && is_digits(fraction) && groups.iter().all(|group| is_digits(group)))
        .then(|| (groups.concat(), fraction.bytes().all(|b| b == b'0')))
}
