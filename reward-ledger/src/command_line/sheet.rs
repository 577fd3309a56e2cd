//! The options with which `payout` and `audit --expected` read a CSV file or a workbook.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use clap::Args;
use lease_process::text::Lines;

use super::{BadArguments, Failure, of_file};
use crate::event_id::RewardEventId;
use crate::payout::{PayoutOptions, check_prefix};

#[derive(Default, PartialEq, Args)]
#[command(next_help_heading = "CSV file or workbook")]
pub(super) struct SheetArgs {
    /// Sheet to read, if the workbook has several that are visible
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Encoding of a CSV file without a byte-order mark, such as cp949 [default: utf-8]
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Mark that separates thousands in amounts, such as , for "12,500"
    #[arg(long, value_name = "MARK")]
    thousands_separator: Option<char>,
    /// Name of a column in the file's header, such as player_id=UserID; repeat it for each column
    #[arg(long, value_name = "COLUMN=NAME", value_parser = column)]
    column: Vec<(String, String)>,
    /// Item and the column with its amounts, such as gold=Gold; repeat it for each item. Each row is granted as one bundle
    #[arg(long, value_name = "ITEM=NAME")]
    bundle_column: Vec<String>,
    /// Event id that rows may have; repeat it for each. A file without that column needs exactly one. To pay, name the ids
    /// with this option or the next two
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    event: Vec<String>,
    /// Text file with one event id on each line, in place of many --event
    #[arg(long, value_name = "FILE")]
    pub(super) event_file: Option<PathBuf>,
    /// Start of event ids that differ by row; it starts with a letter and ends in a colon. Repeat it for each
    #[arg(long, value_name = "PREFIX", value_parser = prefix)]
    event_prefix: Vec<String>,
    /// Item of every row, for a file without that column
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    item: Option<String>,
    /// Refuse the file unless it has this many rows, including those that grant nothing
    #[arg(long, value_name = "N")]
    expect_rows: Option<u64>,
    /// Refuse the file unless its amounts add up to N. For several items, repeat it as ITEM=N for each. Required to pay
    #[arg(long, value_name = "[ITEM=]N")]
    expect_total: Vec<String>,
    /// Accept player ids that look rounded and event ids that look respelled, with a warning; check them with a dry run first
    #[arg(long)]
    allow_suspect_cells: bool,
}

fn column(text: &str) -> Result<(String, String), &'static str> {
    let (column, name) = text.split_once('=').ok_or("expected COLUMN=NAME")?;
    Ok((column.to_owned(), name.to_owned()))
}

fn prefix(text: &str) -> Result<String, &'static str> {
    check_prefix(text).map(|()| text.to_owned())
}

fn read_events(path: &Path) -> Result<Vec<String>, Failure> {
    let (file, mut events) = (File::open(path).map_err(of_file(path))?, Vec::new());
    for line in Lines::new(BufReader::new(file)) {
        let (number, id) = line.map_err(|error| of_file(path)(error.into()))?;
        RewardEventId::parse_untyped(&id).map_err(|why| {
            format!(
                "{} line {number}: {why}; write only one event id on each line",
                path.display()
            )
        })?;
        events.push(id);
    }
    if events.is_empty() {
        return Err(format!("{} is empty; write one event id on each line", path.display()).into());
    }
    Ok(events)
}

impl SheetArgs {
    pub(super) fn options(&self) -> Result<PayoutOptions, Failure> {
        let mut options = PayoutOptions {
            sheet: self.sheet.clone(),
            encoding: self.encoding.clone(),
            allow_suspect_cells: self.allow_suspect_cells,
            thousands_separator: self.thousands_separator,
            columns: self.column.clone(),
            events: self.event.clone(),
            event_prefixes: self.event_prefix.clone(),
            item: self.item.clone(),
            expect_rows: self.expect_rows,
            ..PayoutOptions::default()
        };
        for total in &self.expect_total {
            options.add_total(total).map_err(BadArguments)?;
        }
        for column in &self.bundle_column {
            options.add_bundle_column(column);
        }
        if let Some(path) = &self.event_file {
            options.events.extend(read_events(path)?);
        }
        Ok(options)
    }
}
