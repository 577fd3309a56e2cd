//! Reads and writes single cells: marked text, error values and the numbers that spreadsheets reformat.

use std::borrow::Cow;

use crate::types::spelling;

/// Characters of a cell that a problem quotes.
const VALUE_SHOWN_MAX: usize = 100;
/// Error values of Excel and LibreOffice, in several languages, that have no `/`, `!` or `?`.
const ERRORS: [&str; 6] = ["NV", "YOK", "HIÁNYZIK", "NENÍ_K_DISPOZICI", "GETTING_DATA", "FMT"];
/// In English, and the German abbreviations that differ.
const MONTHS: &str =
    "january february march april may june july august september october november december mrz mai okt dez";

/// The significant digits that spreadsheets keep of a number.
pub(crate) const EXACT_DIGITS: usize = 15;
pub(crate) const AS_TEXT: &str = "format the column as text and copy the values again from their source";

pub(crate) fn problem(column: &str, cell: &str, problem: impl std::fmt::Display) -> String {
    let shown = String::from_iter(cell.chars().take(VALUE_SHOWN_MAX));
    format!("{column} {shown:?}: {problem}")
}

/// The text of a cell that is marked as text in a spreadsheet's way: `'123` or `="123"`.
pub(crate) fn unmarked(cell: &str) -> Cow<'_, str> {
    let formula = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    match formula.filter(|text| !text.replace("\"\"", "").contains('"')) {
        Some(text) => text.replace("\"\"", "\"").into(),
        None => cell.strip_prefix('\'').unwrap_or(cell).into(),
    }
}

/// Whether a spreadsheet may take the text for a value, as it does `42`, `dec-25` and `true`. An apostrophe before such text
/// is a mark.
pub(crate) fn looks_like_value(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let is_month = |word: &str| word.len() >= 3 && MONTHS.split(' ').any(|month| month.starts_with(word));
    let is_digit = |c: char| c.is_ascii_digit();
    // As in `5e3` and `2026-12-25t10:00`.
    let is_infix = |word: &str| matches!(word, "e" | "t") && text.starts_with(is_digit);
    let mut words = text.split(|c: char| is_digit(c) || "+-/.,:$%() ".contains(c));
    let has_no_other_word = words.all(|word| word.is_empty() || is_month(word) || is_infix(word));
    matches!(text.as_str(), "true" | "false") || (text.contains(is_digit) && has_no_other_word)
}

/// Whether a spreadsheet may save the text as something else: `007`, `dec-25` or 16 digits, but not `42`.
pub(crate) fn needs_mark(text: &str) -> bool {
    let is_plain = text.parse::<u64>().is_ok_and(|number| number.to_string() == text);
    looks_like_value(text) && (!is_plain || text.len() > EXACT_DIGITS)
}

/// Whether the text is a number with an exponent.
pub(crate) fn is_scientific(text: &str) -> bool {
    text.contains(['e', 'E']) && text.replace(',', ".").parse::<f64>().is_ok()
}

/// A workbook's number, if it is whole to the 15 digits that a spreadsheet shows, and has no more than those. A formula
/// such as `=100*1.1` stores `110.00000000000001`.
pub(crate) fn whole(number: f64) -> Option<i64> {
    let shown: f64 = format!("{number:.14e}").parse().ok()?;
    shown.to_string().parse().ok().filter(|_| shown.abs() < 1e15)
}

/// Whether a cell has an apostrophe that a results file puts before text that looks like a formula.
pub(crate) fn is_guarded(cell: &str) -> bool {
    let mut parts = cell.split([',', ';', '\t']);
    parts.any(|part| part.strip_prefix('\'').is_some_and(is_formula))
}

/// `#N/A`, `#REF!`, `#NAME?`, `Err:502`, the `###` of a narrow column, and their translations.
pub(crate) fn is_error(text: &str) -> bool {
    if let Some(name) = text.strip_prefix('#') {
        let is_not_available = name.contains('/') && name.chars().all(|c| c == '/' || c.is_uppercase());
        let is_overflow = !name.is_empty() && name.chars().all(|c| c == '#');
        return name.ends_with(['!', '?']) || is_not_available || is_overflow || ERRORS.contains(&name);
    }
    text.split_once(':').is_some_and(|(word, code)| {
        ["Err", "Error", "Errore", "Erro", "Fehler", "Fout"].contains(&word)
            && matches!(code.parse(), Ok(501..=540_u16))
    })
}

/// Reads a whole number in any format that has only one reading: `1 000`, `1,000,000` and `500.00`. `1,000` needs the
/// thousands separator.
pub(crate) fn amount(cell: &str, separator: Option<char>) -> Result<u64, String> {
    let text = spelling::fold(cell);
    let text = text.strip_prefix('+').unwrap_or(&text);
    let digits = without_exponent(text);
    let text = digits.as_deref().unwrap_or(text);
    // Folding turns an exponent or a footnote, as in `500¹`, into one more digit.
    let is_plain = !cell.contains(|c: char| c.is_numeric() && !matches!(c, '0'..='9' | '０'..='９'));
    let used = separator.filter(|mark| text.contains(*mark));
    let mut readings = Vec::from_iter(readings(text, used).filter(|_| is_plain));
    readings.dedup();
    match readings.as_slice() {
        [(digits, "")] => match digits.parse::<i64>() {
            Ok(number) => Ok(number.unsigned_abs()),
            Err(_) => Err("is above the limit of 2^63 - 1".to_owned()),
        },
        [_, _] => Err(match separator {
            Some(mark) => format!(
                "seems to separate thousands with another mark, but --thousands-separator is {mark:?}; use one mark, or \
                 write only the digits"
            ),
            None => "is ambiguous: the mark may separate thousands or decimals; write only the digits, or name the mark \
                     with --thousands-separator"
                .to_owned(),
        }),
        _ => Err("must be 0 or a positive whole number; write only its digits".to_owned()),
    }
}

/// The digits of a number such as `1.234567E+06`, if it shows all of them. `1.23E+06` may be rounded.
fn without_exponent(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E'])?;
    let (first, rest) = mantissa.split_once(['.', ','])?;
    (first.len() == 1 && is_digits(rest) && exponent.parse() == Ok(rest.len()))
        .then(|| format!("{first}{rest}"))
}

/// The digits before the decimal mark and the fraction without trailing zeros, for each mark that may be the decimal one.
fn readings(text: &str, separator: Option<char>) -> impl Iterator<Item = (String, &str)> {
    let decimals = ['.', ',']
        .into_iter()
        .filter(move |mark| Some(*mark) != separator);
    decimals.filter_map(move |decimal| {
        let (whole, fraction) = text.split_once(decimal).unwrap_or((text, "0"));
        let mark = whole.chars().find(|c| ".,' ".contains(*c));
        let groups = Vec::from_iter(whole.split(|c| Some(c) == mark));
        let is_grouped = match groups.as_slice() {
            [first, rest @ ..] if !rest.is_empty() => {
                first.len() <= 3 && !first.starts_with('0') && rest.iter().all(|group| group.len() == 3)
            }
            _ => true,
        };
        (is_grouped && is_digits(fraction) && groups.iter().all(|group| is_digits(group)))
            .then(|| (groups.concat(), fraction.trim_end_matches('0')))
    })
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// Puts an apostrophe before text that a spreadsheet would evaluate. One in another locale splits at another delimiter, so
/// the text after each of them is guarded too.
pub(crate) fn inert(cell: String) -> String {
    if cell.parse::<i128>().is_ok() {
        return cell;
    }
    let parts = cell.split_inclusive([',', ';', '\t']);
    let guarded = parts.map(|part| format!("{}{part}", if is_formula(part) { "'" } else { "" }));
    guarded.collect()
}

fn is_formula(text: &str) -> bool {
    let text = spelling::fold(text);
    text.trim_start_matches([' ', '"'])
        .starts_with(['=', '+', '-', '@'])
}
