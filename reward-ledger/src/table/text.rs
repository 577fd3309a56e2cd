//! Reads the rows of a CSV file.

use csv::{ReaderBuilder, StringRecord};
use encoding_rs::{DecoderResult, Encoding, UTF_8};

use super::{COLUMNS_MAX, Cell, Row, too_wide, trimmed};

pub(super) const DELIMITERS: [u8; 4] = *b",;\t|";
const NUL: &str =
    "the file has NUL characters; save it as CSV UTF-8, or name its encoding, as in --encoding utf-16le";

/// Decodes a file, and ends its lines with LF. A byte-order mark overrides `label`.
pub(super) fn decode(bytes: &[u8], label: Option<&str>) -> Result<String, String> {
    let label = label.unwrap_or("utf-8");
    let encoding = encoding(label).ok_or_else(|| {
        format!("unknown encoding {label:?}; use a name such as cp949, shift_jis or windows-1252")
    })?;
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
    let used = decoder.encoding();
    let is_misread = used.output_encoding() != UTF_8 && !bytes.is_ascii() && str::from_utf8(bytes).is_ok();
    match result {
        _ if text.contains('\0') => Err(NUL.to_owned()),
        DecoderResult::InputEmpty => Ok(text),
        _ if is_misread => Err(format!("the file is UTF-8, not {}; omit --encoding", used.name())),
        DecoderResult::OutputFull | DecoderResult::Malformed(..) => Err(format!(
            "line {} is not {}; save the file as CSV UTF-8, or name its encoding, as in --encoding cp949",
            text.split('\n').count(),
            used.name(),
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

pub(super) fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Result<Row<'_>, String>> {
    let mut builder = ReaderBuilder::new();
    let mut reader = builder
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .from_reader(text.as_bytes());
    let (mut record, mut number, mut start) = (StringRecord::new(), 0, 0);
    std::iter::from_fn(move || {
        // Text in memory with an ASCII delimiter causes neither I/O nor UTF-8 errors.
        reader.read_record(&mut record).ok().filter(|is_read| *is_read)?;
        let end = usize::try_from(reader.position().byte()).unwrap_or(text.len());
        let written = text.get(std::mem::replace(&mut start, end)..end);
        let empty_lines = written
            .unwrap_or_default()
            .bytes()
            .take_while(|byte| *byte == b'\n');
        number += 1 + empty_lines.count() as u64;
        if record.len() > COLUMNS_MAX {
            return Some(Err(format!(
                "{}; check the file's line endings",
                too_wide(number)
            )));
        }
        let cells = record.iter().map(cell).collect();
        let is_open = end == text.len() && !text.ends_with('\n');
        let open_cell = record.len().checked_sub(1).filter(|_| is_open);
        Some(Ok(Row {
            number,
            cells,
            open_cell,
        }))
    })
}

/// The parser keeps the quotes that follow a space after a delimiter.
fn cell<'a>(field: &str) -> Cell<'a> {
    let text = trimmed(field);
    Cell::Text(
        match text.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
            Some(quoted) if field.starts_with(' ') => quoted.replace("\"\"", "\"").into(),
            Some(_) | None => text.to_owned().into(),
        },
    )
}
