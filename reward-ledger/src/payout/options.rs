//! What the author of a payout file states about it.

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
    /// The sheet to read, if the file is a workbook with several.
    pub sheet: Option<String>,
    /// Accepts event ids that look random. Every run must use the same ids.
    pub allow_random_event_id: bool,
    /// Accepts ids that look damaged by a spreadsheet but may be correct, with a warning.
    pub allow_suspect_cells: bool,
    /// The mark that separates thousands in amounts: a comma, a period, a space or an apostrophe.
    pub thousands_separator: Option<char>,
    /// Pairs of a column, such as `player_id`, and its name in the file's header.
    pub columns: Vec<(String, String)>,
    /// Pairs of an item and the name of the column with its amounts. They replace the columns `item` and `amount`, and
    /// each row is granted as one bundle.
    pub bundle_columns: Vec<(String, String)>,
    /// The event id of every row. The file then needs no `reward_event_id` column.
    pub event: Option<String>,
    /// The item of every row. The file then needs no `item` column.
    pub item: Option<String>,
    /// The number of rows that the file must have, including those that grant nothing.
    pub expect_rows: Option<u64>,
    /// The sum that the amounts must have, over all items. [`Payout::pay`](super::Payout::pay) requires this or
    /// `expect_item_totals`.
    pub expect_total: Option<u128>,
    /// The sum that each item's amounts must have. If there is any, every item needs one. `bundle_columns` require them.
    pub expect_item_totals: Vec<(String, u128)>,
    /// Items that may be paid although the ledger has never had them.
    pub new_items: Vec<String>,
    /// How many players may be paid although the ledger has never had them. Default: 0.
    pub max_new_players: u64,
}

impl PayoutOptions {
    /// Whether the totals that a real run requires are stated.
    pub(crate) const fn has_totals(&self) -> bool {
        !self.expect_item_totals.is_empty() || (self.expect_total.is_some() && self.bundle_columns.is_empty())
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
