//! The outbox. A transaction that changes a player's open rows locks that player's head first.
//!
//! Triggers maintain the heads. Leasing rows therefore costs the same at any backlog, and claims do not take the
//! publishers' lock. In return, a process that freezes just before its commit blocks those players until the server ends
//! its transaction after 10 s.

use std::collections::BTreeMap;

use super::decode::{Decoded, Fields, column, columns, id_column, millis, part_of, signed};
use super::link::{Link, Params};
use super::lookup::Found;
use super::transaction_error::{TransactionError, failed};
use super::{fences, origin};
use crate::core::delivery;
use crate::limits::{LEASED_ROWS_OF_PLAYER_MAX, QUERY_ROWS_MAX};
use crate::store::{
    AmendRequest, Amended, Deliveries, LeaseRequest, LeasedRows, OutboxQuery, PruneRequest, Pruned,
    SettleRequest, corrupt,
};
use crate::types::{ClaimId, Delivery, DeliveryProgress, DeliveryState, Doubt, Settled, UnixMillis};

/// Only pruning needs the DELETE privilege, so its lack is no fault of the store.
pub(super) const PRUNE: &str = "prune the outbox";
/// This action turns a rejected row into a dead letter, so it refuses only the reversal of a spend, and a partly
/// refunded purchase without a wallet.
pub(super) const CREDIT_WALLET: &str = "credit the wallet";

const OPEN: &str = include_str!("sql/open_rows.sql");
pub(super) const LOCK_HEADS: &str = "SELECT FROM reward_outbox_head \
     WHERE player_id = ANY (ARRAY(SELECT player_id FROM reward_outbox WHERE claim_id = ANY ($1))) \
     ORDER BY player_id FOR UPDATE";
const CREDIT: &str = "SELECT reward_wallet() IS NOT NULL FROM reward_credit_outbox($1)";
const HAS_WALLET: &str = "SELECT WHERE reward_wallet() IS NOT NULL";
const LOCK_PLAYER: &str =
    "SELECT reward_lock_subject(player_id::text) FROM reward_outbox WHERE claim_id = $1";
const LOCK_ROW: &str = "SELECT FROM reward_outbox WHERE claim_id = $1 FOR UPDATE";
const FRONT: &str = "SELECT due_ms FROM reward_outbox_head WHERE player_id = $1";
const ALL: &str = "(SELECT claim_id FROM reward_claim WHERE claim_id > $1 ORDER BY 1 LIMIT $2) UNION ALL \
     (SELECT reversal_id FROM reward_reversal WHERE reversal_id > $1 ORDER BY 1 LIMIT $2) ORDER BY 1 LIMIT $2";
const DEAD: &str =
    "SELECT claim_id FROM reward_outbox WHERE state = 'dead' AND claim_id > $1 ORDER BY 1 LIMIT $2";
const UNPRUNED: &str = "SELECT claim_id FROM reward_outbox WHERE claim_id > $1 ORDER BY 1 LIMIT $2";

/// Leases an equal share of the batch to each partition, then the remainder to partitions that have more rows.
pub(super) async fn lease(link: &Link, request: &LeaseRequest) -> Result<LeasedRows, TransactionError> {
    let (mut leased, mut parts) = (LeasedRows::default(), Vec::new());
    let guards = Vec::from_iter(request.shares.iter().map(|share| share.guard.as_ref()));
    for (share, is_current) in request
        .shares
        .iter()
        .zip(fences::pass_guards(link, &guards).await?)
    {
        match is_current {
            true => parts.push(share.partition.get().cast_signed()),
            false => leased.lost.push(share.partition),
        }
    }
    if !origin::prepare_lease(link).await? {
        return Ok(leased);
    }
    let (mut passed, mut quota) = (Vec::<i64>::new(), request.rows_max.div_ceil(parts.len().max(1)));
    while let left @ 1.. = request.rows_max.saturating_sub(leased.deliveries.len()) {
        let (at, of_player) = (millis(request.at), signed(LEASED_ROWS_OF_PLAYER_MAX.min(quota)));
        let params: Params<'_> = &[&parts, &at, &of_player, &signed(quota), &signed(left), &passed];
        let read = |row: &mut Fields<'_>| Ok((row.get::<i64>()?, row.get::<i64>()?));
        let due = link
            .select(include_str!("sql/lock_due_heads.sql"), params, read)
            .await?;
        if due.is_empty() {
            break;
        }
        // A statement of its own, so that it sees all that was committed before the heads were locked.
        let [players, counts] = columns!(due, |it| [it.0, it.1]);
        let rows = link
            .rows("read the outbox", &Found::query(OPEN), &[players, counts, &0_i64])
            .await?;
        let mut queues: BTreeMap<i64, Vec<_>> = BTreeMap::new();
        for row in &rows {
            let found = Found::read(&mut Fields::of(row)).and_then(Found::listed);
            queues.entry(column(row, row.len() - 1)?).or_default().push(found);
        }
        for queue in queues.into_values() {
            match queue.into_iter().collect::<Decoded<Vec<_>>>() {
                Ok(queue) => queue
                    .into_iter()
                    .map_while(|(row, grant)| request.apply(row, grant.map(|grant| grant.progress)))
                    .for_each(|row| leased.add(row)),
                Err(failure) => leased.unreadable.push(failure.to_string()),
            }
        }
        passed.extend(due.iter().map(|(player, _)| *player));
        quota = request.rows_max;
    }
    leased.deliveries.sort_by_key(|row| row.id);
    leased.unsent.sort_by_key(|row| row.id);
    put(link, &[leased.deliveries.as_slice(), &leased.unsent].concat()).await?;
    if !leased.deliveries.is_empty() {
        origin::confirm(link, request.at).await?;
    }
    Ok(leased)
}

pub(super) async fn settle(link: &Link, request: &SettleRequest) -> Result<Vec<Settled>, TransactionError> {
    let ids = columns!(request.settlements, |it| [id_column(it.id)]);
    link.rows("lock the outbox heads", LOCK_HEADS, &ids).await?;
    record(link, request).await
}

/// Settles the rows of the players whose heads can be locked at once.
pub(super) async fn try_settle(
    link: &Link,
    request: &SettleRequest,
) -> Result<Vec<Option<Settled>>, TransactionError> {
    let ids = columns!(request.settlements, |it| [id_column(it.id)]);
    let skipped = link
        .select(include_str!("sql/lock_free_heads.sql"), &ids, |row| row.id())
        .await?;
    let mut locked = request.clone();
    locked.settlements.retain(|it| !skipped.contains(&it.id));
    let mut answers = record(link, &locked).await?.into_iter();
    Ok(Vec::from_iter(request.settlements.iter().map(
        |it| match skipped.contains(&it.id) {
            true => None,
            false => answers.next(),
        },
    )))
}

/// Requires the locks of the rows' heads.
async fn record(link: &Link, request: &SettleRequest) -> Result<Vec<Settled>, TransactionError> {
    let ids = columns!(request.settlements, |it| [id_column(it.id)]);
    let found = Found::all(link, "SELECT unnest($1::bigint[])", &ids).await?;
    let (mut answers, mut changed) = (Vec::new(), BTreeMap::new());
    for (settlement, found) in request.settlements.iter().zip(found) {
        let row = changed
            .get(&settlement.id)
            .cloned()
            .or_else(|| found.deliveries().0);
        answers.push(
            match row.map(|row| (request.apply(settlement, &row.progress), row)) {
                None => Settled::Missing,
                Some((None, _)) => Settled::Superseded,
                Some((Some(progress), row)) => {
                    changed.insert(row.id, Delivery { progress, ..row });
                    Settled::Done
                }
            },
        );
    }
    put(link, &Vec::from_iter(changed.into_values())).await?;
    Ok(answers)
}

pub(super) async fn amend(link: &Link, request: &AmendRequest) -> Result<Amended, TransactionError> {
    // The wallet may get the row, which needs its player. That lock comes before the others.
    link.rows("lock a player", LOCK_PLAYER, &[&id_column(request.id)])
        .await?;
    // An application may be taking the row.
    link.rows(
        "lock the outbox heads",
        LOCK_HEADS,
        &[&vec![id_column(request.id)]],
    )
    .await?;
    link.rows("lock an outbox row", LOCK_ROW, &[&id_column(request.id)])
        .await?;
    let found = Found::all(link, "SELECT $1::bigint", &[&id_column(request.id)])
        .await?
        .pop();
    let is_reversed = found.as_ref().is_some_and(|found| found.reversal.is_some());
    let Some((Some(row), other)) = found.map(Found::deliveries) else {
        return Ok(Amended::NotFound);
    };
    if is_reversed && row.reversal.is_none() && other.is_none() {
        return Err(corrupt("reversal", row.id, "its outbox row is missing").into());
    }
    // Its target may have written to the table that the wallet function now credits.
    if matches!(row.progress.state(), DeliveryState::Delivered { .. })
        && !link.rows("read the settings", HAS_WALLET, &[]).await?.is_empty()
    {
        return Ok(Amended::Refused(row));
    }
    let front = link
        .select(FRONT, &[&row.receipt.player().key()], |row| row.time())
        .await?;
    let (mut amended, changed) = request.apply(row, other, front.into_iter().flatten().next());
    if let Amended::Done(row) = &mut amended
        && let Some(reversal) = &mut row.reversal
    {
        reversal.owed = reversal.owed.take().filter(|_| row.progress.is_dead());
    }
    put(link, &changed).await?;
    let ids = Vec::from_iter(changed.iter().map(|row| id_column(row.id)));
    if !credit(link, &ids).await? {
        return Ok(amended);
    }
    let current = after_credit(link, &ids).await?.into_iter().next();
    let current = current.map(Found::listed).transpose()?;
    Ok(current.map_or(amended, |(row, _)| Amended::Done(row)))
}

/// Passes the open rows among `ids` to the wallet, and returns whether there is one. It fails unless each spend among them is
/// reversed whole.
async fn credit(link: &Link, ids: &[i64]) -> Result<bool, TransactionError> {
    let result = link.rows(CREDIT_WALLET, CREDIT, &[&ids]).await?;
    Ok(result.first().map_or(Ok(false), |row| column(row, 0))?)
}

/// Reads rows that were to be credited, and logs the dead letters.
pub(super) async fn after_credit(link: &Link, ids: &[i64]) -> Result<Vec<Found>, TransactionError> {
    let current = Found::all(link, "SELECT unnest($1::bigint[])", &[&ids]).await?;
    for found in &current {
        let (row, _) = found.clone().listed()?;
        if let DeliveryState::Dead { .. } = row.progress.state() {
            tracing::warn!(id = %row.id, cause = row.progress.note.as_str(), "an entry became a dead letter");
        }
    }
    Ok(current)
}

/// Prunes the delivered grants among the next rows. One that is corrupt or disagrees with its claim stays, for the audit.
pub(super) async fn prune(link: &Link, request: &PruneRequest) -> Result<Pruned, TransactionError> {
    let params: Params<'_> = &[&id_column(request.after), &signed(QUERY_ROWS_MAX)];
    let rows = link.rows(PRUNE, &Found::query(UNPRUNED), params).await?;
    let old = Vec::from_iter(rows.iter().filter_map(|row| {
        let row = Found::read(&mut Fields::of(row)).ok()?.deliveries().0?;
        let at = delivery::prunable(&row.progress, request.before)?;
        row.reversal.is_none().then_some((row, at))
    }));
    if let Some(latest) = old.iter().map(|(_, at)| *at).max() {
        put_pruned(link, &Vec::from_iter(old.iter().map(|(row, _)| (row, latest)))).await?;
        let delete = "DELETE FROM reward_outbox WHERE claim_id = ANY ($1) RETURNING true";
        let ids = columns!(old, |it| [id_column(it.0.id)]);
        if link.rows(PRUNE, delete, &ids).await?.len() != old.len() {
            let problem = "not every row was deleted; check the table's row-level security policies";
            return Err(failed(PRUNE, problem).into());
        }
    }
    let last = rows.last().filter(|_| rows.len() == QUERY_ROWS_MAX);
    let next = last.map(|row| column::<i64>(row, row.len() - 1)).transpose()?;
    Ok(Pruned {
        rows: old.len(),
        next: next.map(|id| ClaimId::new(id.cast_unsigned())),
    })
}

pub(super) async fn list(
    link: &Link,
    (query, after, rows_max): &(OutboxQuery, Option<ClaimId>, usize),
) -> Result<Deliveries, TransactionError> {
    let (after, limit) = (id_column(*after), signed(*rows_max));
    let (ids, params): (_, Params<'_>) = match query {
        OutboxQuery::All => (ALL, &[&after, &limit]),
        OutboxQuery::Dead => (DEAD, &[&after, &limit]),
        OutboxQuery::OpenOf(player) => (OPEN, &[&vec![player.key()], &vec![limit], &after]),
    };
    let found = Found::all(link, ids, params).await?;
    let next = found
        .last()
        .filter(|_| found.len() == *rows_max)
        .map(|last| last.id);
    let mut deliveries = Vec::new();
    for found in found {
        deliveries.extend(match query {
            OutboxQuery::All => found.deliveries().0,
            OutboxQuery::Dead => Some(found.listed()?.0),
            OutboxQuery::OpenOf(player) => {
                Some(found.listed()?.0).filter(|it| it.receipt.player().is(*player))
            }
        });
    }
    Ok(Deliveries { deliveries, next })
}

/// Inserts or updates outbox rows.
pub(super) async fn put(link: &Link, rows: &[Delivery]) -> Result<(), TransactionError> {
    if rows.is_empty() {
        return Ok(());
    }
    let rows = Vec::from_iter(rows.iter().map(|row| match row.progress.state() {
        DeliveryState::Pending { .. } => (row, None, None),
        DeliveryState::Leased { owner, since, .. } => (row, Some((owner.as_str(), *since)), None),
        DeliveryState::Delivered { at } | DeliveryState::Dead { at } | DeliveryState::Discarded { at } => {
            (row, None, Some(*at))
        }
    }));
    let params = columns!(rows, |it| [
        id_column(it.0.id),
        it.0.receipt.player().key(),
        it.0.receipt.event().as_str(),
        id_column(it.0.receipt.claim_id()),
        part_of(it.0.receipt.player()),
        it.0.progress.state().name(),
        delivery::due(&it.0.progress).map(millis),
        it.1.map(|(owner, _)| owner),
        it.1.map(|(_, since)| millis(since)),
        it.2.map(millis),
        signed(it.0.progress.epoch),
        signed(it.0.progress.tries),
        it.0.progress.first_sent.map(millis),
        it.0.progress.doubt == Doubt::Unknown,
        it.0.progress.note.as_str(),
        it.0.progress.resend_reason.as_ref().map(|it| it.as_str()),
    ]);
    link.rows("write the outbox", include_str!("sql/put_outbox.sql"), &params)
        .await
        .map(drop)
}

/// Records rows as pruned, each with the time by which it was delivered.
pub(super) async fn put_pruned(
    link: &Link,
    rows: &[(&Delivery, UnixMillis)],
) -> Result<(), TransactionError> {
    let params = columns!(rows, |it| [
        id_column(it.0.id),
        millis(it.1),
        it.0.progress.note.as_str() == DeliveryProgress::CREDITED
    ]);
    link.rows(PRUNE, include_str!("sql/put_pruned.sql"), &params)
        .await
        .map(drop)
}
