//! Reversals and voids. They lock their players and source keys, as claims and applications' voids do, and find their claims.
//! The SQL function `reward_reverse` writes the reversals.

use std::collections::{BTreeMap, BTreeSet};

use super::decode::{Decoded, Fields, column, columns, id_column, millis};
use super::link::{Link, Params};
use super::lookup::Found;
use super::outbox;
use super::transaction_error::TransactionError;
use crate::core::{ReversalOutcome, SourceVoidOutcome, VoidOutcome, reversal};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::records::{SOURCE_VOID_PLAYER, VoidRow, source_void_key};
use crate::store::rules::bundle_events;
use crate::store::{ArchivedClaim, ReversalRequest, corrupt};
use crate::types::{ClaimId, PlayerId, Reason, Receipt, Reversal, SourceVoid, UnixMillis, Void};

pub(super) const VOIDS: &str =
    "SELECT player_id, event_key, player_text, reward_event_id, at_ms, reason FROM reward_void";
const INSERT_VOIDS: &str = "INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason) \
     SELECT * FROM unnest($1::bigint[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[]) ON CONFLICT DO NOTHING";
const CHECK_NUMBERING: &str = "SELECT FROM reward_check_numbering()";
const REVERSE: &str = "SELECT reward_reverse($1, $2, $3, reward_wallet() IS NOT NULL)";
const CREDIT: &str = "SELECT FROM reward_credit_closed($1)";
const WRITTEN: &str = "SELECT claim_id, about, state = 'dead' FROM reward_outbox WHERE claim_id = ANY ($1)";
const FIRST_GRANT: &str = "SELECT receipt FROM reward_claim WHERE redeemed_source = $1";
const OF_SOURCE: &str = "SELECT reward_claims_of_source($1)";
const LOCK_PLAYERS: &str = "SELECT FROM reward_lock_subjects($1)";
const LOCK_SOURCE: &str = "SELECT FROM reward_lock_source($1)";
const LOCK_ACTION: &str = "wait for claims";

pub(super) async fn reverse_each(
    link: &Link,
    requests: &[ReversalRequest],
) -> Result<Vec<ReversalOutcome>, TransactionError> {
    lock_players(link, requests.iter().map(|it| it.player.key()).collect()).await?;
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

/// A claim that is named twice is reversed once, and then replayed.
async fn reverse(
    link: &Link,
    wanted: Vec<(Option<Found>, &Reason, UnixMillis)>,
) -> Result<Vec<ReversalOutcome>, TransactionError> {
    let mut new = Vec::new();
    for (found, reason, at) in &wanted {
        let Some((claim, found)) = found.as_ref().and_then(|it| Some((it.receipt.as_ref()?, it))) else {
            continue;
        };
        // SQL refuses this too, but would let a part that is already returned be replayed.
        if claim.is_partial_refund() {
            let problem =
                "a partial refund is reversed only with its purchase; void the source key".to_owned();
            return Err(StorageFailure::SpendNotVoided { problem }.into());
        }
        if found.reversal.is_none() {
            new.push((claim, *reason, *at));
        }
    }
    let made = write(link, &new).await?;
    let mut answered = BTreeSet::new();
    Ok(Vec::from_iter(wanted.into_iter().map(|(found, ..)| {
        let Some(found) = found else {
            return ReversalOutcome::NotFound;
        };
        match made.get(&found.id).cloned() {
            Some(reversal) if answered.insert(found.id) => ReversalOutcome::Reversed(reversal),
            made => made
                .or_else(|| found.current_reversal())
                .map_or(ReversalOutcome::NotFound, ReversalOutcome::Replayed),
        }
    })))
}

/// Reverses claims and credits the wallet. Returns each claim's reversal.
async fn write(
    link: &Link,
    claims: &[(&Receipt, &Reason, UnixMillis)],
) -> Result<BTreeMap<ClaimId, Reversal>, TransactionError> {
    link.rows("check the claim sequence", CHECK_NUMBERING, &[])
        .await?;
    let mut ids = Vec::<i64>::new();
    for run in claims.chunk_by(|a, b| (a.1, a.2) == (b.1, b.2)) {
        let Some((_, reason, at)) = run.first() else {
            continue;
        };
        let claim_ids = Vec::from_iter(run.iter().map(|(claim, ..)| id_column(claim.claim_id())));
        let params: Params<'_> = &[&claim_ids, &reason.as_str(), &millis(*at)];
        for row in link.rows(outbox::CREDIT_WALLET, REVERSE, params).await? {
            ids.push(column(&row, 0)?);
        }
    }
    link.rows(outbox::CREDIT_WALLET, CREDIT, &[&ids]).await?;

    // Of a claim that is named twice, the first request was written.
    let requests = BTreeMap::from_iter(claims.iter().rev().map(|it| (it.0.claim_id(), it)));
    let params: Params<'_> = &[&ids];
    let written = link.select(WRITTEN, params, |row| {
        Ok((row.id()?, row.id()?, row.get::<bool>()?))
    });
    let (mut made, mut dead) = (Vec::new(), Vec::new());
    for (id, about, is_dead) in written.await? {
        match requests.get(&about) {
            Some(&&(claim, reason, at)) if !is_dead => {
                made.push(Reversal::new(claim, id, at, reason.clone()));
            }
            Some(_) | None => dead.push(id_column(id)),
        }
    }
    let owed = outbox::after_credit(link, &dead).await?;
    made.extend(owed.iter().filter_map(Found::current_reversal));
    Ok(made.into_iter().map(|it| (it.claim_id, it)).collect())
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
    lock_players(link, vec![void.player.key()]).await?;
    let earlier = event_void(link, &(void.player, void.event.clone())).await?;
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
    link.rows(LOCK_ACTION, LOCK_SOURCE, &[key]).await?;
    let earlier = source_void(link, key).await?;
    put_voids(link, &[VoidRow::keyed_source(void)]).await?;
    let grants = Found::all(link, OF_SOURCE, &[key]).await?;
    Ok(SourceVoidOutcome {
        reversals: reverse_all(link, grants, &void.reason, void.recorded_at).await?,
        was_voided: earlier.is_some(),
        void: earlier.unwrap_or_else(|| void.clone()),
    })
}

/// Waits for the writes in flight for the players with these keys, and holds back new ones.
async fn lock_players(link: &Link, keys: Vec<i64>) -> Result<(), TransactionError> {
    let subjects = Vec::from_iter(keys.iter().map(i64::to_string));
    link.rows(LOCK_ACTION, LOCK_PLAYERS, &[&subjects]).await.map(drop)
}

pub(super) async fn sources(
    link: &Link,
    keys: &[String],
) -> Result<Vec<(Option<SourceVoid>, Option<Receipt>)>, TransactionError> {
    // LIMIT makes each a lookup by key, and the rows keep the order of the keys.
    let select = format!(
        "SELECT (SELECT receipt FROM reward_claim WHERE redeemed_source = source_key), v.player_id IS NOT NULL, v.* FROM unnest($1::text[], $2::text[]) wanted (source_key, void_key) \
         LEFT JOIN LATERAL ({VOIDS} WHERE player_id = $3 AND event_key = void_key LIMIT 1) v ON true"
    );
    let void_keys = Vec::from_iter(keys.iter().map(|key| source_void_key(key)));
    link.select(&select, &[&keys, &void_keys, &SOURCE_VOID_PLAYER], |row| {
        let first = row.receipt()?;
        Ok(match row.get::<bool>()?.then(|| read_void(row)).transpose()? {
            Some(ArchivedClaim::SourceVoided(void)) => (Some(void), first),
            Some(_) | None => (None, first),
        })
    })
    .await
}

async fn source_void(link: &Link, key: &str) -> Result<Option<SourceVoid>, TransactionError> {
    let stored = stored_void(link, SOURCE_VOID_PLAYER, &source_void_key(key)).await?;
    Ok(match stored {
        Some(ArchivedClaim::SourceVoided(void)) => Some(void),
        Some(_) | None => None,
    })
}

pub(super) async fn event_void(
    link: &Link,
    (player, event): &(PlayerId, RewardEventId),
) -> Result<Option<Void>, TransactionError> {
    Ok(match stored_void(link, player.key(), event.canonical()).await? {
        Some(ArchivedClaim::Voided(void)) => Some(void),
        Some(_) | None => None,
    })
}

async fn stored_void(link: &Link, player: i64, key: &str) -> Result<Option<ArchivedClaim>, TransactionError> {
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

pub(super) async fn first_grant(link: &Link, source_key: &str) -> Result<Option<Receipt>, TransactionError> {
    let mut found = link
        .select(FIRST_GRANT, &[&source_key], |row| row.receipt())
        .await?;
    Ok(found.pop().flatten())
}
