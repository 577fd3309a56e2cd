//! Reads text as editors and shells save it: settings, secrets, certificates and JSON lines.
//!
//! The input is UTF-8, or UTF-16 with a byte-order mark. Lines end with LF, CRLF or CR, and the last line needs no
//! terminator. Errors carry the line number and never the content; the caller adds the file name.

use std::io::{self, BufRead, Chain, Cursor, Read};

use thiserror::Error;

/// Maximum size of one line, in bytes.
pub const LINE_BYTES_MAX: usize = 16 << 20;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Why input cannot be read as text. Line numbers start at 1.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TextError {
    /// The reader failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// This line has invalid bytes or a NUL character.
    #[error("line {0}: not UTF-8 text; save the file as UTF-8")]
    Encoding(u64),
    /// This line exceeds [`LINE_BYTES_MAX`].
    #[error("line {0}: longer than the limit of {LINE_BYTES_MAX} bytes")]
    LineTooLong(u64),
    /// A secret file has only blank lines.
    #[error("the file is empty; put the secret on its first line")]
    NoSecret,
    /// A secret file has more text, on this line.
    #[error("line {0}: a secret file must contain only one line of text")]
    ExtraLine(u64),
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        if let TextError::Io(source) = error {
            return source;
        }
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the whole text, without byte-order marks and with LF after each line. Line numbers are preserved.
///
/// # Errors
/// A line is not text or is too long.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    let mut lines = Lines::new(bytes)?;
    let mut text = String::with_capacity(bytes.len());
    while let Some(line) = lines.read_line()? {
        text.push_str(&line);
        text.push('\n');
    }
    Ok(text)
}

/// Returns the only non-blank line of a password or token file, trimmed.
///
/// # Errors
/// The input is not text, or does not have exactly one non-blank line.
pub fn secret(bytes: &[u8]) -> Result<String, TextError> {
    let mut lines = Lines::new(bytes)?;
    let (_, secret) = lines.next().ok_or(TextError::NoSecret)??;
    match lines.next().transpose()? {
        Some((number, _)) => Err(TextError::ExtraLine(number)),
        None => Ok(secret),
    }
}

/// Streams the non-blank lines of a reader, trimmed, each with its line number. Stop at the first error.
#[derive(Debug)]
pub struct Lines<R> {
    reader: Chain<Cursor<Vec<u8>>, R>,
    /// Decodes a UTF-16 code unit; `None` for UTF-8.
    utf16: Option<fn([u8; 2]) -> u16>,
    number: u64,
    after_carriage_return: bool,
}

/// The content of a line, and its terminator unless the input ended.
type RawLine = (String, Option<u8>);

impl<R: BufRead> Lines<R> {
    /// Detects the encoding from the first two bytes.
    ///
    /// # Errors
    /// The reader failed.
    pub fn new(mut reader: R) -> Result<Self, TextError> {
        let mut start = Vec::new();
        reader.by_ref().take(2).read_to_end(&mut start)?;
        Ok(Self {
            utf16: match start.as_slice() {
                [0xff, 0xfe] => Some(u16::from_le_bytes),
                [0xfe, 0xff] => Some(u16::from_be_bytes),
                _ => None,
            },
            reader: Cursor::new(start).chain(reader),
            number: 0,
            after_carriage_return: false,
        })
    }

    fn read_line(&mut self) -> Result<Option<String>, TextError> {
        self.number = self.number.saturating_add(1);
        loop {
            let (mut line, end) = match self.utf16 {
                Some(unit) => self.read_utf16(unit)?,
                None => self.read_utf8()?,
            };
            let after_return = std::mem::replace(&mut self.after_carriage_return, end == Some(b'\r'));
            if after_return && line.is_empty() && end == Some(b'\n') {
                continue;
            }
            // UTF-16 without a byte-order mark is valid UTF-8 full of NULs.
            if line.contains('\0') {
                return Err(TextError::Encoding(self.number));
            }
            // On any line, because concatenated files keep their marks.
            if line.starts_with(BYTE_ORDER_MARK) {
                line = line.trim_start_matches(BYTE_ORDER_MARK).to_owned();
            }
            return Ok((end.is_some() || !line.is_empty()).then_some(line));
        }
    }

    fn read_utf8(&mut self) -> Result<RawLine, TextError> {
        let mut line = Vec::new();
        let mut end = None;
        while end.is_none() {
            let buffer = self.reader.fill_buf()?;
            let Some(part) = buffer.split_inclusive(|byte| is_terminator(*byte)).next() else {
                break;
            };
            let length = part.len();
            line.extend_from_slice(part);
            self.reader.consume(length);
            end = line.pop_if(|byte| is_terminator(*byte));
            if line.len() > LINE_BYTES_MAX {
                return Err(TextError::LineTooLong(self.number));
            }
        }
        let line = String::from_utf8(line).map_err(|_| TextError::Encoding(self.number))?;
        Ok((line, end))
    }

    fn read_utf16(&mut self, decode_unit: fn([u8; 2]) -> u16) -> Result<RawLine, TextError> {
        let mut line = Vec::new();
        let mut end = None;
        let mut bytes = self.reader.by_ref().bytes();
        while let Some(first) = bytes.next() {
            let unit = decode_unit([first?, bytes.next().ok_or(TextError::Encoding(self.number))??]);
            end = u8::try_from(unit).ok().filter(|byte| is_terminator(*byte));
            if end.is_some() {
                break;
            }
            line.push(unit);
            if line.len() > LINE_BYTES_MAX / 2 {
                return Err(TextError::LineTooLong(self.number));
            }
        }
        let line = String::from_utf16(&line).map_err(|_| TextError::Encoding(self.number))?;
        Ok((line, end))
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = Result<(u64, String), TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let line = match self.read_line() {
                Ok(line) => line?,
                Err(error) => return Some(Err(error)),
            };
            let text = line.trim_matches(is_padding);
            if !text.is_empty() {
                return Some(Ok((self.number, text.to_owned())));
            }
        }
    }
}

fn is_terminator(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// Whitespace, the zero-width characters that come with pasted text, and the DOS end-of-file mark.
fn is_padding(character: char) -> bool {
    character.is_whitespace() || matches!(character, '\u{200b}' | BYTE_ORDER_MARK | '\u{1a}')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encodings(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        [
            text.into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
        ]
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_same_lines() {
        for end in ["\n", "\r\n", "\r"] {
            for last in ["", end] {
                for bytes in encodings(&format!("추석 {end}{end}\u{10a}🎁{last}")) {
                    assert_eq!(decode(&bytes).unwrap(), "추석 \n\n\u{10a}🎁\n");
                    let lines = Lines::new(io::BufReader::with_capacity(1, &bytes[..])).unwrap();
                    let lines: Vec<_> = lines.map(Result::unwrap).collect();
                    assert_eq!(lines, [(1, "추석".into()), (3, "\u{10a}🎁".into())]);
                }
            }
        }
    }

    #[test]
    fn a_secret_is_the_only_line_without_its_padding() {
        for text in ["a b", "a b \r\n\r\n", "\n\ta b\u{a0}\u{200b}\n"] {
            for bytes in encodings(text) {
                assert_eq!(secret(&bytes).unwrap(), "a b");
            }
        }
        assert!(matches!(secret(b" \n"), Err(TextError::NoSecret)));
        assert!(matches!(secret(b"a\n\nb"), Err(TextError::ExtraLine(3))));
    }

    #[test]
    fn input_that_is_not_text_is_refused_with_its_line() {
        for bytes in [
            &b"a\r\ncaf\xe9"[..],
            b"a\nb\0",
            b"\xff\xfea\0\n\0b",
            b"\xff\xfe\n\0\0\xd8",
        ] {
            assert!(matches!(decode(bytes), Err(TextError::Encoding(2))), "{bytes:?}");
        }
        let mut endless = Lines::new(io::BufReader::new(io::repeat(b'a'))).unwrap();
        assert!(matches!(endless.next(), Some(Err(TextError::LineTooLong(1)))));
    }
}
