//! Converts formats 2 and 3 to format 4, by adding the indexes of canonical ids and of unresolved payments.
//!
//! The new format number is written first, with a marker, so that an older build cannot add rows in between. Every step can
//! be repeated, and the marker is removed last.

use super::barrier::Barrier;
use super::hold::LogHold;
use super::rows::SledRows;
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::store::keys;
use crate::store::rows::{Overlay, Rows as _};
use crate::store::transaction::{read_first_spelling, read_payment, read_receipt};

/// Rows converted in one commit.
const STEP_ROWS: usize = if cfg!(test) { 4 } else { 4_096 };

type Convert = fn(&mut Overlay<'_>, &[u8]) -> Result<(), StorageFailure>;

/// Finishes the conversion, if one is pending. The database must be durable.
pub(super) fn finish(rows: &SledRows, barrier: &mut Barrier) -> Result<(), StorageFailure> {
    if rows.get(keys::CONVERTING)?.is_none() {
        return Ok(());
    }
    tracing::info!("converting the ledger to format 4");
    let mut hold = LogHold::new(rows.db(), Protections::ALL);
    let steps: [(&[u8], Convert); 3] = [
        (keys::CLAIMS, index_spelling),
        (keys::PAYMENTS, index_order),
        (keys::CONVERTING, |rows, key| {
            rows.remove(key.to_vec());
            Ok(())
        }),
    ];
    for (prefix, convert) in steps {
        let mut after = None;
        loop {
            hold.begin()?;
            let mut found = rows.scan(prefix, after.as_deref(), STEP_ROWS)?;
            let mut changed = Overlay::new(rows);
            for (key, _) in &found {
                match convert(&mut changed, key) {
                    // A corrupt row stays as it is, and the audit reports it.
                    Err(failure) if failure.is_of_one_request() => {}
                    converted => converted?,
                }
            }
            rows.apply(changed.into_writes())?;
            hold.let_go_of_peg();
            barrier.wait(rows.db(), |_| Ok(()))?;
            hold.passed();
            hold.leave();
            if found.len() < STEP_ROWS {
                break;
            }
            after = found.pop().map(|(key, _)| key);
        }
    }
    Ok(())
}

/// Records a non-canonical spelling, unless the event was granted earlier under another one.
fn index_spelling(rows: &mut Overlay<'_>, key: &[u8]) -> Result<(), StorageFailure> {
    let Some((player, event)) = keys::read_claim(key).filter(|(_, event)| !event.is_canonical()) else {
        return Ok(());
    };
    let spelling = keys::spelling(player, &event);
    let first = read_first_spelling(rows, player, &event)?;
    let number = |event| read_receipt(rows, player, event).map(|receipt| receipt.map(|r| r.claim_id()));
    if first.is_none() || number(&event)? < first.as_ref().map_or(Ok(None), number)? {
        rows.put(spelling, event.as_str().into());
    }
    Ok(())
}

fn index_order(rows: &mut Overlay<'_>, key: &[u8]) -> Result<(), StorageFailure> {
    let attempt = keys::read_payment(key).map_or(Ok(None), |attempt| read_payment(rows, &attempt))?;
    if let Some(found) = attempt.as_ref().filter(|found| found.is_unresolved()) {
        rows.put(keys::unresolved(&found.attempt), Vec::new());
    }
    if let Some(found) = attempt.filter(|found| found.order.canonical() != found.order.as_str()) {
        rows.remove(
            [
                keys::by_order(found.order.as_str()),
                found.attempt.as_str().into(),
            ]
            .concat(),
        );
        rows.put(keys::payment_of(&found.order, &found.attempt), Vec::new());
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
            rows.insert(keys::CONVERTING.to_vec(), Vec::new());
        });
        open(dir.path()).close().await.unwrap();
        tamper(dir.path(), |rows| assert_eq!(*rows, complete));
    }
}
