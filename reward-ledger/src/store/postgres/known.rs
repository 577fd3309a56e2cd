//! Which players and items the ledger has had. It calls no function, because a dry run may have a role or a schema without
//! them.

use super::decode::{columns, signed};
use super::link::{Link, Params};
use super::transaction_error::TransactionError;
use crate::store::ItemPage;
use crate::types::{ClaimId, Item, PlayerId};

/// Claims that one page of items covers. The server reads them in a few milliseconds.
const PAGE_CLAIMS: i64 = 10_000;

/// Whole keys are compared, so that `reward_ledger_player` is used, also in a plan that was made for empty tables.
const PLAYERS: &str = "SELECT (SELECT id FROM reward_ledger WHERE (player_id, id) > (key, 0) AND player_id <= key \
       ORDER BY player_id, id LIMIT 1) IS NOT NULL \
     FROM unnest($1::bigint[]) WITH ORDINALITY AS players (key) ORDER BY ordinality";
const ITEMS: &str = "SELECT replace(item, E'cost\\t', ''), min(claim_id), count(*) \
     FROM (SELECT claim_id, item FROM reward_claim WHERE claim_id < $1 ORDER BY claim_id DESC LIMIT $2) newest \
     GROUP BY item";

pub(super) async fn players(link: &Link, players: &[PlayerId]) -> Result<Vec<bool>, TransactionError> {
    let params = columns!(players, |it| [it.key()]);
    link.select(PLAYERS, &params, |row| row.get()).await
}

pub(super) async fn items(link: &Link, before: &ClaimId) -> Result<ItemPage, TransactionError> {
    let params: Params<'_> = &[&signed(before.get()), &PAGE_CLAIMS];
    let groups = link.select(ITEMS, params, |row| {
        Ok((row.parsed(Item::new)?, row.id()?, row.get::<i64>()?))
    });
    let groups = groups.await?;
    let is_full = groups.iter().map(|(.., claims)| claims).sum::<i64>() == PAGE_CLAIMS;
    Ok(ItemPage {
        next: groups
            .iter()
            .map(|(_, oldest, _)| *oldest)
            .min()
            .filter(|_| is_full),
        items: groups.into_iter().filter_map(|(item, ..)| item).collect(),
    })
}
