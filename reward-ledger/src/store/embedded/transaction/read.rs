//! Decodes stored rows into the ledger's types.

use lease_core::LeaseName;

use crate::core::refund;
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::ClaimRecord;
use crate::store::embedded::rows::Rows;
use crate::store::outbox_records::{OutboxRow, SubjectRow};
use crate::store::records::{InvalidRow, SOURCE_VOID_PLAYER, source_void_key};
use crate::store::schema::{Key, PlayerKey, Tables as _};
use crate::types::{
    ClaimId, Delivery, Extras, FenceState, PartialRefund, PlayerId, Receipt, Reversal, SourceVoid, Void,
};

/// The receipt under a player's key and event. It can be that of another player with the same key.
pub(crate) fn read_receipt(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Receipt>, StorageFailure> {
    rows.claim(player.key(), event.as_str().to_owned())
}

/// The claim that the ledger row or outbox row `id` names by its player and event.
pub(crate) fn claim_of(
    rows: &dyn Rows,
    id: ClaimId,
    player: PlayerKey,
    event: &str,
) -> Result<Option<Receipt>, StorageFailure> {
    let is_named = |receipt: &Receipt| receipt.player().key() == player && receipt.event().as_str() == event;
    match rows.packed(id)?.map(|packed| packed.receipt).filter(is_named) {
        Some(receipt) => Ok(Some(receipt)),
        None => rows.claim(player, event.to_owned()),
    }
}

/// The spelling under which a player's event was first granted.
pub(crate) fn read_first_spelling(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<RewardEventId>, StorageFailure> {
    if let Some(first) = rows.spelling(player.key(), event.canonical().to_owned())? {
        return Ok(Some(first));
    }
    let canonical = rows.get(&Key::Claim(player.key(), event.canonical().to_owned()))?;
    Ok(canonical.map(|_| event.to_canonical()))
}

/// Like [`read_any_spelling`], but only the player's own receipt.
pub(crate) fn find_receipt(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Receipt>, StorageFailure> {
    Ok(read_any_spelling(rows, player, event)?.filter(|receipt| receipt.player().is(player)))
}

/// Like [`read_receipt`], under this spelling of the event, or else under the first one.
pub(super) fn read_any_spelling(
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
    Ok(receipt)
}

/// The void under a player's key and event.
pub(crate) fn read_void(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
) -> Result<Option<Void>, StorageFailure> {
    let canonical = || event.canonical().to_owned();
    let void = rows
        .void(player.key(), canonical())?
        .map(|row| row.void(player.key()))
        .transpose();
    void.map_err(|source| Key::Void(player.key(), canonical()).corrupt(source))
}

pub(crate) fn read_source_void(
    rows: &dyn Rows,
    source_key: &str,
) -> Result<Option<SourceVoid>, StorageFailure> {
    let row = rows.void(SOURCE_VOID_PLAYER, source_void_key(source_key))?;
    let void = row.map(|row| row.source_void(source_key)).transpose();
    void.map_err(|source| Key::Void(SOURCE_VOID_PLAYER, source_void_key(source_key)).corrupt(source))
}

/// The void that forbids a grant: that of its event, or else that of its source key. A void of `pack#2` concerns another
/// purchase, not the second item of the bundle `pack`.
pub(crate) fn read_void_against(
    rows: &dyn Rows,
    player: PlayerId,
    event: &RewardEventId,
    extras: &Extras,
) -> Result<Option<Void>, StorageFailure> {
    if !extras.is_later_item()
        && let Some(void) = read_void(rows, player, event)?
    {
        return Ok(Some(void));
    }
    let void = extras.source_key.as_ref().map(|key| read_source_void(rows, key));
    Ok(void
        .transpose()?
        .flatten()
        .map(|void| Void::new(player, event, void.recorded_at, void.reason)))
}

/// The player who has redeemed a source key.
pub(crate) fn read_redeemer(
    rows: &dyn Rows,
    source_key: Option<&str>,
) -> Result<Option<PlayerId>, StorageFailure> {
    let Some(key) = source_key else {
        return Ok(None);
    };
    let Some(row) = rows.source(key.to_owned())? else {
        return Ok(None);
    };
    let id_type = rows.settings()?.unwrap_or_default().player_id_type();
    id_type
        .stored(&row.player)
        .map(Some)
        .map_err(|source| Key::Source(key.to_owned()).corrupt(source))
}

/// What is known of a resource's tokens.
pub(crate) fn read_fence_state(
    rows: &dyn Rows,
    resource: &LeaseName,
) -> Result<Option<FenceState>, StorageFailure> {
    let state = rows.fence(resource.clone())?.map(|row| row.state()).transpose();
    state.map_err(|source| Key::Fence(resource.clone()).corrupt(source))
}

/// The outbox row that a key ends with, which must exist.
pub(crate) fn listed_outbox_row(rows: &dyn Rows, key: &Key) -> Result<(ClaimId, OutboxRow), StorageFailure> {
    let id = key.claim_id()?;
    let row = rows.outbox(id)?;
    Ok((id, row.ok_or_else(|| Key::Outbox(id).corrupt("it is missing"))?))
}

/// The reversal of a claim.
pub(crate) fn read_reversal(rows: &dyn Rows, claim: &Receipt) -> Result<Option<Reversal>, StorageFailure> {
    let id = claim.claim_id();
    let Some(row) = rows.reversal(id)? else {
        return Ok(None);
    };
    let mut reversal = row
        .reversal(id)
        .map_err(|source| Key::Reversal(id).corrupt(source))?;
    // The row has only the player's key.
    if reversal.player == claim.player().keyed() {
        reversal.player = claim.player();
    }
    Ok(Some(reversal))
}

/// The reversal of a claim, with what is still owed.
pub(crate) fn join_reversal(rows: &dyn Rows, claim: &Receipt) -> Result<Option<Reversal>, StorageFailure> {
    let Some(reversal) = read_reversal(rows, claim)? else {
        return Ok(None);
    };
    let grant = rows.outbox(claim.claim_id())?.map(|row| row.progress());
    let problem = rows
        .outbox(reversal.id)?
        .and_then(|row| row.progress().owed_because(grant.as_ref()));
    let parts = problem.as_ref().map(|_| read_parts(rows, claim)).transpose()?;
    let refunded = refund::taken(&parts.unwrap_or_default());
    Ok(Some(reversal.owing(claim, refunded, problem)))
}

/// What partial refunds have taken of a claim, oldest first. They are returned exactly if the claim is reversed.
pub(super) fn read_parts(rows: &dyn Rows, claim: &Receipt) -> Result<Vec<Receipt>, StorageFailure> {
    let mut parts = Vec::new();
    while claim.source_once() {
        let event = PartialRefund::part_event(claim, parts.len() + 1);
        let event = event.map_err(|source| Key::claim(claim.player(), claim.event()).corrupt(source))?;
        match read_receipt(rows, claim.player(), &event)? {
            Some(part) => parts.push(part),
            None => break,
        }
    }
    Ok(parts)
}

/// Whether a claim's own entry or its reversal counts toward the balance. A return counts with the reversal of its purchase.
pub(crate) fn is_applied(rows: &dyn Rows, claim: &Receipt, id: ClaimId) -> Result<bool, StorageFailure> {
    let is_return = claim.is_partial_refund() && id != claim.claim_id();
    let purchase = PartialRefund::claim_of(claim.event()).filter(|_| is_return);
    let rest = purchase.map(|it| rows.reversal(it)).transpose()?.flatten();
    let row = rows.outbox(rest.map_or(id, |rest| ClaimId::new(rest.id)))?;
    Ok(row.is_none_or(|row| row.progress().is_delivered()))
}

/// An outbox row with what it is about.
pub(crate) fn join_delivery(
    rows: &dyn Rows,
    id: ClaimId,
    row: &OutboxRow,
) -> Result<Delivery, StorageFailure> {
    let missing = || Key::Outbox(id).corrupt(InvalidRow::ClaimMissing);
    let receipt = claim_of(rows, id, row.player, &row.event)?.ok_or_else(missing)?;
    let reversal = match row.subject {
        SubjectRow::Grant => None,
        SubjectRow::Reversal { claim_id } => {
            let reversal = join_reversal(rows, &receipt)?.filter(|it| it.claim_id.get() == claim_id);
            Some(reversal.ok_or_else(missing)?)
        }
    };
    Ok(Delivery::new(id, receipt, reversal, row.progress()))
}

/// A claim with what became of it.
pub(crate) fn join_record(rows: &dyn Rows, receipt: Receipt) -> Result<ClaimRecord, StorageFailure> {
    let (_, row) = listed_outbox_row(rows, &Key::Outbox(receipt.claim_id()))?;
    let reversal = join_reversal(rows, &receipt)?;
    Ok(ClaimRecord::new(receipt, row.progress(), reversal))
}
