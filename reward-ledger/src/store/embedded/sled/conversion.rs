//! Converts the rows of formats 2 to 4.
//!
//! Formats 2 to 4 lack the indexes of canonical ids or of unresolved payments, and store [`Index::Due`]. The new format
//! number is written first, with a marker, so that an older build cannot add rows in between. Every step can be repeated,
//! and the marker is removed last.

use super::database::{Database, FORMAT_KEY};
use super::repair::LOGGED_ROWS;
use super::tree::Tree;
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::embedded::rows::{Overlay, encode_writes};
use crate::store::embedded::transaction::{listed_payment, read_first_spelling, read_receipt};
use crate::store::schema::{Index, Key, Row};
use crate::store::split_failure;
use crate::types::PlayerId;

const CONVERTING: &[u8] = b"mconverting";
/// The oldest format whose rows need no conversion.
const CONVERTED_FORMAT: u32 = 5;

type Convert = fn(&mut Overlay<'_>, Row) -> Result<(), StorageFailure>;

/// Marks a database whose format needs a conversion.
pub(super) fn begin(tree: &Tree, format: u32) -> Result<(), StorageFailure> {
    if format >= CONVERTED_FORMAT {
        return Ok(());
    }
    tree.apply(vec![
        (FORMAT_KEY.to_vec(), Some(CONVERTED_FORMAT.to_be_bytes().to_vec())),
        (CONVERTING.to_vec(), Some(Vec::new())),
    ])
}

/// Finishes a pending conversion, if there is one.
pub(super) fn finish(database: &mut Database) -> Result<(), StorageFailure> {
    if database.tree.get(CONVERTING)?.is_none() {
        return Ok(());
    }
    tracing::info!("converting the ledger to format 5");
    let remove: Convert = |rows, row| {
        rows.remove(row.key());
        Ok(())
    };
    let steps: [(u8, Convert); 3] = [(b'c', index_spelling), (b'p', index_order), (b'h', remove)];
    let mut converted = 0;
    for (kind, convert) in steps {
        database.walk(kind..=kind, |tree, found| {
            let mut changed = Overlay::new(tree);
            for (key, value) in &found {
                converted += 1;
                if converted % LOGGED_ROWS == 0 {
                    tracing::info!(rows = converted, "still converting the ledger");
                }
                // A corrupt row stays as it is, and the audit reports it.
                let _corrupt = split_failure(convert(&mut changed, Row::decode(key, value)))?;
            }
            tree.apply(encode_writes(changed.into_writes())?)
        })?;
    }
    database.held(|tree| tree.apply(vec![(CONVERTING.to_vec(), None)]))
}

/// Records a non-canonical spelling, unless the event was granted earlier under another one.
fn index_spelling(rows: &mut Overlay<'_>, row: Row) -> Result<(), StorageFailure> {
    let Key::Claim(key, text) = row.key() else {
        return Ok(());
    };
    let player = PlayerId::new(key);
    // A receipt's event also knows its player's text id.
    let event = if let Row::Claim(.., receipt) = row {
        receipt.event().clone()
    } else {
        RewardEventId::stored(&text).map_err(|source| row.key().corrupt(source))?
    };
    if event.is_canonical() {
        return Ok(());
    }
    let first = read_first_spelling(rows, player, &event)?;
    let number = |event| read_receipt(rows, player, event).map(|receipt| receipt.map(|r| r.claim_id()));
    if first.is_none() || number(&event)? < first.as_ref().map_or(Ok(None), number)? {
        rows.put(Row::Spelling(key, event.canonical().to_owned(), event));
    }
    Ok(())
}

fn index_order(rows: &mut Overlay<'_>, row: Row) -> Result<(), StorageFailure> {
    let found = listed_payment(rows, &row)?;
    let id = || found.attempt.clone();
    if found.is_unresolved() {
        rows.index(Index::Unresolved(id()), true);
    }
    if found.order.canonical() != found.order.as_str() {
        rows.index(Index::ByOrder(found.order.as_str().to_owned(), id()), false);
        rows.index(Index::ByOrder(found.order.canonical(), id()), true);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::database::STEP_ROWS;
    use super::super::tests::corrupt::tamper;
    use super::super::tests::{event, open};
    use super::*;
    use crate::types::Claim;

    #[tokio::test]
    async fn an_interrupted_conversion_is_finished_at_the_next_open() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = open(dir.path());
        let fence = lease_core::Fence::new(
            lease_core::LeaseName::new("lock").unwrap(),
            lease_core::FenceToken::new(1).unwrap(),
        );
        for number in 0..3 * STEP_ROWS + 1 {
            let claim = Claim::builder(fence.clone(), 1, event(&format!("s:player-1:Rank-{number}")), 5);
            assert!(ledger.claim(claim.build().unwrap()).await.unwrap().is_accepted());
        }
        ledger.close().await.unwrap();
        let mut complete = BTreeMap::new();
        tamper(dir.path(), |rows| {
            complete = rows.clone();
            for key in complete
                .keys()
                .filter(|key| key.starts_with(b"s"))
                .skip(STEP_ROWS)
            {
                rows.remove(key);
            }
            assert!(rows.len() < complete.len());
            rows.insert(CONVERTING.to_vec(), Vec::new());
        });
        open(dir.path()).close().await.unwrap();
        tamper(dir.path(), |rows| assert_eq!(*rows, complete));
    }
}
