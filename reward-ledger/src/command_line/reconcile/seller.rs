//! Reads a seller's report: which keys it sold and refunded. It reads neither amounts nor dates.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;

use crate::command_line::{Failure, of_file};
use crate::table::{Cell, Column, NoHeader, Row, Table, cells, is_named};
use crate::types::check_source_key;

/// Problems that one error names.
const PROBLEMS_MAX: usize = 10;

#[derive(Args)]
#[command(next_help_heading = "The seller's report")]
pub(super) struct LayoutArgs {
    /// Column with the seller's id of the purchase
    #[arg(long, value_name = "NAME", default_value = "source_key")]
    key_column: String,
    /// What the ledger's source keys have before that id, such as stripe:. Other keys are not compared
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub(super) key_prefix: String,
    /// Column that says what a row is
    #[arg(long, value_name = "NAME", default_value = "type")]
    type_column: String,
    /// Types of the rows that are sales, separated by commas
    #[arg(long, value_name = "TYPES", value_delimiter = ',', default_value = "sale")]
    sold: Vec<String>,
    /// Types of the rows that are whole or partial refunds
    #[arg(long, value_name = "TYPES", value_delimiter = ',', default_value = "refund")]
    refunded: Vec<String>,
    /// Types of the rows that undo a refund
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    reinstated: Vec<String>,
    /// Types of the rows to skip, such as fees. A file with any other type is refused
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    ignore: Vec<String>,
    /// Sheet to read, if the workbook has several that are visible
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Encoding of a CSV file without a byte-order mark, such as cp949 [default: utf-8]
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
}

/// The rows of each source key.
pub(super) type Report<'a> = BTreeMap<String, SellerRows<'a>>;

#[derive(Debug, Clone, Copy)]
pub(super) struct SellerRow<'a> {
    pub(super) file: &'a Path,
    pub(super) number: u64,
}

/// The rows about one purchase.
#[derive(Debug, Default)]
pub(super) struct SellerRows<'a> {
    pub(super) sold: Vec<SellerRow<'a>>,
    pub(super) refunded: Vec<SellerRow<'a>>,
    pub(super) reinstated: Vec<SellerRow<'a>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Meaning {
    Sold,
    Refunded,
    Reinstated,
    Ignored,
}

impl LayoutArgs {
    /// A refund that two files both list would count twice. Rows have no ids, but a purchase is sold only once.
    pub(super) fn read<'a>(&self, files: &'a [PathBuf]) -> Result<Report<'a>, Failure> {
        let mut report = Report::new();
        for file in files {
            let bytes = std::fs::read(file).map_err(of_file(file))?;
            let of_this = |problem| format!("{}: {problem}", file.display());
            for (key, new) in self.read_file(file, &bytes).map_err(of_this)? {
                let known = report.get(&key).and_then(|rows| rows.sold.first());
                if let Some((known, again)) = known.zip(new.sold.first()) {
                    return Err(of_this(format!(
                        "row {} repeats the sale of {key} in row {} of {}; pass files whose periods do not overlap",
                        again.number,
                        known.number,
                        known.file.display(),
                    ))
                    .into());
                }
                let rows = report.entry(key).or_default();
                rows.sold.extend(new.sold);
                rows.refunded.extend(new.refunded);
                rows.reinstated.extend(new.reinstated);
            }
        }
        Ok(report)
    }

    /// The error has all that is wrong with the file.
    fn read_file<'a>(&self, file: &'a Path, bytes: &[u8]) -> Result<Report<'a>, String> {
        let mut table = Table::open(bytes, self.encoding.as_deref(), self.sheet.as_deref())?;
        let columns = [&self.key_column, &self.type_column].map(|name| Column {
            name,
            is_needed: true,
        });
        let header = table.header(&columns).map_err(|error| match error {
            NoHeader::Unreadable(problem) => problem,
            NoHeader::Lacks(names) => format!(
                "no header row has the column {}; name the file's columns with --key-column and --type-column",
                names.join(" or "),
            ),
        })?;
        let (key_at, type_at) = match *header.places.as_slice() {
            [Some(key_at), Some(type_at)] if key_at != type_at => (key_at, type_at),
            _ => return Err("--key-column and --type-column must name different columns".to_owned()),
        };
        let mut keys = Report::new();
        let (mut problems, mut meanings) = (Vec::new(), BTreeMap::new());
        let is_cut = |at: usize| at + 1 < header.width() || at == key_at || at == type_at;
        for row in table.rows(&header)? {
            let row = row?;
            let name = row.cell(type_at).name().into_owned();
            let is_new = !meanings.contains_key(&name);
            if is_new {
                meanings.insert(name.clone(), self.meaning(&name)?);
            }
            let outcome = match meanings.get(&name).copied().flatten() {
                _ if row.width() > header.width() => Err(format!(
                    "row {} has more cells than the header; quote the cells that contain the delimiter",
                    row.number
                )),
                _ if row.open_cell.is_some_and(is_cut) => Err(format!(
                    "the file ends inside row {}, so it may be cut off; check the last line and its quotes, and add a line break",
                    row.number
                )),
                // A line of totals.
                _ if name.is_empty() && row.cell(key_at).is_empty() => Ok(()),
                _ if name.is_empty() => Err(format!("cell {} has no type", row.address(type_at))),
                Some(Meaning::Ignored) => Ok(()),
                Some(meaning) => self.key(&row, key_at).map(|key| {
                    let number = row.number;
                    keys.entry(key)
                        .or_default()
                        .add(meaning, SellerRow { file, number });
                }),
                None if is_new => Err(unknown_type(&row.address(type_at), &name)),
                None => Ok(()),
            };
            problems.extend(outcome.err());
            if problems.len() == PROBLEMS_MAX {
                break;
            }
        }
        match problems.is_empty() {
            true => Ok(keys),
            false => Err(problems.join("\n")),
        }
    }

    fn meaning(&self, name: &str) -> Result<Option<Meaning>, String> {
        let lists = [
            (Meaning::Sold, &self.sold),
            (Meaning::Refunded, &self.refunded),
            (Meaning::Reinstated, &self.reinstated),
            (Meaning::Ignored, &self.ignore),
        ];
        let mut found = lists
            .into_iter()
            .filter(|(_, types)| types.iter().any(|listed| is_named(name, listed)));
        match (found.next(), found.next()) {
            (first, None) => Ok(first.map(|(meaning, _)| meaning)),
            (_, Some(_)) => Err(format!(
                "the type {name:?} is in two of --sold, --refunded, --reinstated and --ignore; keep one"
            )),
        }
    }

    fn key(&self, row: &Row<'_>, at: usize) -> Result<String, String> {
        let place = format!("cell {}", row.address(at));
        let damaged =
            |shown: &str, what: &str| cells::problem(&place, shown, format!("{what}; {}", cells::AS_TEXT));
        let id = match row.cell(at) {
            Cell::Text(text) if text.is_empty() => return Err(format!("{place} has no id of a purchase")),
            Cell::Text(text) if cells::is_error(text) => return Err(damaged(text, "is an error value")),
            Cell::Text(text) if text.contains('+') && cells::is_scientific(text) => {
                return Err(damaged(text, "is a rounded number"));
            }
            Cell::Text(text) => cells::unmarked(text).into_owned(),
            Cell::Number(number) => cells::whole(*number)
                .ok_or_else(|| damaged(&number.to_string(), "is a number that may have been rounded"))?
                .to_string(),
            Cell::Other(kind) => return Err(format!("{place} is {kind}; {}", cells::AS_TEXT)),
        };
        let key = format!("{}{id}", self.key_prefix);
        check_source_key(&key).map_err(|invalid| cells::problem(&place, &id, invalid))?;
        Ok(key)
    }
}

impl<'a> SellerRows<'a> {
    fn add(&mut self, meaning: Meaning, row: SellerRow<'a>) {
        match meaning {
            Meaning::Sold => self.sold.push(row),
            Meaning::Refunded => self.refunded.push(row),
            Meaning::Reinstated => self.reinstated.push(row),
            Meaning::Ignored => {}
        }
    }
}

fn unknown_type(address: &str, name: &str) -> String {
    let remedy = "is an unknown type; add it to --sold, --refunded, --reinstated or --ignore";
    cells::problem(&format!("cell {address}"), name, remedy)
}
