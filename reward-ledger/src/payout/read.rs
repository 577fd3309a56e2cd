//! Checks a whole payout file.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use super::events::NamedEvents;
use super::layout::Layout;
use super::parse::Parser;
use super::rounding::Rounding;
use super::{Payout, PayoutOptions, PayoutRow, respellings};
use crate::table::Table;
use crate::types::counted;

/// Problems that an error lists. The rest are counted.
const PROBLEMS_SHOWN_MAX: usize = 20;
/// The sheet's own sum counts a hidden row, so the expected total does not reveal it.
const HIDDEN: &str = "is hidden or filtered out; delete the row if it must not be paid, or else show it";

/// A payout file that cannot be used. Nothing was paid.
#[derive(Debug, Clone, Default, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.lines().join("\n"))]
#[non_exhaustive]
pub struct InvalidPayout {
    /// The first 20 problems, each with its row and value.
    pub problems: Vec<String>,
    /// The number of problems.
    pub count: usize,
}

impl InvalidPayout {
    pub(super) fn note(&mut self, problem: String) {
        self.count += 1;
        if self.problems.len() < PROBLEMS_SHOWN_MAX {
            self.problems.push(problem);
        }
    }

    fn of(problem: String) -> Self {
        Self {
            problems: vec![problem],
            count: 1,
        }
    }

    fn append(&mut self, other: Self) {
        self.count += other.count;
        self.problems.extend(other.problems);
        self.problems.truncate(PROBLEMS_SHOWN_MAX);
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let more = self.count.saturating_sub(self.problems.len());
        let problems = counted(&more.to_string(), "more problem", "more problems");
        let more = (more > 0).then(|| format!("and {problems}"));
        self.problems.iter().cloned().chain(more).collect()
    }
}

impl Payout {
    /// Reads and checks a CSV file or an `.xlsx` workbook. `docs/ledger/payouts.md` lists what is accepted.
    ///
    /// # Errors
    /// [`InvalidPayout`] if any row is invalid, ambiguous or hidden, or if the file does not have the named event ids
    /// or the expected totals.
    pub fn read(file: &[u8], options: &PayoutOptions) -> Result<Self, InvalidPayout> {
        let (mut table, layout, events) = open(file, options).map_err(InvalidPayout::of)?;
        let hidden = match options.allow_hidden_rows {
            true => Vec::new(),
            false => table.hidden_rows().map_err(InvalidPayout::of)?,
        };
        let (delimiter, mut rounding) = (table.delimiter(), Rounding::default());
        let (mut rows, mut invalid) = (Vec::new(), InvalidPayout::default());
        for row in table.rows(&layout.header).map_err(InvalidPayout::of)? {
            let parser = Parser {
                row: &row.map_err(InvalidPayout::of)?,
                layout: &layout,
                options,
                events: &events,
                is_workbook: delimiter.is_none(),
            };
            let number = parser.row.number;
            if hidden.binary_search(&number).is_ok() {
                invalid.note(format!("row {number} {HIDDEN}"));
                continue;
            }
            match parser.parse() {
                Ok(row) => {
                    rounding.note(number, parser.written(layout.player));
                    rows.push(row);
                }
                Err(problem) => invalid.note(problem),
            }
        }
        let ignored = layout.header.ignored();
        let mut warnings = Vec::from_iter(ignored.map(|name| format!("the column {name:?} is ignored")));
        let mut suspect = rounding.problem().map(InvalidPayout::of).unwrap_or_default();
        suspect.append(respellings::within(&rows));
        if options.allow_suspect_cells {
            warnings.extend(suspect.lines());
        } else {
            if let Some(first) = suspect.problems.first_mut() {
                first.push_str("; if the file is correct, pass --allow-suspect-cells");
            }
            invalid.append(suspect);
        }
        compare(&rows, &mut invalid);
        if invalid.count == 0 {
            check_totals(&rows, options, &mut invalid);
        }
        if invalid.count > 0 {
            return Err(invalid);
        }
        Ok(Self {
            rows,
            file_warnings: warnings.len(),
            warnings,
            delimiter: delimiter.unwrap_or(b','),
            options: options.clone(),
            new_players: Vec::new(),
            wallet_not_asked: None,
        })
    }

    /// Whether the file has more than `rows` non-empty rows below its header. It keeps none of them in memory.
    pub(crate) fn is_longer_than(
        rows: usize,
        file: &[u8],
        options: &PayoutOptions,
    ) -> Result<bool, InvalidPayout> {
        let (mut table, layout, _) = open(file, options).map_err(InvalidPayout::of)?;
        let below = table.rows(&layout.header).map_err(InvalidPayout::of)?;
        Ok(below.map_while(Result::ok).nth(rows).is_some())
    }
}

fn open<'a>(
    file: &'a [u8],
    options: &'a PayoutOptions,
) -> Result<(Table<'a>, Layout, NamedEvents<'a>), String> {
    if let Some(mark) = options.thousands_separator.filter(|mark| !",.' ".contains(*mark)) {
        return Err(format!(
            "--thousands-separator {mark:?}: must be a comma, a period, a space or an apostrophe"
        ));
    }
    let events = NamedEvents::of(options)?;
    let mut table = Table::open(file, options.encoding.as_deref(), options.sheet.as_deref())?;
    let layout = Layout::find(&mut table, options, &events)?;
    Ok((table, layout, events))
}

/// Refuses a row that repeats another's player and event, and one that lacks the item that the others have.
fn compare(rows: &[PayoutRow], invalid: &mut InvalidPayout) {
    let has_item = |row: &PayoutRow| row.items.iter().any(|(item, _)| !item.as_str().is_empty());
    let has_items = rows.iter().any(has_item);
    let mut seen = HashMap::with_capacity(rows.len());
    for row in rows {
        let (number, player, event) = (row.number, row.player, &row.event);
        if has_items && !has_item(row) && !row.is_zero() {
            invalid.note(format!(
                "row {number}: item is empty, but other rows have one; fill it in"
            ));
        }
        match seen.entry((player.canonical(), event.to_canonical())) {
            Entry::Occupied(first) => invalid.note(format!(
                "row {number}: player {player} already has {event} in row {}; keep one row, or give each reward its own \
                 event id",
                first.get()
            )),
            Entry::Vacant(place) => {
                place.insert(number);
            }
        }
    }
}

/// Compares the file with what its author has stated.
fn check_totals(rows: &[PayoutRow], options: &PayoutOptions, invalid: &mut InvalidPayout) {
    let count = rows.len() as u64;
    if count == 0 {
        return invalid.note("the file has no rows below its header".to_owned());
    }
    if let Some(expected) = options.expect_rows.filter(|expected| *expected != count) {
        let count = counted(&count.to_string(), "row", "rows");
        let expected = counted(&expected.to_string(), "was", "were");
        invalid.note(format!("the file has {count}, but {expected} expected"));
    }
    let mut totals = BTreeMap::<&str, u128>::new();
    for (item, amount) in rows.iter().flat_map(|row| &row.items) {
        *totals.entry(item.as_str()).or_default() += u128::from(*amount);
    }
    let total: u128 = totals.values().sum();
    if let Some(expected) = options.expect_total.filter(|expected| *expected != total) {
        invalid.note(format!(
            "the amounts add up to {total}, but {expected} was expected"
        ));
    }
    let stated = &options.expect_item_totals;
    for (item, expected) in stated {
        let total = totals.get(item.as_str()).copied().unwrap_or(0);
        if total != *expected {
            invalid.note(format!(
                "the amounts of {item:?} add up to {total}, but {expected} was expected"
            ));
        }
    }
    for (item, total) in totals {
        if total > 0 && !stated.is_empty() && stated.iter().all(|(other, _)| other != item) {
            invalid.note(format!(
                "the item {item:?} has no expected total; add --expect-total ITEM=N for it"
            ));
        }
    }
}
