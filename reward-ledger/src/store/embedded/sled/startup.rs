//! The passes over the stored rows when a ledger opens: converting an older format, and loading the in-memory index.
//!
//! Formats 2 to 4 lack the indexes of canonical ids or of unresolved payments, and store [`Index::Due`]. The new format
//! number is written first, with a marker, so that an older build cannot add rows in between. Every step can be repeated,
//! and the marker is removed last.

use std::panic::resume_unwind;
use std::sync::mpsc;
use std::thread;

use super::barrier::Barrier;
use super::failed;
use super::grant::GRANTS;
use super::hold::LogHold;
use super::loader::Loader;
use super::rows::SledRows;
use super::tree::Tree;
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::embedded::rows::Overlay;
use crate::store::embedded::transaction::{listed_payment, read_first_spelling, read_receipt};
use crate::store::schema::{Index, Key, Row};
use crate::store::split_failure;
use crate::types::PlayerId;

pub(super) const CONVERTING: &[u8] = b"mconverting";
/// Rows read between two barriers.
const STEP_ROWS: usize = if cfg!(test) { 64 } else { 4_096 };
/// Steps that may wait to be indexed. They keep the reader busy while a run is sorted.
const STEPS_AHEAD: usize = 4;

type Convert = fn(&mut Overlay<'_>, Row) -> Result<(), StorageFailure>;

/// Finishes the conversion, if one is pending. The database must be durable.
pub(super) fn convert(rows: &mut SledRows, barrier: &mut Barrier) -> Result<(), StorageFailure> {
    if rows.tree().get(CONVERTING)?.is_none() {
        return Ok(());
    }
    tracing::info!("converting the ledger to format 5");
    let remove: Convert = |rows, row| {
        rows.remove(row.key());
        Ok(())
    };
    let steps: [(&[u8], Convert); 4] = [
        (b"c", index_spelling),
        (b"p", index_order),
        (b"h", remove),
        (CONVERTING, remove),
    ];
    let tree = Tree(rows.db().clone());
    for (prefix, convert) in steps {
        walk(&tree, barrier, prefix, |found| {
            let mut changed = Overlay::new(rows);
            for (key, value) in &found {
                // A corrupt row stays as it is, and the audit reports it.
                let _corrupt = split_failure(convert(&mut changed, Row::decode(key, value)))?;
            }
            rows.apply(changed.into_writes())
        })?;
    }
    Ok(())
}

/// Loads the index. The database must be durable.
pub(super) fn load(rows: &mut SledRows, barrier: &mut Barrier) -> Result<(), StorageFailure> {
    let (tree, mut loader) = (Tree(rows.db().clone()), Loader::default());
    load_grants(rows, barrier, &mut loader)?;
    walk(&tree, barrier, b"q", |found| {
        found
            .iter()
            .try_for_each(|(key, _)| rows.load_open(key, &mut loader))
    })?;
    held(&tree.0, barrier, || rows.finish_loading(loader))
}

/// Indexes the grants while another thread reads them. Only that thread uses the database.
fn load_grants(
    rows: &mut SledRows,
    barrier: &mut Barrier,
    loader: &mut Loader,
) -> Result<(), StorageFailure> {
    let tree = Tree(rows.db().clone());
    let (sender, steps) = mpsc::sync_channel(STEPS_AHEAD);
    let read = move || {
        walk(&tree, barrier, GRANTS, |found| {
            // If indexing has failed, it reports why.
            let _unwanted = sender.send(found);
            Ok(())
        })
    };
    thread::scope(|scope| {
        let reader = thread::Builder::new().name("ledger-reader".to_owned());
        let reader = reader
            .spawn_scoped(scope, read)
            .map_err(failed("start a thread"))?;
        let indexed = steps
            .into_iter()
            .try_for_each(|found| rows.load_grants(&found, loader));
        reader.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        indexed
    })
}

/// Passes all stored rows with a prefix to `step`, some at a time.
fn walk(
    tree: &Tree,
    barrier: &mut Barrier,
    prefix: &[u8],
    mut step: impl FnMut(Vec<(::sled::IVec, ::sled::IVec)>) -> Result<(), StorageFailure>,
) -> Result<(), StorageFailure> {
    let mut after: Option<::sled::IVec> = None;
    loop {
        after = held(&tree.0, barrier, || {
            let found = tree.scan(prefix, after.as_deref(), STEP_ROWS)?;
            let last = found.get(STEP_ROWS - 1).map(|(key, _)| key.clone());
            step(found)?;
            Ok(last)
        })?;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Runs `work` under a hold on the log, which even reads need, and makes it durable.
fn held<T>(
    db: &::sled::Db,
    barrier: &mut Barrier,
    work: impl FnOnce() -> Result<T, StorageFailure>,
) -> Result<T, StorageFailure> {
    let mut hold = LogHold::new(db, Protections::ALL);
    hold.begin()?;
    let done = split_failure(work())?;
    hold.drain()?;
    barrier.wait(db, |_| Ok(()))?;
    hold.leave();
    done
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

    use super::super::corrupt_tests::tamper;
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
