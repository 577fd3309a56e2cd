//! The files that `audit` compares the ledger with.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use lease_process::text::{Lines, TextError};
use serde_json::{Value, json};

use super::output::{printable, say_warning};
use super::{BadArguments, Failure, of_file};
use crate::json::{self, BookKind, Books, Fields};
use crate::payout::{InvalidPayout, Payout, PayoutOptions, PayoutRow};
use crate::table::is_workbook;

/// An input file, read line by line.
pub(super) struct Input<'a> {
    file: &'a Path,
    source: Source,
    /// The kind of line that its option is for, until one is read.
    awaited: Option<BookKind>,
}

enum Source {
    JsonLines(Lines<BufReader<File>>),
    Payout(std::vec::IntoIter<PayoutRow>),
}

impl<'a> Input<'a> {
    pub(super) fn open(file: &'a Path, kind: BookKind, options: &PayoutOptions) -> Result<Self, Failure> {
        let mut reader = BufReader::new(File::open(file).map_err(of_file(file))?);
        let start = reader.fill_buf().map_err(of_file(file))?;
        let source = if kind == BookKind::Expected && (is_workbook(start) || !is_json(start)) {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).map_err(of_file(file))?;
            read_payout(&bytes, options).map_err(|error| format!("{}: {error}", file.display()))?
        } else if kind == BookKind::Expected && (options.expect_rows.is_some() || options.has_totals()) {
            return Err(
                BadArguments("--expect-rows and --expect-total apply only to a payout's file").into(),
            );
        } else {
            Source::JsonLines(Lines::new(reader))
        };
        Ok(Self {
            file,
            source,
            awaited: Some(kind),
        })
    }

    /// Puts the next line into `books` and returns it, if there is one.
    pub(super) fn read(&mut self, books: &mut Books) -> Result<Option<(BookKind, Value)>, Failure> {
        let file = self.file.display();
        let next = match &mut self.source {
            Source::JsonLines(lines) => {
                let line = lines.next().transpose().map_err(unreadable(self.file))?;
                line.map(|(number, text)| (number, json::read_line(&text).map(Fields::into_value)))
            }
            Source::Payout(rows) => rows.next().map(|row| (row.number, Ok(expectation(&row)))),
        };
        let Some((number, line)) = next else {
            let (option, lines) = match self.awaited {
                None => return Ok(None),
                Some(BookKind::Expected) => ("--expected", "expected rewards"),
                Some(BookKind::Outside) => ("--outside", "effects or charges"),
                Some(BookKind::Receipt) => ("--receipts", "receipts"),
            };
            books.unusable(format!("{file} has no {lines}; check the file, or omit {option}"));
            return Ok(None);
        };
        let place = format!("{file} line {number}");
        let taken = line.and_then(|line| Ok((books.take(Fields::of(line.clone())?, &place)?, line)));
        let (kind, line) = taken.map_err(|bad| printable(&format!("{place}: {bad}")))?;
        self.awaited.take_if(|awaited| *awaited == kind);
        Ok(Some((kind, line)))
    }
}

/// Whether a file that starts like this is meant as JSON, even after a comment. A sheet's title may start with a bracket,
/// but a quote inside its cells is doubled.
fn is_json(start: &[u8]) -> bool {
    // Skips byte-order marks, whitespace and the zero bytes of UTF-16.
    let first = |bytes: &[u8]| Vec::from_iter(bytes.iter().copied().filter(u8::is_ascii_graphic).take(3));
    let is_object = |line| matches!(first(line).as_slice(), [b'{', b'"', key] if *key != b'"');
    matches!(
        first(start).as_slice(),
        [] | [b'{'] | [b'{', b'"' | b'\'', ..] | [b'[', b'{', ..]
    ) || start.split(|byte| *byte == b'\n').any(is_object)
}

fn read_payout(file: &[u8], options: &PayoutOptions) -> Result<Source, InvalidPayout> {
    let mut options = options.clone();
    // A CSV file may have been paid before the type was set. A workbook's numbers need the type itself.
    if !is_workbook(file) {
        options.player_id_type = options.player_id_type.widened();
    }
    let payout = Payout::read(file, &options)?;
    payout.warnings().iter().for_each(|warning| say_warning(warning));
    Ok(Source::Payout(payout.into_rows().into_iter()))
}

fn expectation(row: &PayoutRow) -> Value {
    let reward = match row.items() {
        [(item, amount @ 1..)] => json!({ "item": item.as_str(), "amount": amount.to_string() }),
        items => {
            let granted = items.iter().filter(|(_, amount)| *amount > 0);
            let granted = granted.map(|(item, amount)| (item.as_str(), amount.to_string()));
            json!({ "items": BTreeMap::from_iter(granted) })
        }
    };
    let ids = json!({ "player_id": row.player.to_string(), "reward_event_id": row.event.as_str() });
    json::merged(ids, reward)
}

fn unreadable(file: &Path) -> impl Fn(TextError) -> Failure {
    move |error| of_file(file)(error.into())
}
