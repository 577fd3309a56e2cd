//! Stored rows and their keys. Every row survives a round trip, and fuzzed bytes either decode or are refused.

use std::fmt::Debug;
use std::fs;
use std::path::PathBuf;

use lease_core::{FenceToken, LeaseName};
use proptest::prelude::*;

use super::Archived;
use super::codec::{Record, decode, encode};
use super::outbox_records::{OutboxRow, ReversalRow};
use super::payment_records::PaymentRow;
use super::records::{AttemptRow, FenceRow, HeadRow, ImportRow, LedgerRow};
use super::schema::{Index, Key};
use crate::testing::mutation::{LENGTHS, bent, cases};
use crate::testing::strategies::archived;
use crate::types::{AttemptId, ClaimId, UnixMillis};

/// The row as it is read back.
#[track_caller]
fn stored<R: Record + PartialEq + Debug>(row: &R) -> R {
    let read = decode(&encode(row).unwrap()).unwrap();
    assert_eq!(row, &read);
    read
}

fn say_the_same(row: &Archived) -> Result<(), TestCaseError> {
    match row {
        Archived::Claim(super::ArchivedClaim::Voided(_) | super::ArchivedClaim::SourceVoided(_)) => {
            unreachable!("the strategy has no voids")
        }
        Archived::Claim(super::ArchivedClaim::Granted(claim)) => {
            stored(&LedgerRow::of(&claim.receipt));
            let row = stored(&OutboxRow::of_grant(&claim.receipt, &claim.progress));
            prop_assert_eq!(&row.progress(), &claim.progress);
            if let Some((reversal, _)) = &claim.reversal {
                let row = stored(&ReversalRow::of(reversal));
                prop_assert_eq!(&row.reversal(reversal.claim_id).unwrap(), reversal);
            }
        }
        Archived::Attempt(attempt) => {
            let row = stored(&AttemptRow::of_archived(attempt));
            prop_assert_eq!(&row.body().unwrap(), &attempt.body);
            prop_assert_eq!(
                &row.archived(&attempt.attempt, attempt.token).unwrap().answer,
                &attempt.answer
            );
        }
        Archived::Payment(payment) => {
            let row = stored(&PaymentRow::of(payment));
            prop_assert_eq!(&row.attempt(payment.attempt.clone()).unwrap(), payment);
        }
        Archived::Fence(resource, _) => {
            prop_assert_eq!(
                Key::decode(&Key::Fence(resource.clone()).encode()),
                Key::Fence(resource.clone())
            );
        }
    }
    Ok(())
}

/// What was recorded of every kind of row.
fn recorded() -> Vec<Vec<u8>> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let is_hex = |file: &PathBuf| file.extension().is_some_and(|ending| ending == "hex");
    let mut files: Vec<PathBuf> = files.filter(is_hex).collect();
    // A kept seed is one case on every machine.
    files.sort();
    let row = |file: &PathBuf| hex::decode(fs::read_to_string(file).unwrap().trim_end()).unwrap();
    files.iter().map(row).collect()
}

/// Decodes the bytes as a row, if possible. The row must survive re-encoding unchanged, and must not grow.
fn settled<R: Record + PartialEq + Debug>(bytes: &[u8]) -> Option<R> {
    let row: R = decode(bytes).ok()?;
    // A payment gains one byte for each later version.
    let gained = usize::from(R::VERSION - bytes[0]);
    assert!(encode(&row).unwrap().len() <= bytes.len() + gained);
    Some(stored(&row))
}

/// One of each kind.
fn known_keys() -> Vec<Key> {
    let (player, id, at) = (-42, ClaimId::new(7), UnixMillis::new(5));
    let event = || "week-34:player--42:rank-3".to_owned();
    let attempt = || AttemptId::new("try-1").unwrap();
    let (token, resource) = (
        FenceToken::new(101).unwrap(),
        LeaseName::new("lock:reward").unwrap(),
    );
    let rows = [
        Key::Head(),
        Key::Import(),
        Key::Fence(resource.clone()),
        Key::Claim(player, event()),
        Key::Spelling(player, event()),
        Key::Void(player, event()),
        Key::Source(event()),
        Key::Ledger(player, id),
        Key::Outbox(id),
        Key::Reversal(id),
        Key::Attempt(attempt(), Some(token)),
        Key::Attempt(attempt(), None),
        Key::Payment(attempt()),
    ];
    let entries = [
        Index::Refusal(at, attempt(), Some(token)),
        Index::Open(player, id),
        Index::Due(at, player),
        Index::Dead(id),
        Index::ByEvent(event(), id),
        Index::ByToken(resource, token, id),
        Index::ByTime(at, id),
        Index::ByReversalTime(at, id),
        Index::ByOrder("o".repeat(254), attempt()),
        Index::ByOrder("o".repeat(255), attempt()),
        Index::Contradicted(attempt()),
        Index::Unresolved(attempt()),
    ];
    rows.into_iter().chain(entries.map(Key::Index)).collect()
}

#[test]
fn every_kind_of_key_reads_back() {
    for key in known_keys() {
        assert_eq!(Key::decode(&key.encode()), key);
    }
}

proptest! {
    #![proptest_config(cases(2_000))]

    #[test]
    fn any_row_is_stored_as_what_it_says(row in archived()) {
        say_the_same(&row)?;
    }

    #[test]
    fn a_fuzzed_row_is_refused_or_round_trips(bytes in bent(recorded(), LENGTHS)) {
        settled::<HeadRow>(&bytes);
        settled::<ImportRow>(&bytes);
        settled::<LedgerRow>(&bytes);
        if let Some(row) = settled::<FenceRow>(&bytes) {
            let _ = row.state();
        }
        if let Some(row) = settled::<AttemptRow>(&bytes) {
            let _ = (row.archived(&AttemptId::new("a").unwrap(), None), row.outcome(None, None));
        }
        if let Some(row) = settled::<OutboxRow>(&bytes) {
            let progress = row.progress();
            prop_assert_eq!(row.with(&progress).progress(), progress);
        }
        if let Some(row) = settled::<ReversalRow>(&bytes) && let Ok(reversal) = row.reversal(ClaimId::new(7)) {
            prop_assert_eq!(ReversalRow::of(&reversal), row);
        }
        let id = AttemptId::new("pay-1").unwrap();
        if let Some(row) = settled::<PaymentRow>(&bytes) && let Ok(attempt) = row.attempt(id.clone()) {
            prop_assert_eq!(PaymentRow::of(&attempt).attempt(id).unwrap(), attempt);
        }
    }

    #[test]
    fn a_fuzzed_key_round_trips(key in bent(known_keys().iter().map(Key::encode).collect(), LENGTHS)) {
        prop_assert_eq!(Key::decode(&key).encode(), key);
    }
}
