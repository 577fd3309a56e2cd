//! The options with which `payout` and `audit --expected` read a CSV file or a workbook.

use clap::Args;

use super::BadArguments;
use crate::payout::PayoutOptions;

#[derive(Default, PartialEq, Args)]
#[command(next_help_heading = "CSV file or workbook")]
pub(super) struct SheetArgs {
    /// Sheet to read, if the workbook has several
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
    /// Event id of every row, for a file without that column
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    event: Option<String>,
    /// Item of every row, for a file without that column
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    item: Option<String>,
    /// Refuse the file unless it has this many rows, including those that grant nothing
    #[arg(long, value_name = "N")]
    expect_rows: Option<u64>,
    /// Refuse the file unless its amounts add up to N. Repeat it as ITEM=N to give each item's total. Required to pay
    #[arg(long, value_name = "[ITEM=]N")]
    expect_total: Vec<String>,
    /// Accept ids that look damaged by a spreadsheet, with a warning; check them with a dry run first
    #[arg(long)]
    allow_suspect_cells: bool,
}

fn column(text: &str) -> Result<(String, String), &'static str> {
    let (column, name) = text.split_once('=').ok_or("expected COLUMN=NAME")?;
    Ok((column.to_owned(), name.to_owned()))
}

impl SheetArgs {
    pub(super) fn options(&self) -> Result<PayoutOptions, BadArguments> {
        let mut options = PayoutOptions {
            sheet: self.sheet.clone(),
            encoding: self.encoding.clone(),
            allow_suspect_cells: self.allow_suspect_cells,
            thousands_separator: self.thousands_separator,
            columns: self.column.clone(),
            event: self.event.clone(),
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
        Ok(options)
    }
}
