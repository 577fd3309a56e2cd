//! Finds the table in a file as a spreadsheet saves it: its encoding, delimiter, header and rows.

use std::borrow::Cow;

use csv::{ReaderBuilder, StringRecord};
use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::types::spelling;

pub(super) const COLUMNS: [&str; 4] = ["player_id", "reward_event_id", "item", "amount"];
const DELIMITERS: [u8; 4] = *b",;\t|";
/// Rows that may precede the header.
const TITLE_ROWS_MAX: usize = 100;

/// Decodes a file, and ends its lines with LF. A byte-order mark overrides `label`.
pub(super) fn decode(bytes: &[u8], label: Option<&str>) -> Result<String, String> {
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err("the file is a workbook or an archive; save the sheet as CSV".to_owned());
    }
    let encoding = match (label, bytes) {
        (Some(label), _) => encoding(label).ok_or_else(|| {
            format!("unknown encoding {label:?}; use a name such as cp949, shift_jis or windows-1252")
        })?,
        (None, [0, 1..=0xff, ..]) => UTF_16BE,
        (None, [1..=0xff, 0, ..]) => UTF_16LE,
        (None, _) => UTF_8,
    };
    let mut decoder = encoding.new_decoder();
    let mut text = String::with_capacity(
        decoder
            .max_utf8_buffer_length_without_replacement(bytes.len())
            .unwrap_or_default(),
    );
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    let text = text
        .trim_end_matches('\x1a')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    match result {
        DecoderResult::InputEmpty => Ok(text),
        DecoderResult::OutputFull | DecoderResult::Malformed(..) => Err(format!(
            "line {} is not {}; save the file as CSV UTF-8, or name its encoding, as in --encoding cp949",
            text.split('\n').count(),
            decoder.encoding().name(),
        )),
    }
}

/// Accepts the labels of the WHATWG Encoding Standard, and Windows code pages.
fn encoding(label: &str) -> Option<&'static Encoding> {
    let label = label.to_ascii_lowercase();
    let label = match label.as_str() {
        "cp949" | "ms949" => "windows-949",
        "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp950" => "big5",
        "cp874" => "windows-874",
        "latin-1" => "latin1",
        "utf-8-sig" => "utf-8",
        other => other,
    };
    Encoding::for_label_no_replacement(label.as_bytes())
}

/// The header of a table.
pub(super) struct Header {
    pub(super) delimiter: u8,
    /// The header's row number.
    pub(super) number: u64,
    pub(super) names: StringRecord,
    /// The positions of [`COLUMNS`].
    pub(super) places: [usize; 4],
}

/// Finds the first row that names all [`COLUMNS`], under any delimiter.
pub(super) fn header(text: &str) -> Result<Header, String> {
    let mut missing = COLUMNS.to_vec();
    for delimiter in DELIMITERS {
        for (number, names) in records(text, delimiter).take(TITLE_ROWS_MAX + 1) {
            let found = COLUMNS.map(|column| {
                Vec::from_iter(
                    (0..)
                        .zip(&names)
                        .filter(|(_, name)| is_named(name, column))
                        .map(|(at, _)| at),
                )
            });
            if let [[a], [b], [c], [d]] = found.each_ref().map(Vec::as_slice) {
                return Ok(Header {
                    delimiter,
                    number,
                    places: [*a, *b, *c, *d],
                    names,
                });
            }
            let absent = COLUMNS
                .into_iter()
                .zip(&found)
                .filter(|(_, places)| places.is_empty());
            let absent = Vec::from_iter(absent.map(|(column, _)| column));
            if absent.is_empty() {
                return Err(format!(
                    "row {number}: the header names a column twice; keep one each of {}",
                    COLUMNS.join(", ")
                ));
            }
            if absent.len() < missing.len() {
                missing = absent;
            }
        }
    }
    Err(format!(
        "no header row has the column {}; the file needs {}",
        missing.join(" or "),
        COLUMNS.join(", ")
    ))
}

/// Ignores case, spaces and punctuation: `Player ID` and `playerId` name `player_id`.
pub(super) fn is_named(name: &str, column: &str) -> bool {
    let letters = |text: &str| {
        spelling::fold(text)
            .to_lowercase()
            .replace(|c: char| !c.is_alphanumeric(), "")
    };
    letters(name) == letters(column)
}

/// The records with their row numbers: an empty line is a row, and a line break inside quotes starts none.
pub(super) fn records(text: &str, delimiter: u8) -> impl Iterator<Item = (u64, StringRecord)> {
    let mut builder = ReaderBuilder::new();
    let reader = builder
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .from_reader(text.as_bytes());
    // Text in memory with an ASCII delimiter causes neither I/O nor UTF-8 errors.
    reader.into_records().flatten().scan(0, move |number, record| {
        let start = record.position().and_then(|at| usize::try_from(at.byte()).ok());
        let rest = start.and_then(|start| text.get(start..)).unwrap_or_default();
        *number += 1 + rest.bytes().take_while(|byte| *byte == b'\n').count() as u64;
        Some((*number, record))
    })
}

/// A cell without surrounding whitespace, or the quotes that follow a space after a delimiter.
pub(super) fn trimmed(cell: &str) -> Cow<'_, str> {
    let text = cell.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}'));
    match text.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
        Some(quoted) if cell.starts_with(' ') => quoted.replace("\"\"", "\"").into(),
        Some(_) | None => text.into(),
    }
}
