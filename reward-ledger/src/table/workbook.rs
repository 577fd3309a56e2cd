//! Reads the rows of one sheet of an `.xlsx` workbook.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{self, Cursor, Read as _};

use calamine::{DataRef, Reader as _, SheetType, SheetVisible, Xlsx};
use zip::ZipArchive;

use super::{COLUMNS_MAX, Cell, Row, Rows, hidden_rows, too_wide, trimmed};

/// About half a million rows of four columns. The workbook's texts are held in memory.
const UNPACKED_MIB_MAX: u64 = 128;
const ZIP: &[u8] = b"PK\x03\x04";
/// The container of `.xls` files and of encrypted workbooks.
const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0";

/// Whether a file that starts like this is a workbook of any format.
pub(crate) fn is_workbook(start: &[u8]) -> bool {
    start.starts_with(ZIP) || start.starts_with(COMPOUND_FILE)
}

pub(super) struct Workbook<'a> {
    file: &'a [u8],
    xlsx: Xlsx<Cursor<&'a [u8]>>,
    sheet: String,
}

impl<'a> Workbook<'a> {
    pub(super) fn open(file: &'a [u8], wanted: Option<&str>) -> Result<Self, String> {
        if file.starts_with(COMPOUND_FILE) {
            return Err(unreadable("it is an .xls file, or has a password"));
        }
        check_archive(file)?;
        let xlsx = Xlsx::new(Cursor::new(file)).map_err(unreadable)?;
        let sheets = xlsx.sheets_metadata().iter();
        let sheets = sheets.filter(|sheet| sheet.typ == SheetType::WorkSheet);
        let names = Vec::from_iter(sheets.clone().map(|sheet| sheet.name.as_str()));
        let visible = sheets.filter(|sheet| sheet.visible == SheetVisible::Visible);
        let visible = Vec::from_iter(visible.map(|sheet| sheet.name.as_str()));
        let sheet = match (wanted, names.as_slice(), visible.as_slice()) {
            (_, [], _) => return Err(unreadable("it has no sheet")),
            (None, [only], _) | (None, _, [only]) => (*only).to_owned(),
            (Some(wanted), ..) if names.contains(&wanted) => wanted.to_owned(),
            _ => {
                return Err(format!(
                    "the workbook has the sheets {names:?}; name one with --sheet"
                ));
            }
        };
        Ok(Self { file, xlsx, sheet })
    }

    pub(super) fn hidden_rows(&self) -> Result<Vec<u64>, String> {
        hidden_rows::find(self.file, &self.sheet).map_err(unreadable)
    }

    /// Reads cell by cell, because a range of the sheet would take memory for every empty cell in it.
    pub(super) fn rows(&mut self) -> Result<Rows<'_>, String> {
        let mut reader = self
            .xlsx
            .worksheet_cells_reader(&self.sheet)
            .map_err(unreadable)?;
        let cells = std::iter::from_fn(move || reader.next_cell().transpose());
        let mut cells = cells
            .filter(|cell| {
                !cell
                    .as_ref()
                    .is_ok_and(|cell| *cell.get_value() == DataRef::Empty)
            })
            .peekable();
        Ok(Box::new(std::iter::from_fn(move || {
            let first = match cells.next()? {
                Ok(first) => first,
                Err(error) => return Some(Err(unreadable(error))),
            };
            let (line, _) = first.get_position();
            let rest = std::iter::from_fn(|| {
                let next =
                    cells.next_if(|next| next.as_ref().is_ok_and(|next| next.get_position().0 == line));
                next?.ok()
            });
            Some(row(u64::from(line) + 1, std::iter::once(first).chain(rest)))
        })))
    }
}

/// Checks the size and the checksum of each part. The workbook's parser does neither.
fn check_archive(file: &[u8]) -> Result<(), String> {
    let mut archive = ZipArchive::new(Cursor::new(file)).map_err(unreadable)?;
    let mut room = UNPACKED_MIB_MAX << 20;
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(unreadable)?;
        let size = part.size();
        room = room.checked_sub(size).ok_or_else(|| {
            format!("the workbook exceeds the limit of {UNPACKED_MIB_MAX} MiB when unpacked; save the sheet as CSV")
        })?;
        if io::copy(&mut part.take(size + 1), &mut io::sink()).map_err(unreadable)? != size {
            return Err(unreadable("a part does not have its stated size"));
        }
    }
    Ok(())
}

fn row<'a>(number: u64, found: impl Iterator<Item = calamine::Cell<DataRef<'a>>>) -> Result<Row<'a>, String> {
    let mut cells = Vec::new();
    for found in found {
        let at = found.get_position().1 as usize;
        if at >= COLUMNS_MAX {
            return Err(too_wide(number));
        }
        if at < cells.len() {
            return Err(unreadable(format_args!(
                "the cells of row {number} are out of order"
            )));
        }
        cells.resize_with(at, || Cell::Text(Cow::Borrowed("")));
        cells.push(cell(found.get_value()));
    }
    Ok(Row {
        number,
        cells,
        open_cell: None,
    })
}

/// A formula has the result that was saved with it.
fn cell<'a>(value: &DataRef<'a>) -> Cell<'a> {
    match value {
        DataRef::Empty => Cell::Text(Cow::Borrowed("")),
        DataRef::SharedString(text) => Cell::Text(trimmed(text).into()),
        DataRef::String(text) => Cell::Text(trimmed(text).to_owned().into()),
        DataRef::Float(number) => Cell::Number(*number),
        DataRef::Int(number) => Cell::Number(*number as f64),
        DataRef::Bool(_) => Cell::Other("a truth value"),
        DataRef::DateTime(_) | DataRef::DateTimeIso(_) | DataRef::DurationIso(_) => {
            Cell::Other("a date or a time")
        }
        DataRef::Error(_) => Cell::Other("an error value"),
    }
}

fn unreadable(cause: impl Display) -> String {
    format!("the file is not a readable .xlsx workbook ({cause}); save it again as .xlsx or CSV")
}
