//! Finds the row that names a table's columns.

use super::Row;
use crate::types::spelling;

/// Rows that may precede the header.
const TITLE_ROWS_MAX: usize = 100;

/// A column that the caller reads.
pub(crate) struct Column<'a> {
    pub(crate) name: &'a str,
    pub(crate) is_needed: bool,
}

/// The header of a table.
pub(crate) struct Header {
    /// Its row number.
    pub(super) number: u64,
    /// The names of all of the file's columns.
    names: Vec<String>,
    /// The position of each [`Column`] that the file has.
    pub(crate) places: Vec<Option<usize>>,
}

/// Why a table has no usable header.
pub(crate) enum NoHeader {
    /// The needed columns that the best row lacks.
    Lacks(Vec<String>),
    Unreadable(String),
}

impl From<String> for NoHeader {
    fn from(problem: String) -> Self {
        Self::Unreadable(problem)
    }
}

impl Header {
    /// The number of its cells, including empty ones.
    pub(crate) const fn width(&self) -> usize {
        self.names.len()
    }

    /// The names of the columns that the caller does not read.
    pub(crate) fn ignored(&self) -> impl Iterator<Item = &String> {
        let names = self.names.iter().enumerate();
        let ignored = names.filter(|(at, name)| !self.places.contains(&Some(*at)) && !name.is_empty());
        ignored.map(|(_, name)| name)
    }

    pub(super) fn is_repeated_by(&self, row: &Row<'_>) -> bool {
        self.places.iter().flatten().all(|&at| {
            let name = self.names.get(at);
            name.is_some_and(|name| is_named(&row.cell(at).name(), name))
        })
    }
}

/// A search for the header, over one or more readings of a file.
pub(super) struct Search<'a> {
    columns: &'a [Column<'a>],
    /// The fewest columns that a row has lacked.
    lacking: Option<Vec<String>>,
}

impl<'a> Search<'a> {
    pub(super) const fn new(columns: &'a [Column<'a>]) -> Self {
        Self {
            columns,
            lacking: None,
        }
    }

    pub(super) fn among<'b>(
        &mut self,
        rows: impl Iterator<Item = Result<Row<'b>, String>>,
    ) -> Result<Option<Header>, String> {
        for row in rows.take(TITLE_ROWS_MAX + 1) {
            let Row { number, cells, .. } = row?;
            let names = Vec::from_iter(cells.iter().map(|cell| cell.name().into_owned()));
            let (mut places, mut lacking, mut twice) = (Vec::new(), Vec::new(), None);
            for column in self.columns {
                let mut found = names
                    .iter()
                    .enumerate()
                    .filter(|(_, name)| is_named(name, column.name));
                let place = found.next().map(|(at, _)| at);
                twice = twice.or(found.next().map(|_| column.name));
                if place.is_none() && column.is_needed {
                    lacking.push(column.name.to_owned());
                }
                places.push(place);
            }
            if lacking.is_empty() {
                return match twice {
                    Some(name) => Err(format!(
                        "row {number}: the header names a column twice; keep one {name}"
                    )),
                    None => Ok(Some(Header {
                        number,
                        names,
                        places,
                    })),
                };
            }
            if self
                .lacking
                .as_ref()
                .is_none_or(|fewest| lacking.len() < fewest.len())
            {
                self.lacking = Some(lacking);
            }
        }
        Ok(None)
    }

    pub(super) fn missing(self) -> NoHeader {
        let empty = || NoHeader::Unreadable("the file is empty".to_owned());
        self.lacking.map_or_else(empty, NoHeader::Lacks)
    }
}

/// Ignores case, spaces and punctuation: `Player ID` and `playerId` name `player_id`.
pub(crate) fn is_named(name: &str, column: &str) -> bool {
    let letters = |text: &str| {
        let text = spelling::fold(text).to_lowercase();
        let letters = text.replace(|c: char| !c.is_alphanumeric(), "");
        if letters.is_empty() {
            text.trim().to_owned()
        } else {
            letters
        }
    };
    letters(name) == letters(column)
}
