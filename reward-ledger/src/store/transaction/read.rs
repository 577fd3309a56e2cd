//! Reading rows back as what they mean.

use lease_core::LeaseName;

use crate::error::{Cause, StorageFailure};
use crate::event_id::RewardEventId;
use crate::store::codec::{self, Record};
use crate::store::outbox_records::{OutboxRow, ReversalRow, SubjectRow};
use crate::store::records::{FenceRow, HeadRow, InvalidRow, SourceRow, VoidRow};
use crate::store::rows::Rows;
use crate::store::{ClaimRecord, keys};
use crate::types::{ClaimId, Delivery, FenceState, PlayerId, Receipt, Reversal, Void};

/// Where the ledger stands.
pub(crate) fn read_head(rows: &dyn Rows) -> Result<HeadRow, StorageFailure> {
    Ok(read(rows, keys::HEAD)?.unwrap_or_default())
}

/// The receipt under a player's key and event. It can be that of another player with the same key.
pub(crate) fn read_receipt(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Receipt>, StorageFailure> {
    let key = keys::claim(player, event);
    rows.get(&key)?
        .map(|value| Receipt::from_bytes(value).map_err(|source| corrupt("claim", &key, source)))
        .transpose()
}

/// The spelling under which a player's event was first granted.
pub(crate) fn read_first_spelling(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<RewardEventId>, StorageFailure> {
    let key = keys::spelling(player, event);
    if let Some(value) = rows.get(&key)? {
        let text = std::str::from_utf8(&value).map_err(|source| corrupt("spelling", &key, source))?;
        let first = RewardEventId::stored(text).map_err(|source| corrupt("spelling", &key, source))?;
        return Ok(Some(first));
    }
    let canonical = event.to_canonical();
    Ok(rows.get(&keys::claim(player, &canonical))?.map(|_| canonical))
}

/// The player's own receipt of an event under this spelling, or else under the first one.
pub(crate) fn find_receipt(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Receipt>, StorageFailure> {
    let mut receipt = read_receipt(rows, player, event)?;
    if receipt.is_none()
        && let Some(first) = read_first_spelling(rows, player, &event.of(player))?
    {
        receipt = read_receipt(rows, player, &first)?;
    }
    Ok(receipt.filter(|receipt| receipt.player().is(player)))
}

/// The void under a player's key and event.
pub(crate) fn read_void(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Void>, StorageFailure> {
    let key = keys::void(player, event.canonical());
    let row = read::<VoidRow>(rows, &key)?;
    row.map(|row| row.void().map_err(|source| corrupt(VoidRow::NAME, &key, source)))
        .transpose()
}

/// The player who has redeemed a source key.
pub(crate) fn read_redeemer(
    rows: &dyn Rows,
    source_key: Option<&str>,
) -> Result<Option<PlayerId>, StorageFailure> {
    let Some(key) = source_key.map(keys::source) else {
        return Ok(None);
    };
    let row = read::<SourceRow>(rows, &key)?;
    row.map(|row| PlayerId::stored(&row.player).map_err(|source| corrupt(SourceRow::NAME, &key, source)))
        .transpose()
}

/// What is known of a resource's tokens.
pub(crate) fn read_fence_state(
    rows: &dyn Rows,
    resource: &LeaseName,
) -> Result<Option<FenceState>, StorageFailure> {
    read_fence(rows, resource)?
        .map(|row| fence_state(resource, &row))
        .transpose()
}

pub(crate) fn fence_state(resource: &LeaseName, row: &FenceRow) -> Result<FenceState, StorageFailure> {
    row.state()
        .map_err(|source| corrupt(FenceRow::NAME, &keys::fence(resource), source))
}

pub(crate) fn read_fence(rows: &dyn Rows, resource: &LeaseName) -> Result<Option<FenceRow>, StorageFailure> {
    read(rows, &keys::fence(resource))
}

/// A row by its key.
pub(crate) fn read<T: Record>(rows: &dyn Rows, key: &[u8]) -> Result<Option<T>, StorageFailure> {
    rows.get(key)?.map(|value| decode(key, &value)).transpose()
}

pub(crate) fn decode<T: Record>(key: &[u8], value: &[u8]) -> Result<T, StorageFailure> {
    codec::decode(value).map_err(|source| corrupt(T::NAME, key, source))
}

pub(crate) fn corrupt(record: &'static str, key: &[u8], source: impl Into<Cause>) -> StorageFailure {
    StorageFailure::CorruptRow {
        record,
        key: key.escape_ascii().to_string(),
        source: source.into(),
    }
}

/// The reversal of a claim.
pub(crate) fn read_reversal(rows: &dyn Rows, claim: &Receipt) -> Result<Option<Reversal>, StorageFailure> {
    let key = keys::reversal(claim.claim_id());
    let Some(row) = read::<ReversalRow>(rows, &key)? else {
        return Ok(None);
    };
    let mut reversal = row
        .reversal(claim.claim_id())
        .map_err(|source| corrupt(ReversalRow::NAME, &key, source))?;
    // The row has only the player's key.
    if reversal.player == claim.player().keyed() {
        reversal.player = claim.player();
    }
    Ok(Some(reversal))
}

/// An outbox row with what it is about.
pub(crate) fn join_delivery(
    rows: &dyn Rows,
    id: ClaimId,
    row: &OutboxRow,
) -> Result<Delivery, StorageFailure> {
    let key = keys::outbox(id);
    let bad = |source: InvalidRow| corrupt(OutboxRow::NAME, &key, source);
    let event = row.event().map_err(bad)?;
    let receipt = read_receipt(rows, row.player(), &event)?.ok_or_else(|| bad(InvalidRow::ClaimMissing))?;
    let reversal = match row.subject {
        SubjectRow::Grant => None,
        SubjectRow::Reversal { claim_id } => {
            let reversal = read_reversal(rows, &receipt)?.filter(|it| it.claim_id.get() == claim_id);
            Some(reversal.ok_or_else(|| bad(InvalidRow::ClaimMissing))?)
        }
    };
    Ok(Delivery::new(id, receipt, reversal, row.progress()))
}

/// A claim with what became of it.
pub(crate) fn join_record(rows: &dyn Rows, receipt: Receipt) -> Result<ClaimRecord, StorageFailure> {
    let claim_id = receipt.claim_id();
    let key = keys::outbox(claim_id);
    let row: OutboxRow = read(rows, &key)?
        .ok_or_else(|| corrupt(OutboxRow::NAME, &key, "its claim exists, but the row is missing"))?;
    let reversal = read_reversal(rows, &receipt)?;
    Ok(ClaimRecord::new(receipt, row.progress(), reversal))
}
