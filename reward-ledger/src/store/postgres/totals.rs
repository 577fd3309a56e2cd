//! A player's totals. The server sums the rows, and only dead letters are read one by one.

use super::decode::{Decoded, Fields};
use super::link::Link;
use super::lookup::Found;
use super::transaction_error::TransactionError;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::ItemTotal;
use crate::store::totals::Totals;
use crate::types::{Item, PlayerId, SpendPart};

/// The plan is made for an average player, whose few rows it would sort.
const PLANNING: &str = "SET LOCAL enable_sort = off";
const BY_ID: &str = "SELECT unnest($1::bigint[])";

/// A row of `totals.sql`.
struct Sum {
    player: PlayerId,
    item: Item,
    part: Option<SpendPart>,
    amount: i128,
    dead_letters: Vec<i64>,
}

impl Sum {
    fn read(row: &mut Fields<'_>, player: PlayerId) -> Decoded<Self> {
        let spelling = row.parsed(|text| PlayerId::stored_under(player.key(), text))?;
        Ok(Self {
            player: spelling.unwrap_or_else(|| player.keyed()),
            item: row.parsed(Item::new)?.unwrap_or_else(Item::none),
            part: row.get::<Option<i16>>()?.and_then(SpendPart::numbered),
            amount: row.parsed(str::parse::<i128>)?.unwrap_or(0),
            dead_letters: row.get::<Option<_>>()?.unwrap_or_default(),
        })
    }
}

pub(super) async fn of_player(link: &Link, player: &PlayerId) -> Result<Vec<ItemTotal>, TransactionError> {
    link.run("read the ledger", PLANNING).await?;
    let read = |row: &mut Fields<'_>| Sum::read(row, *player);
    let sums = link
        .select(include_str!("sql/totals.sql"), &[&player.key()], read)
        .await?;
    let mut totals = Totals::default();
    for sum in sums.iter().filter(|sum| sum.player.is(*player)) {
        totals.add(&sum.item, sum.part, sum.amount);
        for ids in sum.dead_letters.chunks(QUERY_ROWS_MAX) {
            for found in Found::all(link, BY_ID, &[&ids]).await? {
                totals.add_owed(&found.record()?);
            }
        }
    }
    Ok(totals.by_item())
}
