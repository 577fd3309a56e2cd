//! Stored rows and their keys: any row is stored as what it says, and bent bytes are refused or read as something.

use std::fmt::Debug;
use std::fs;
use std::path::PathBuf;

use lease_core::{FenceToken, LeaseName};
use proptest::prelude::*;

use super::codec::{Record, decode, encode};
use super::outbox_records::{OutboxRow, ReversalRow};
use super::payment_records::PaymentRow;
use super::records::{AttemptRow, FenceRow, HeadRow, ImportRow, LedgerRow};
use super::{Archived, keys};
use crate::event_id::RewardEventId;
use crate::testing::mutation::{LENGTHS, bent, cases};
use crate::testing::strategies::archived;
use crate::types::{AttemptId, ClaimId, PlayerId, UnixMillis};

/// The row as it is read back.
#[track_caller]
fn stored<R: Record + PartialEq + Debug>(row: &R) -> R {
    let read = decode(&encode(row).unwrap()).unwrap();
    assert_eq!(row, &read);
    read
}

fn say_the_same(row: &Archived) -> Result<(), TestCaseError> {
    match row {
        Archived::Claim(super::ArchivedClaim::Voided(_)) => unreachable!("the strategy has no voids"),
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
            prop_assert_eq!(&row.archived_answer().unwrap(), &attempt.answer);
        }
        Archived::Payment(payment) => {
            let row = stored(&PaymentRow::of(payment));
            prop_assert_eq!(&row.attempt(payment.attempt.clone()).unwrap(), payment);
        }
        Archived::Fence(resource, _) => {
            prop_assert_eq!(keys::read_fence(&keys::fence(resource)), Some(resource.clone()));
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

/// The row, if the bytes are read as one; they then say the same once they are written anew, and are no more.
fn settled<R: Record + PartialEq + Debug>(bytes: &[u8]) -> Option<R> {
    let row: R = decode(bytes).ok()?;
    // A payment of version 1 gains one byte.
    let gained = usize::from(bytes[0] != R::VERSION);
    assert!(encode(&row).unwrap().len() <= bytes.len() + gained);
    Some(stored(&row))
}

fn known_keys() -> Vec<Vec<u8>> {
    let (player, id, at) = (PlayerId::new(-42), ClaimId::new(7), UnixMillis::new(5));
    let event = RewardEventId::parse("week-34:player--42:rank-3").unwrap();
    let attempt = AttemptId::new("try-1").unwrap();
    let token = FenceToken::new(101).ok();
    vec![
        keys::fence(&LeaseName::new("lock:reward").unwrap()),
        keys::claim(player, &event),
        keys::ledger(player, id),
        keys::outbox(id),
        keys::attempt(&attempt, token),
        keys::attempt(&attempt, None),
        keys::refusal(at, &attempt, token),
        keys::payment(&attempt),
    ]
}

/// The key of what `key` says, if it says something.
fn key_again(key: &[u8]) -> Option<Vec<u8>> {
    match key.first()? {
        b'f' => Some(keys::fence(&keys::read_fence(key)?)),
        b'c' => keys::read_claim(key).map(|(player, event)| keys::claim(player, &event)),
        b'l' => keys::read_ledger(key).map(|(player, id)| keys::ledger(player, id)),
        b'o' => Some(keys::outbox(keys::read_outbox(key)?)),
        b'a' => keys::read_attempt(key).map(|(attempt, token)| keys::attempt(&attempt, token)),
        b'r' => keys::read_refusal(key).map(|(at, attempt, token)| keys::refusal(at, &attempt, token)),
        b'p' => Some(keys::payment(&keys::read_payment(key)?)),
        _ => None,
    }
}

proptest! {
    #![proptest_config(cases(2_000))]

    #[test]
    fn any_row_is_stored_as_what_it_says(row in archived()) {
        say_the_same(&row)?;
    }

    #[test]
    fn a_bent_row_is_refused_or_read_as_something(bytes in bent(recorded(), LENGTHS)) {
        settled::<HeadRow>(&bytes);
        settled::<ImportRow>(&bytes);
        settled::<LedgerRow>(&bytes);
        if let Some(row) = settled::<FenceRow>(&bytes) {
            let _ = row.state();
        }
        if let Some(row) = settled::<AttemptRow>(&bytes) {
            let _ = (row.body(), row.archived_answer(), row.outcome(None, None));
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
    fn a_bent_key_is_refused_or_that_of_what_it_says(key in bent(known_keys(), LENGTHS)) {
        if let Some(again) = key_again(&key) {
            prop_assert_eq!(again, key);
        }
    }
}
