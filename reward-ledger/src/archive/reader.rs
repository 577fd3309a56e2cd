//! Reads the lines of an export and verifies them.

use std::io::BufRead;

use lease_process::text::{LINE_BYTES_MAX, Lines, TextError};
use serde_json::Value;

use super::checksum::Sums;
use super::order::{AttemptOrder, Order};
use super::{FORMAT, FORMAT_WITH_OUTBOX, FORMAT_WITHOUT_CHECKSUMS, ImportError};
use crate::json::{BadField, Count, Fields, Millis, read_archived, read_line};
use crate::store::{Archived, ArchivedClaim};
use crate::types::{Settings, UnixMillis};

/// Rows that one transaction of an import puts in.
const ROWS: usize = 256;
/// The size of the settings as JSON. An embedded store keeps them in one row.
const SETTINGS_BYTES_MAX: usize = 1_024;

pub(crate) struct Reader<R> {
    pub(super) exported_at: UnixMillis,
    pub(super) settings: Settings,
    lines: Lines<R>,
    /// The number of the last line read, as an editor counts.
    pub(super) line: u64,
    /// Rows read.
    rows: u64,
    /// `None` in a format without checksums.
    pub(super) sums: Option<Sums>,
    order: Order,
    has_ended: bool,
}

/// Some rows, and the line number of each.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) lines: Vec<u64>,
    pub(super) rows: Vec<Archived>,
}

impl<R: BufRead> Reader<R> {
    /// Reads the first line, which has the time of the export.
    pub(crate) fn begin(input: R) -> Result<Self, ImportError> {
        let mut reader = Self {
            lines: Lines::new(input),
            exported_at: UnixMillis::new(0),
            settings: Settings::default(),
            line: 0,
            rows: 0,
            sums: None,
            order: Order::default(),
            has_ended: false,
        };
        let line = reader.object()?;
        reader.exported_at = reader.header(line).map_err(|bad| reader.bad(bad))?;
        Ok(reader)
    }

    fn header(&mut self, line: Value) -> Result<UnixMillis, BadField> {
        let mut fields = Fields::of(line.clone())?;
        if fields.get::<Option<String>>("row")?.as_deref() != Some("begin") {
            let problem = "expected \"begin\"; this is not the first line of an export";
            return Err(BadField::new("row", problem));
        }
        let Count(format) = fields.get("format")?;
        match format {
            FORMAT_WITHOUT_CHECKSUMS => self.order = Order::any_of(AttemptOrder::ALL),
            3..=FORMAT => {
                Sums::default().unseal(&line)?;
                fields.take("checksum");
                let name: String = fields.get("attempt_order")?;
                let order = AttemptOrder::ALL.into_iter().find(|it| it.to_string() == name);
                self.order = Order::any_of(order);
                self.sums = Some(Sums::default());
            }
            other => {
                let problem = format!(
                    "{other} is not supported; this version reads formats {FORMAT_WITHOUT_CHECKSUMS} to {FORMAT}, so \
                     use the release that wrote the export"
                );
                return Err(BadField::new("format", problem));
            }
        }
        self.settings = fields.get::<Option<_>>("settings")?.unwrap_or_default();
        if serde_json::json!(self.settings).to_string().len() > SETTINGS_BYTES_MAX {
            return Err(BadField::new(
                "settings",
                format!("exceed the limit of {SETTINGS_BYTES_MAX} bytes"),
            ));
        }
        if format < FORMAT_WITH_OUTBOX {
            self.settings.default_to_outbox();
        }
        let Millis(at) = fields.get("at_ms")?;
        fields.end()?;
        Ok(at)
    }

    /// The next rows; `None` after the last.
    pub(super) fn batch(&mut self) -> Result<Option<Batch>, ImportError> {
        if self.has_ended {
            return Ok(None);
        }
        let mut batch = Batch::default();
        while batch.rows.len() < ROWS {
            let line = self.object()?;
            if line.get("row").is_some_and(|row| row == "end") {
                self.end(line)?;
                break;
            }
            batch.rows.push(self.row(line).map_err(|bad| self.bad(bad))?);
            batch.lines.push(self.line);
        }
        Ok(Some(batch))
    }

    fn row(&mut self, line: Value) -> Result<Archived, BadField> {
        let line = match &mut self.sums {
            Some(sums) => sums.unseal(&line)?,
            None => line,
        };
        let mut row = read_archived(line)?;
        // Other rows contain their player's key.
        if let Archived::Claim(ArchivedClaim::Voided(void)) = &mut row {
            void.player = self.settings.player_id_type().rekey(void.player);
            void.event = void.event.of(void.player);
        }
        self.order.admit(&row)?;
        self.rows += 1;
        Ok(row)
    }

    fn end(&mut self, line: Value) -> Result<(), ImportError> {
        let counted = Fields::of(line.clone()).and_then(|mut fields| fields.get("lines"));
        let Count(counted) = counted.map_err(|bad| self.bad(bad))?;
        if counted != self.rows + 1 || self.text()?.is_some() {
            return Err(ImportError::CutOff { lines: self.line });
        }
        if let Some(mut sums) = self.sums
            && sums.seal(sums.end(counted)) != line
        {
            let problem = "mismatch: this line or an earlier one was replaced; import an unmodified copy";
            return Err(self.bad(BadField::new("sum", problem)));
        }
        self.has_ended = true;
        Ok(())
    }

    /// The next line, which must exist.
    fn object(&mut self) -> Result<Value, ImportError> {
        let Some(text) = self.text()? else {
            return Err(ImportError::CutOff { lines: self.line });
        };
        read_line(&text).map(Fields::into_value).map_err(|bad| {
            let (lines, error) = (self.line, self.bad(bad));
            let is_partial = serde_json::from_str::<Value>(&text).is_err_and(|error| error.is_eof());
            match is_partial && self.lines.next().is_none() {
                true => ImportError::CutOff { lines },
                false => error,
            }
        })
    }

    fn text(&mut self) -> Result<Option<String>, ImportError> {
        let Some(next) = self.lines.next() else {
            return Ok(None);
        };
        let (line, text) = next.map_err(|error| unreadable(error, self.line + 1))?;
        self.line = line;
        Ok(Some(text))
    }

    fn bad(&self, bad: BadField) -> ImportError {
        ImportError::Line {
            line: self.line,
            field: bad.field,
            problem: bad.problem,
        }
    }
}

fn unreadable(error: TextError, next_line: u64) -> ImportError {
    let (line, problem) = if let TextError::Encoding(line) = error {
        (
            line,
            "not UTF-8; decompress the file or save it as UTF-8".to_owned(),
        )
    } else if let TextError::LineTooLong(line) = error {
        (line, format!("longer than the limit of {LINE_BYTES_MAX} bytes"))
    } else {
        return ImportError::Read {
            line: next_line,
            source: error.into(),
        };
    };
    ImportError::Line {
        line,
        field: "text".to_owned(),
        problem,
    }
}
