//! What the author of a payout file states about it.

use super::PayoutRow;
use crate::types::PlayerIdType;

/// How a payout file is read, and what it must contain.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "they are independent options")]
pub struct PayoutOptions {
    /// The ledger's type of player id, from [`Ledger::settings`](crate::Ledger::settings).
    pub player_id_type: PlayerIdType,
    /// The encoding of a CSV file without a byte-order mark, such as `cp949`. Default: UTF-8.
    pub encoding: Option<String>,
    /// The sheet to read, if the file is a workbook with several that are visible.
    pub sheet: Option<String>,
    /// Accepts event ids that look random. Every run must use the same ids.
    pub allow_random_event_id: bool,
    /// Accepts player ids that look rounded and event ids that look respelled, with a warning.
    pub allow_suspect_cells: bool,
    /// The mark that separates thousands in amounts: a comma, a period, a space or an apostrophe.
    pub thousands_separator: Option<char>,
    /// Pairs of a column, such as `player_id`, and its name in the file's header.
    pub columns: Vec<(String, String)>,
    /// Pairs of an item and the name of the column with its amounts. They replace the columns `item` and `amount`, and
    /// each row is granted as one bundle.
    pub bundle_columns: Vec<(String, String)>,
    /// The event ids that rows may have. [`Payout::pay`](super::Payout::pay) requires these or `event_prefixes`. Take them
    /// from the file's author, never from its cells. A file without a `reward_event_id` column needs exactly one.
    pub events: Vec<String>,
    /// The starts of event ids that differ by row, such as `season-34:`. Each starts with a letter and ends in `:`. The rest
    /// of an id must be ASCII without `?`.
    pub event_prefixes: Vec<String>,
    /// The item of every row. The file then needs no `item` column.
    pub item: Option<String>,
    /// The number of rows that the file must have, including those that grant nothing.
    pub expect_rows: Option<u64>,
    /// The sum that the amounts must have, over all items. [`Payout::pay`](super::Payout::pay) requires this or
    /// `expect_item_totals`.
    pub expect_total: Option<u128>,
    /// The sum that each item's amounts must have. If there is any, every item needs one. A file with several items or
    /// with `bundle_columns` is not paid without them.
    pub expect_item_totals: Vec<(String, u128)>,
    /// Items that may be paid although the ledger has never had them.
    pub new_items: Vec<String>,
    /// How many players may be paid although the ledger has never had them. Default: 0.
    pub max_new_players: u64,
    /// An audit compares a sheet's hidden rows too. A payout refuses them.
    pub(crate) allow_hidden_rows: bool,
}

/// What a real run requires, and its options lack.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Unstated {
    Events,
    Total,
    ItemTotals,
}

impl PayoutOptions {
    pub(crate) const fn has_totals(&self) -> bool {
        self.expect_total.is_some() || !self.expect_item_totals.is_empty()
    }

    pub(super) fn unstated(&self, rows: &[PayoutRow]) -> Option<Unstated> {
        let mut items = rows.iter().flat_map(PayoutRow::granted).map(|(item, _)| item);
        let first = items.next();
        let needs_item_totals = !self.bundle_columns.is_empty() || items.any(|item| Some(item) != first);
        if needs_item_totals && self.expect_item_totals.is_empty() {
            Some(Unstated::ItemTotals)
        } else if !self.has_totals() {
            Some(Unstated::Total)
        } else if self.events.is_empty() && self.event_prefixes.is_empty() {
            Some(Unstated::Events)
        } else {
            None
        }
    }

    /// Adds an expected total that is written as `N` or `ITEM=N`.
    pub(crate) fn add_total(&mut self, text: &str) -> Result<(), &'static str> {
        let (item, digits) = text.rsplit_once('=').unzip();
        let total = digits.unwrap_or(text).parse();
        let total = total.map_err(|_| "an expected total is N or ITEM=N, where N has only digits")?;
        match item {
            Some(item) => self.expect_item_totals.push((item.to_owned(), total)),
            None if self.expect_total.is_some() => {
                return Err("several expected totals need their items, as in gold=500");
            }
            None => self.expect_total = Some(total),
        }
        Ok(())
    }

    /// Adds a bundle's column that is written as `ITEM=NAME`, or as `ITEM` if that is its name.
    pub(crate) fn add_bundle_column(&mut self, text: &str) {
        let (item, name) = text.split_once('=').unwrap_or((text, text));
        self.bundle_columns.push((item.to_owned(), name.to_owned()));
    }
}
