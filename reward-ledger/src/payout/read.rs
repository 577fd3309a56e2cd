//! Checks a whole payout file.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;

use csv::StringRecord;

use super::cells::{self, AS_TEXT, Rounding};
use super::sheet::{self, COLUMNS, Header, trimmed};
use super::{Payout, PayoutRow};
use crate::event_id::RewardEventId;
use crate::types::{InvalidClaim, Item, spelling};

/// Problems that an error lists. The rest are counted.
const PROBLEMS_SHOWN_MAX: usize = 20;
/// Characters of a cell that a problem quotes.
const VALUE_SHOWN_MAX: usize = 100;

/// How a payout file is read.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct PayoutOptions {
    /// The encoding of a file that is neither UTF-8 nor UTF-16, such as `cp949`.
    pub encoding: Option<String>,
    /// Accepts event ids that look random. Every run must use the same ids.
    pub allow_random_event_id: bool,
}

/// A payout file that cannot be used. Nothing was paid.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidPayout {
    /// The first 20 problems, each with its row and value.
    pub problems: Vec<String>,
    /// The number of problems.
    pub count: usize,
}

impl InvalidPayout {
    fn note(&mut self, problem: String) {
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
}

impl fmt::Display for InvalidPayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problems.join("\n"))?;
        match self.count.saturating_sub(self.problems.len()) {
            0 => Ok(()),
            more => write!(f, "\nand {more} more problems"),
        }
    }
}

impl std::error::Error for InvalidPayout {}

impl Payout {
    /// Reads and checks a file as a spreadsheet saves it. `docs/payouts.md` lists what is accepted.
    ///
    /// # Errors
    /// [`InvalidPayout`] if any row is invalid or ambiguous.
    pub fn read(file: &[u8], options: &PayoutOptions) -> Result<Self, InvalidPayout> {
        let text = sheet::decode(file, options.encoding.as_deref()).map_err(InvalidPayout::of)?;
        let header = sheet::header(&text).map_err(InvalidPayout::of)?;
        let (mut rows, mut invalid, mut rounding) =
            (Vec::new(), InvalidPayout::default(), Rounding::default());
        for (number, record) in sheet::records(&text, header.delimiter) {
            let cells = header
                .places
                .map(|at| trimmed(record.get(at).unwrap_or_default()));
            let cells = cells.each_ref().map(|cell| &**cell);
            let is_header = || {
                cells
                    .iter()
                    .zip(COLUMNS)
                    .all(|(cell, column)| sheet::is_named(cell, column))
            };
            if number < header.number && row(number, cells, options).is_ok() {
                invalid.note(format!(
                    "row {number} is above the header; move the header to the top"
                ));
            }
            if number <= header.number || record.iter().all(|cell| trimmed(cell).is_empty()) || is_header() {
                continue;
            }
            let [player, ..] = cells;
            rounding.note(number, player);
            match check_shape(&record, &header).and_then(|()| row(number, cells, options)) {
                Ok(row) => rows.push(row),
                Err(problem) => invalid.note(format!("row {number}: {problem}")),
            }
        }
        if let Some((number, id)) = rounding.first() {
            invalid.note(format!("row {number}: player_id {id:?} and most other long ids end in zeros, so a spreadsheet has rounded them; {AS_TEXT}"));
        }
        compare(&mut rows, &mut invalid);
        if invalid.count > 0 {
            return Err(invalid);
        }
        if rows.is_empty() {
            return Err(InvalidPayout::of(
                "the file has no rows below its header".to_owned(),
            ));
        }
        let ignored = (0..)
            .zip(&header.names)
            .filter(|(at, name)| !header.places.contains(at) && !trimmed(name).is_empty());
        let warnings = ignored
            .map(|(_, name)| format!("the column {:?} is ignored", trimmed(name)))
            .collect();
        Ok(Self {
            rows,
            warnings,
            delimiter: header.delimiter,
        })
    }
}

/// An unquoted delimiter shifts cells, and an unclosed quote swallows the rows after it.
fn check_shape(record: &StringRecord, header: &Header) -> Result<(), String> {
    let unnamed = |at: usize| header.names.get(at).is_none_or(|name| trimmed(name).is_empty());
    let [.., amount] = header.places;
    for (at, cell) in record.iter().enumerate() {
        let is_thousands =
            at == amount + 1 && record.len() > header.names.len() && cell.parse::<u16>().is_ok();
        if at > amount && (unnamed(at) || is_thousands) && !trimmed(cell).is_empty() {
            return Err(problem(
                "the cell",
                cell,
                "is outside the header's columns; name the column, or quote a value that contains the delimiter",
            ));
        }
        if cell
            .lines()
            .skip(1)
            .any(|line| line.bytes().filter(|byte| *byte == header.delimiter).count() >= COLUMNS.len() - 1)
        {
            return Err(problem(
                "the cell",
                cell,
                "seems to contain the next rows; close its quotes",
            ));
        }
    }
    Ok(())
}

fn problem(column: &str, cell: &str, problem: impl fmt::Display) -> String {
    format!(
        "{column} {:?}: {problem}",
        String::from_iter(cell.chars().take(VALUE_SHOWN_MAX))
    )
}

fn row(
    number: u64,
    [player, event, item, amount]: [&str; 4],
    options: &PayoutOptions,
) -> Result<PayoutRow, String> {
    let player = cells::player(player).map_err(|why| problem("player_id", player, why))?;
    let parsed = match options.allow_random_event_id {
        true => RewardEventId::parse_allowing_random_look(event).map(|event| event.of(player)),
        false => RewardEventId::parse_for(player, event),
    };
    let id = parsed.map_err(|why| problem("reward_event_id", event, why))?;
    if let Some(named) = id.other_player(player) {
        return Err(problem(
            "reward_event_id",
            event,
            InvalidClaim::OtherPlayer {
                named,
                claimed: player,
            },
        ));
    }
    for (column, cell) in [("reward_event_id", event), ("item", item)] {
        if cells::is_guarded(cell) {
            let why =
                "has an apostrophe that marks text in a spreadsheet; remove it, or pay the original file";
            return Err(problem(column, cell, why));
        }
        if is_error(cell) {
            return Err(problem(
                column,
                cell,
                "is a spreadsheet's error value; correct the formula",
            ));
        }
    }
    Ok(PayoutRow {
        number,
        player,
        event: id,
        item: Item::new(item).map_err(|why| problem("item", item, why))?,
        amount: cells::amount(amount).map_err(|why| problem("amount", amount, why))?,
        duplicate_of: None,
        outcome: None,
    })
}

/// `#N/A`, `#REF!`, `#NAME?` and the like.
fn is_error(cell: &str) -> bool {
    cell == "#N/A" || (cell.starts_with('#') && cell.ends_with(['!', '?']))
}

/// Marks repeated rows, and refuses rows that contradict others.
fn compare(rows: &mut [PayoutRow], invalid: &mut InvalidPayout) {
    let has_items = rows.iter().any(|row| !row.item.as_str().is_empty());
    let mut items = HashMap::new();
    let mut seen = HashMap::with_capacity(rows.len());
    for row in rows {
        let PayoutRow {
            number,
            player,
            event,
            item,
            amount,
            ..
        } = &*row;
        if has_items && item.as_str().is_empty() {
            invalid.note(format!(
                "row {number}: item is empty, but other rows have one; fill it in"
            ));
        }
        let name = spelling::lower_case(&spelling::fold(item.as_str().trim_end_matches('.')));
        let (first, spelled) = items.entry(name).or_insert_with(|| (*number, item.clone()));
        if spelled != item {
            invalid.note(format!(
                "row {number}: item \"{item}\" is spelled \"{spelled}\" in row {first}; use one spelling, or separate \
                 files if they are different items"
            ));
        }
        let (first, first_item, first_amount) = match seen.entry((player.canonical(), event.to_canonical())) {
            Entry::Occupied(first) => first.into_mut(),
            Entry::Vacant(place) => {
                place.insert((*number, item.clone(), *amount));
                continue;
            }
        };
        if first_item != item || first_amount != amount {
            invalid.note(format!(
                "row {number}: player {player} gets {amount} {item} for {event}, but {first_amount} {first_item} in row \
                 {first}; keep one row, or give each reward its own event id"
            ));
        }
        row.duplicate_of = Some(*first);
    }
}
