//! Reads a table from a CSV file or an `.xlsx` workbook: its header, and the cells of its rows.
//!
//! What the cells mean is left to the caller.

pub(crate) mod cells;
mod header;
mod hidden_rows;
mod text;
mod workbook;

use std::borrow::Cow;

pub(crate) use self::header::{Column, Header, NoHeader, is_named};
use self::workbook::Workbook;
pub(crate) use self::workbook::is_workbook;

/// As in Excel and LibreOffice.
const COLUMNS_MAX: usize = 16_384;

/// An open file. Its rows are parsed each time that they are read, so they take no memory.
pub(crate) struct Table<'a>(Source<'a>);

enum Source<'a> {
    Text { text: String, delimiter: u8 },
    Workbook(Box<Workbook<'a>>),
}

/// A row of a table.
pub(crate) struct Row<'a> {
    /// As a spreadsheet counts: an empty line is a row, and a line break inside quotes starts none.
    pub(crate) number: u64,
    cells: Vec<Cell<'a>>,
    /// The position of the cell in which a CSV file ends, if no line break follows it. It may have been cut off.
    pub(crate) open_cell: Option<usize>,
}

/// The value of a cell. A CSV file has only text.
pub(crate) enum Cell<'a> {
    /// Without surrounding whitespace. An empty cell has empty text.
    Text(Cow<'a, str>),
    Number(f64),
    /// What the cell is instead, such as `a date`.
    Other(&'static str),
}

const EMPTY: &Cell<'_> = &Cell::Text(Cow::Borrowed(""));

type Rows<'a> = Box<dyn Iterator<Item = Result<Row<'a>, String>> + 'a>;

impl<'a> Table<'a> {
    /// `encoding` is that of a CSV file without a byte-order mark, and `sheet` selects one of a workbook.
    pub(crate) fn open(file: &'a [u8], encoding: Option<&str>, sheet: Option<&str>) -> Result<Self, String> {
        if is_workbook(file) {
            return Ok(Self(Source::Workbook(Box::new(Workbook::open(file, sheet)?))));
        }
        if sheet.is_some() {
            return Err("the file is not a workbook; omit --sheet".to_owned());
        }
        Ok(Self(Source::Text {
            text: text::decode(file, encoding)?,
            delimiter: b',',
        }))
    }

    /// Finds the first row that names all needed columns. In a CSV file, that also decides the delimiter.
    pub(crate) fn header(&mut self, columns: &[Column<'_>]) -> Result<Header, NoHeader> {
        let mut search = header::Search::new(columns);
        match &mut self.0 {
            Source::Text { text, delimiter } => {
                for tried in text::DELIMITERS {
                    if let Some(header) = search.among(text::rows(text, tried))? {
                        *delimiter = tried;
                        return Ok(header);
                    }
                }
            }
            Source::Workbook(workbook) => {
                if let Some(header) = search.among(workbook.rows()?)? {
                    return Ok(header);
                }
            }
        }
        Err(search.missing())
    }

    /// The rows below the header, without those that are empty or repeat it.
    pub(crate) fn rows<'b>(
        &'b mut self,
        header: &'b Header,
    ) -> Result<impl Iterator<Item = Result<Row<'b>, String>>, String> {
        let rows: Rows<'b> = match &mut self.0 {
            Source::Text { text, delimiter } => Box::new(text::rows(text, *delimiter)),
            Source::Workbook(workbook) => workbook.rows()?,
        };
        let is_skipped = move |row: &Row<'_>| {
            row.number <= header.number || row.width() == 0 || header.is_repeated_by(row)
        };
        Ok(rows.filter(move |row| !row.as_ref().is_ok_and(is_skipped)))
    }

    /// `None` for a workbook.
    pub(crate) const fn delimiter(&self) -> Option<u8> {
        match self.0 {
            Source::Text { delimiter, .. } => Some(delimiter),
            Source::Workbook(_) => None,
        }
    }

    /// The numbers of the rows that a spreadsheet does not show, sorted. [`Table::rows`] includes them.
    pub(crate) fn hidden_rows(&self) -> Result<Vec<u64>, String> {
        match &self.0 {
            Source::Text { .. } => Ok(Vec::new()),
            Source::Workbook(workbook) => workbook.hidden_rows(),
        }
    }
}

impl Row<'_> {
    pub(crate) fn cell(&self, at: usize) -> &Cell<'_> {
        self.cells.get(at).unwrap_or(EMPTY)
    }

    /// The number of cells up to the last one that is not empty.
    pub(crate) fn width(&self) -> usize {
        let last = self.cells.iter().rposition(|cell| !cell.is_empty());
        last.map_or(0, |at| at + 1)
    }

    /// A cell's address, such as `C7`.
    pub(crate) fn address(&self, at: usize) -> String {
        let places = std::iter::successors(Some(at), |rest| (rest / 26).checked_sub(1));
        let letters = Vec::from_iter(places.filter_map(|rest| ('A'..='Z').nth(rest % 26)));
        format!("{}{}", String::from_iter(letters.iter().rev()), self.number)
    }
}

impl Cell<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Text(text) if text.is_empty())
    }

    /// The cell as a name, such as that of a column.
    pub(crate) fn name(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) => Cow::Borrowed(text),
            Self::Number(number) => number.to_string().into(),
            Self::Other(_) => "".into(),
        }
    }
}

/// The text without surrounding whitespace.
pub(crate) fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}'))
}

fn too_wide(row: u64) -> String {
    format!("row {row} exceeds the limit of {COLUMNS_MAX} columns")
}
