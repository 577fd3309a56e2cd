//! Which players and items the ledger has had.

use super::rows::Rows;
use super::transaction::claim_of;
use crate::error::StorageFailure;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::ItemPage;
use crate::store::schema::{Key, Range, Row};
use crate::types::{ClaimId, PlayerId};

pub(super) fn players(rows: &dyn Rows, players: &[PlayerId]) -> Result<Vec<bool>, StorageFailure> {
    let has_entry = |player: &PlayerId| {
        let first = rows.scan(&Range::Ledger(Some(player.key())), None, 1)?;
        Ok(!first.is_empty())
    };
    players.iter().map(has_entry).collect()
}

/// Reads the entries with the 500 ids before `before`. Every entry has an outbox row under its id.
pub(super) fn items(rows: &dyn Rows, before: ClaimId) -> Result<ItemPage, StorageFailure> {
    let after = before.get().saturating_sub(QUERY_ROWS_MAX as u64 + 1);
    let mut page = ItemPage::default();
    for row in rows.scan(
        &Range::Outbox,
        Some(&Key::Outbox(ClaimId::new(after))),
        QUERY_ROWS_MAX,
    )? {
        let Row::Outbox(id, entry) = &row else {
            return Err(row.unreadable());
        };
        if *id >= before {
            break;
        }
        let claim = claim_of(rows, *id, entry.player, &entry.event)?;
        page.items.extend(claim.map(|claim| claim.item().clone()));
    }
    let last = match page.items.is_empty() {
        true => last_upto(rows, after)?,
        false => after,
    };
    page.next = (last > 0).then(|| ClaimId::new(last).next());
    Ok(page)
}

/// The highest id up to `upto`, or 0. A ledger from PostgreSQL can have gaps of any size, and rows are scanned only forward.
fn last_upto(rows: &dyn Rows, upto: u64) -> Result<u64, StorageFailure> {
    let (mut low, mut high) = (0, upto);
    while low < high {
        let middle = low.midpoint(high);
        let found = rows.scan(&Range::Outbox, Some(&Key::Outbox(ClaimId::new(middle))), 1)?;
        let id = found.first().and_then(|row| row.key().last_id());
        match id.map(ClaimId::get).filter(|id| *id <= high) {
            Some(id) => low = id,
            None => high = middle,
        }
    }
    Ok(low)
}
