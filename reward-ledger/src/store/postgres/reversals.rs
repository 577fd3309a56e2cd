//! Reversals and voids. They lock their source keys and players, as claims and applications' voids do.

use std::collections::{BTreeMap, BTreeSet};

use super::decode::{Decoded, Fields, columns, id_column, millis, signed};
use super::link::Link;
use super::lookup::Found;
use super::outbox;
use super::transaction_error::TransactionError;
use crate::core::{NextClaim, ReversalOutcome, SourceVoidOutcome, VoidOutcome, delivery, reversal};
use crate::store::records::{SOURCE_VOID_PLAYER, VoidRow, source_void_key};
use crate::store::rules::bundle_events;
use crate::store::{ArchivedClaim, ReversalRequest, corrupt};
use crate::types::{ClaimId, Delivery, PlayerId, Reason, Receipt, Reversal, SourceVoid, UnixMillis, Void};

pub(super) const VOIDS: &str =
    "SELECT player_id, event_key, player_text, reward_event_id, at_ms, reason FROM reward_void";
const INSERT_VOIDS: &str = "INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason) \
     SELECT * FROM unnest($1::bigint[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[]) ON CONFLICT DO NOTHING";
const DRAW: &str = "SELECT nextval('reward_claim_number') FROM generate_series(1, $1::bigint)";
const REDEEMER: &str =
    "SELECT player_id, coalesce(player_text, player_id::text) FROM reward_claim WHERE redeemed_source = $1";
const OF_SOURCE: &str = "SELECT reward_claims_of_source($1)";
const LOCK_SUBJECTS: &str = "SELECT reward_lock_subject(subject)::text FROM unnest($1::text[]) subject ORDER BY reward_subject_hash(subject)";

pub(super) async fn reverse_each(
    link: &Link,
    requests: &[ReversalRequest],
) -> Result<Vec<ReversalOutcome>, TransactionError> {
    lock(
        link,
        requests.iter().map(|it| it.player.key().to_string()).collect(),
    )
    .await?;
    let events = Vec::from_iter(requests.iter().map(|it| (it.player, it.event.clone())));
    let found = Found::by_event(link, &events).await?.into_iter().zip(requests);
    let wanted = Vec::from_iter(found.map(|(found, it)| {
        (
            Some(found).filter(|found| found.is_of(it.player)),
            &it.reason,
            it.at,
        )
    }));
    reverse(link, wanted).await
}

async fn reverse(
    link: &Link,
    wanted: Vec<(Option<Found>, &Reason, UnixMillis)>,
) -> Result<Vec<ReversalOutcome>, TransactionError> {
    let claims = wanted.iter().filter_map(|it| it.0.as_ref());
    let count = BTreeSet::from_iter(claims.filter(|it| it.reversal.is_none()).map(|it| it.id)).len();
    link.rows(
        "check the claim sequence",
        "SELECT FROM reward_check_numbering()",
        &[],
    )
    .await?;
    let ids = link.select(DRAW, &[&signed(count)], |row| row.id()).await?;
    let (mut outcomes, mut made) = (Vec::new(), BTreeMap::<_, Delivery>::new());
    for (found, reason, at) in wanted {
        let (claim, earlier) = found.map_or((None, None), |it| {
            let earlier = it
                .current_reversal()
                .or_else(|| made.get(&it.id)?.reversal.clone());
            (it.receipt, earlier)
        });
        let claim_id = ids.get(made.len()).copied().unwrap_or(ClaimId::new(0));
        let outcome = reversal::reverse(claim.as_ref(), earlier, reason, NextClaim { claim_id, at });
        if let (ReversalOutcome::Reversed(it), Some(claim)) = (&outcome, claim) {
            made.insert(
                it.claim_id,
                Delivery::new(it.id, claim, Some(it.clone()), delivery::begin(at)),
            );
        }
        outcomes.push(outcome);
    }
    let made = Vec::from_iter(made.into_values());
    if let Some(taken) = put_ledger(link, &made).await?.and_then(|at| made.get(at)) {
        return Err(corrupt(
            "claim",
            taken.receipt.claim_id(),
            "its reversal conflicts with a ledger row",
        )
        .into());
    }
    outbox::put(link, &made).await?;
    let credited = outbox::credit(link, &made).await?;
    let credited = BTreeMap::from_iter(credited.iter().map(|row| (row.id, row)));
    for outcome in &mut outcomes {
        if let ReversalOutcome::Reversed(reversal) | ReversalOutcome::Replayed(reversal) = outcome
            && let Some(current) = credited.get(&reversal.id).and_then(|it| it.current_reversal())
        {
            *reversal = current;
        }
    }
    Ok(outcomes)
}

/// Inserts the ledger rows and reversals that these outbox rows announce. Returns the position of one that conflicts.
pub(super) async fn put_ledger(link: &Link, rows: &[Delivery]) -> Result<Option<usize>, TransactionError> {
    let params = columns!(rows, |it| [
        id_column(it.id),
        id_column(it.receipt.claim_id()),
        it.receipt.player().key(),
        it.receipt.event().as_str(),
        it.receipt.stored_item().to_string(),
        it.receipt.amount().get(),
        millis(
            it.reversal
                .as_ref()
                .map_or(it.receipt.recorded_at(), |it| it.recorded_at)
        ),
        it.reversal.as_ref().map(|it| it.reason.as_str()),
    ]);
    let inserted = link
        .select(include_str!("sql/put_ledger.sql"), &params, |row| row.id())
        .await?;
    let mut inserted = BTreeSet::from_iter(inserted);
    Ok(rows.iter().position(|row| !inserted.remove(&row.id)))
}

async fn reverse_all(
    link: &Link,
    grants: Vec<Found>,
    reason: &Reason,
    at: UnixMillis,
) -> Result<Vec<Reversal>, TransactionError> {
    let wanted = Vec::from_iter(grants.into_iter().map(|found| (Some(found), reason, at)));
    let outcomes = reverse(link, wanted).await?;
    Ok(outcomes
        .into_iter()
        .filter_map(ReversalOutcome::into_reversal)
        .collect())
}

pub(super) async fn void(link: &Link, void: &Void) -> Result<VoidOutcome, TransactionError> {
    let key = void.player.key();
    let earlier = match lock_void(link, &key.to_string(), key, void.event.canonical()).await? {
        Some(ArchivedClaim::Voided(earlier)) => Some(earlier),
        Some(_) | None => None,
    };
    let found = Found::by_event(link, &[(void.player, void.event.clone())])
        .await?
        .pop();
    let granted = found.and_then(|found| found.receipt);
    if let Some(refusal) = reversal::check_void(void, granted.as_ref(), earlier.as_ref()) {
        return Ok(VoidOutcome::Refused(refusal));
    }
    Ok(match (granted, earlier) {
        (Some(receipt), _) => {
            let items = bundle(link, &receipt).await?;
            VoidOutcome::Reversed(reverse_all(link, items, &void.reason, void.recorded_at).await?)
        }
        (None, Some(earlier)) => VoidOutcome::Replayed(earlier),
        (None, None) => {
            put_voids(link, &[VoidRow::keyed(void)]).await?;
            VoidOutcome::Voided(void.clone())
        }
    })
}

pub(super) async fn void_source(
    link: &Link,
    void: &SourceVoid,
) -> Result<SourceVoidOutcome, TransactionError> {
    let key = &void.source_key;
    let earlier = match lock_void(link, key, SOURCE_VOID_PLAYER, &source_void_key(key)).await? {
        Some(ArchivedClaim::SourceVoided(earlier)) => Some(earlier),
        Some(_) | None => None,
    };
    put_voids(link, &[VoidRow::keyed_source(void)]).await?;
    if let Some(player) = redeemer(link, key).await? {
        lock(link, vec![player.key().to_string()]).await?;
    }
    let grants = Found::all(link, OF_SOURCE, &[key]).await?;
    Ok(SourceVoidOutcome {
        reversals: reverse_all(link, grants, &void.reason, void.recorded_at).await?,
        was_voided: earlier.is_some(),
        void: earlier.unwrap_or_else(|| void.clone()),
    })
}

/// Waits for the writes in flight for these players or source keys, and holds back new ones.
async fn lock(link: &Link, subjects: Vec<String>) -> Result<(), TransactionError> {
    link.rows("wait for claims", LOCK_SUBJECTS, &[&subjects])
        .await
        .map(drop)
}

/// Locks a player or source key, and reads the void with this key.
async fn lock_void(
    link: &Link,
    subject: &str,
    player: i64,
    key: &str,
) -> Result<Option<ArchivedClaim>, TransactionError> {
    lock(link, vec![subject.to_owned()]).await?;
    let select = format!("{VOIDS} WHERE player_id = $1 AND event_key = $2");
    Ok(link.select(&select, &[&player, &key], read_void).await?.pop())
}

/// A row of [`VOIDS`].
pub(super) fn read_void(row: &mut Fields<'_>) -> Decoded<ArchivedClaim> {
    let (player, key): (i64, &str) = (row.get()?, row.get()?);
    let void = VoidRow {
        player: row.get()?,
        event: row.get()?,
        at_ms: row.count()?,
        reason: row.get()?,
    };
    void.archived(player, key)
        .map_err(|error| corrupt("void", key, error))
}

/// Stores the voids that are not stored yet.
pub(super) async fn put_voids(link: &Link, rows: &[(i64, String, VoidRow)]) -> Result<(), TransactionError> {
    let params = columns!(rows, |it| [
        it.0,
        &it.1,
        &it.2.player,
        &it.2.event,
        millis(UnixMillis::new(it.2.at_ms)),
        &it.2.reason
    ]);
    link.rows("write a void", INSERT_VOIDS, &params).await.map(drop)
}

/// All items of a claim's bundle, or the claim alone.
async fn bundle(link: &Link, receipt: &Receipt) -> Result<Vec<Found>, TransactionError> {
    let events = bundle_events(receipt).map_err(|error| corrupt("claim", receipt.claim_id(), error))?;
    let wanted = Vec::from_iter(events.iter().map(|(event, _)| (receipt.player(), event.clone())));
    let found = Found::by_event(link, &wanted).await?.into_iter().zip(events);
    Ok(Vec::from_iter(found.filter_map(|(found, (event, place))| {
        let item = found.receipt.as_ref()?;
        (*item.event() == event && item.bundle() == place).then_some(found)
    })))
}

pub(super) async fn rest_of_bundles(
    link: &Link,
    receipts: &[Receipt],
) -> Result<Vec<Vec<Receipt>>, TransactionError> {
    let mut rests = Vec::new();
    for receipt in receipts {
        let items = match receipt.bundle() {
            Some(_) => bundle(link, receipt).await?,
            None => Vec::new(),
        };
        let kept = items.into_iter().filter(|item| item.reversal.is_none());
        rests.push(Vec::from_iter(
            kept.filter_map(|item| item.receipt.filter(|item| item != receipt)),
        ));
    }
    Ok(rests)
}

pub(super) async fn redeemer(link: &Link, source_key: &str) -> Result<Option<PlayerId>, TransactionError> {
    let players = link
        .select(REDEEMER, &[&source_key], |row| {
            let key = row.get()?;
            row.parsed(|text| PlayerId::stored_under(key, text))
        })
        .await?;
    Ok(players.into_iter().flatten().next())
}
