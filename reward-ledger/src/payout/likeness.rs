//! Models how a spreadsheet or a wrong encoding changes an id. An id and its damaged form share a [`Reading`].

use encoding_rs::Encoding;

use crate::table::cells::{self, is_digits};

/// The significant digits that spreadsheets keep of a number.
pub(super) const EXACT_DIGITS: usize = 15;
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
/// The number by which spreadsheets store 1970-01-01.
const EPOCH_SERIAL: u64 = 25_569;
/// The encodings in which spreadsheets commonly save CSV.
const ENCODINGS: [&Encoding; 10] = [
    encoding_rs::UTF_8,
    encoding_rs::WINDOWS_1250,
    encoding_rs::WINDOWS_1251,
    encoding_rs::WINDOWS_1252,
    encoding_rs::WINDOWS_1254,
    encoding_rs::MACINTOSH,
    encoding_rs::EUC_KR,
    encoding_rs::SHIFT_JIS,
    encoding_rs::GBK,
    encoding_rs::BIG5,
];

/// One way to read a text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Reading {
    Text(String),
    /// To 15 digits.
    Number(String),
    /// The parts of a date or time, sorted, because locales order them differently.
    Date(Vec<u16>),
    /// In one of [`ENCODINGS`].
    Bytes(Vec<u8>),
}

/// Every reading of an id, starting with its text.
pub(super) fn readings(id: &str) -> Vec<Reading> {
    let text = cells::unmarked(id);
    let mut readings = vec![Reading::Text(text.to_string())];
    if ["true", "false"].iter().any(|it| text.eq_ignore_ascii_case(it)) {
        readings.push(Reading::Text(text.to_ascii_uppercase()));
    }
    readings.extend(numbers(&text));
    if let Some((parts, shape)) = date(&text) {
        // A spreadsheet adds the current year to `1/2`.
        let without_year = parts
            .get(..2)
            .filter(|_| shape.starts_with("9/9/") && parts.len() == 3);
        // Where dates are written with periods, `1.10` becomes `1-Oct`.
        if let ([day, month], "9-M" | "9.M") = (parts.as_slice(), shape.as_str()) {
            readings.extend(numbers(&format!("{day}.{month}")));
            readings.extend(numbers(&format!("{day}.{month:02}")));
        }
        for mut parts in without_year.map(<[u16]>::to_vec).into_iter().chain([parts]) {
            parts.sort_unstable();
            readings.push(Reading::Date(parts));
        }
        readings.extend(serial(&text).iter().flat_map(|serial| numbers(serial)));
    }
    let encoded = ENCODINGS.iter().filter(|_| !text.is_ascii());
    let encoded = encoded.map(|encoding| encoding.encode(&text));
    readings
        .extend(encoded.filter_map(|(bytes, _, is_lossy)| (!is_lossy).then(|| Reading::Bytes(bytes.into()))));
    readings
}

/// The texts that an id becomes when it is saved in an encoding that lacks some of its characters.
pub(super) fn with_question_marks(id: &str) -> impl Iterator<Item = Reading> {
    ENCODINGS.iter().filter(|_| !id.is_ascii()).map(|encoding| {
        let is_lost = |c: char| !c.is_ascii() && encoding.encode(c.encode_utf8(&mut [0; 4])).2;
        Reading::Text(id.replace(is_lost, "?"))
    })
}

/// The values of a number. Excel cuts off the digits after the 15th, and LibreOffice rounds them.
pub(super) fn numbers(text: &str) -> Vec<Reading> {
    let in_brackets = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let unsigned = in_brackets.unwrap_or(text.trim_start_matches(['+', '-']));
    let bare = unsigned.trim_matches(['$', '%']);
    if !bare.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return Vec::new();
    }
    let mut forms = vec![bare.to_owned()];
    forms.extend(cells::readings(bare, None).map(|(whole, fraction)| format!("{whole}.{fraction}")));
    if is_long(bare) {
        let digits = bare.trim_start_matches('0');
        forms.push(format!("{digits:0<width$.EXACT_DIGITS$}", width = digits.len()));
    }
    let is_negative = text.starts_with(['-', '(']) && bare.contains(|c| matches!(c, '1'..='9'));
    let sign = if is_negative { "-" } else { "" };
    let unit = String::from_iter(unsigned.matches(['$', '%']));
    let values = forms.iter().filter_map(|form| form.parse::<f64>().ok());
    let values = values.filter(|value| value.is_finite());
    values
        .map(|value| Reading::Number(format!("{sign}{value:.14e}{unit}")))
        .collect()
}

/// The numbers of a date or time with years as two digits, and its shape, such as `Y-9-9` or `9-M`.
fn date(text: &str) -> Option<(Vec<u16>, String)> {
    if text.parse::<f64>().is_ok() {
        return None;
    }
    let text = text
        .strip_suffix(":00")
        .filter(|time| time.contains(':'))
        .unwrap_or(text);
    let (mut parts, mut shape) = (Vec::new(), String::new());
    let kind = |byte: &u8| (byte.is_ascii_digit(), byte.is_ascii_alphabetic());
    for run in text.as_bytes().chunk_by(|one, next| kind(one) == kind(next)) {
        let run = str::from_utf8(run).ok()?.to_ascii_lowercase();
        let german = [(3, "mrz"), (5, "mai"), (10, "okt"), (12, "dez")];
        let month = || {
            (1..)
                .zip(MONTHS)
                .chain(german)
                .find(|(_, name)| name.starts_with(&run))
        };
        let (part, symbol) = match run.len() {
            1 if "-/.:t".contains(&run) => (None, run.as_str()),
            1 | 2 => (Some(run.parse().ok().filter(|_| is_digits(&run))?), "9"),
            4 if is_digits(&run) => (Some(run.parse::<u16>().ok()? % 100), "Y"),
            _ => (Some(month()?.0), "M"),
        };
        parts.extend(part);
        shape.push_str(symbol);
    }
    matches!((parts.len(), shape.contains('t')), (2 | 3, false) | (5 | 6, true)).then_some((parts, shape))
}

/// The number that an ISO date becomes in a cell without a date format.
fn serial(text: &str) -> Option<String> {
    let time = humantime::parse_rfc3339(&format!("{text}T00:00:00Z")).ok()?;
    let days = time.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs() / 86_400;
    Some((days + EPOCH_SERIAL).to_string())
}

/// Whether two ids that share a reading are nevertheless different, as `2026-01-02` and `2026-02-01` are.
pub(super) fn are_distinct(one: &str, other: &str) -> bool {
    match date(one).zip(date(other)) {
        Some(((parts, shape), (other_parts, other_shape))) => shape == other_shape && parts != other_parts,
        None => is_intact(one) && is_intact(other),
    }
}

/// Whether an id is a number with digits that a spreadsheet would have dropped, as in `2026.10`.
pub(super) fn is_intact(text: &str) -> bool {
    match text.split_once('.') {
        Some((whole, fraction)) => {
            is_digits(whole) && is_digits(fraction) && fraction.ends_with('0') && significant(fraction) > 0
        }
        None => is_long(text) && !is_round(text),
    }
}

/// Whether the text is a whole number that is too long for a spreadsheet.
pub(super) fn is_long(text: &str) -> bool {
    text.len() > EXACT_DIGITS && is_digits(text)
}

/// Whether the text is a long number with only zeros after its 15th digit.
pub(super) fn is_round(text: &str) -> bool {
    is_long(text) && significant(text) <= EXACT_DIGITS
}

pub(super) fn significant(digits: &str) -> usize {
    digits.trim_matches('0').len()
}

/// Whether a spreadsheet reads the text as a number, a date or a truth value.
pub(super) fn is_converted(text: &str) -> bool {
    let is_truth = ["true", "false"].iter().any(|it| text.eq_ignore_ascii_case(it));
    is_truth || !numbers(text).is_empty() || date(text).is_some()
}

/// Whether a spreadsheet would convert the text, and save something else: `007`, `dec-25` or 16 digits, but not `42`.
pub(crate) fn is_changed(text: &str) -> bool {
    let is_plain = text.parse::<u64>().is_ok_and(|number| number.to_string() == text);
    is_converted(text) && (!is_plain || is_long(text))
}
