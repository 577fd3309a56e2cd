//! Prints rows as a table, as CSV or as JSON lines.

use std::io::{self, Write as _};

use clap::Args;
use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

use super::Common;
use super::output::printable;
use crate::table::cells::{inert, needs_mark};

/// Rows that are held back to find the widths of a table's columns.
const ROWS_HELD_MAX: usize = 1_000;

#[derive(Args)]
pub(super) struct GridArgs {
    /// Print CSV instead of text or JSON. Text that a spreadsheet would evaluate or convert gets a leading apostrophe
    #[arg(long)]
    csv: bool,
}

/// The name of a column.
#[derive(Clone, Copy)]
pub(super) enum Heading {
    Text(&'static str),
    /// A number or a date. A table aligns it to the right, and a spreadsheet may convert it.
    Number(&'static str),
}

/// Output that has begun. Call [`Grid::finish`] to print the last rows.
pub(super) struct Grid<'a> {
    common: &'a Common,
    is_csv: bool,
    /// Each with the width that it has needed so far.
    columns: Vec<(Heading, usize)>,
    held: Vec<Vec<String>>,
    /// What precedes the first row of CSV, until it is printed.
    preamble: &'static str,
}

impl GridArgs {
    pub(super) fn start<'a>(&self, common: &'a Common, headings: &[Heading]) -> Grid<'a> {
        let names = headings.iter().map(|heading| match *heading {
            Heading::Text(name) | Heading::Number(name) => name.to_owned(),
        });
        Grid {
            common,
            is_csv: self.csv,
            columns: headings.iter().map(|heading| (*heading, 0)).collect(),
            held: Vec::from_iter((self.csv || !common.json).then(|| names.collect())),
            preamble: "\u{feff}",
        }
    }
}

impl Grid<'_> {
    /// Adds one result: a line of JSON, or some rows.
    pub(super) fn add(
        &mut self,
        json: impl Serialize,
        rows: impl IntoIterator<Item = Vec<String>>,
    ) -> io::Result<()> {
        if self.common.json && !self.is_csv {
            return self.common.say("", json);
        }
        let shown = |row: Vec<String>| Vec::from_iter(row.iter().map(|cell| printable(cell)));
        self.held.extend(rows.into_iter().map(shown));
        match self.held.len() < ROWS_HELD_MAX {
            true => Ok(()),
            false => self.print(),
        }
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.print()
    }

    fn print(&mut self) -> io::Result<()> {
        let (rows, mut out) = (std::mem::take(&mut self.held), io::stdout().lock());
        if !self.is_csv {
            return out.write_all(self.aligned(&rows).as_bytes());
        }
        out.write_all(std::mem::take(&mut self.preamble).as_bytes())?;
        let mut writer = csv::Writer::from_writer(out);
        for row in rows {
            let cells = self
                .columns
                .iter()
                .zip(row)
                .map(|((heading, _), cell)| match heading {
                    Heading::Text(_) if needs_mark(&cell) => inert(format!("'{cell}")),
                    Heading::Text(_) | Heading::Number(_) => inert(cell),
                });
            writer.write_record(cells)?;
        }
        writer.flush()
    }

    fn aligned(&mut self, rows: &[Vec<String>]) -> String {
        for row in rows {
            for ((_, width), cell) in self.columns.iter_mut().zip(row) {
                *width = cell.width().max(*width);
            }
        }
        let mut text = String::new();
        for row in rows {
            let cells = self.columns.iter().zip(row).map(|((heading, width), cell)| {
                let padding = " ".repeat(width - cell.width());
                match heading {
                    Heading::Text(_) => format!("{cell}{padding}"),
                    Heading::Number(_) => format!("{padding}{cell}"),
                }
            });
            text.push_str(Vec::from_iter(cells).join("  ").trim_end());
            text.push('\n');
        }
        text
    }
}
