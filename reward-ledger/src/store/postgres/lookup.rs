//! Reads claims with their outbox rows and reversals. Every such read is one query, over a subquery that selects the ids.

use super::decode::{Decoded, Fields, INCONSISTENT, columns, id_column, millis, signed, token_column};
use super::link::{Link, Params};
use super::transaction_error::TransactionError;
use super::{balances, settings};
use crate::core::delivery;
use crate::event_id::RewardEventId;
use crate::store::schema::{Index, Key};
use crate::store::{ClaimLines, ClaimRecord, Cursor, HistoryLine, HistoryPosition, Query, Records, corrupt};
use crate::types::{
    ClaimId, Delivery, DeliveryProgress, DeliveryState, Doubt, HistoryEntry, Note, PlayerId, PublisherId,
    Reason, Receipt, Reversal,
};

const ALL: &str = "SELECT claim_id FROM reward_claim WHERE claim_id > $1 ORDER BY claim_id LIMIT $2";
const BY_PLAYER: &str = "SELECT id FROM reward_ledger WHERE (player_id, id) > ($3, $1) AND player_id <= $3 AND amount > 0 \
     ORDER BY player_id, id LIMIT $2";
const HISTORY: &str = "SELECT id FROM reward_ledger WHERE (player_id, id) < ($3, $1) AND player_id >= $3 \
     ORDER BY player_id DESC, id DESC LIMIT $2";
const BY_EVENT: &str = "SELECT claim_id FROM reward_claim WHERE (reward_event_id, claim_id) > ($3, $1) \
     AND reward_event_id <= $3 ORDER BY reward_event_id, claim_id LIMIT $2";
const BY_PREFIX: &str = "SELECT claim_id FROM (SELECT * FROM reward_claim WHERE (reward_event_id, claim_id) > ($3, $1) \
     ORDER BY reward_event_id, claim_id LIMIT $2) c WHERE starts_with(reward_event_id, $4)";
const BY_TOKEN: &str = "SELECT claim_id FROM reward_claim WHERE resource = $3 AND (fence_token, claim_id) > ($4, $1) \
     AND fence_token <= $5 ORDER BY fence_token, claim_id LIMIT $2";
const BY_TIME: &str = "SELECT claim_id FROM reward_claim WHERE (recorded_at_ms, claim_id) > ($3, $1) \
     AND recorded_at_ms <= $4 ORDER BY recorded_at_ms, claim_id LIMIT $2";
const BY_REVERSAL_TIME: &str = "SELECT claim_id FROM reward_reversal WHERE (at_ms, claim_id) > ($3, $1) \
     AND at_ms <= $4 ORDER BY at_ms, claim_id LIMIT $2";
const BY_SPELLING: &str = "SELECT coalesce((SELECT claim_id FROM reward_claim_of(player, event)), \
       (SELECT claim_id FROM reward_claim_first(player, canonical))) \
     FROM unnest($1::bigint[], $2::text[], $3::text[]) AS wanted (player, event, canonical) OFFSET 0";

/// What is stored about the id of a claim or reversal. A part is `None` if its row does not exist.
#[derive(Debug, Clone)]
pub(super) struct Found {
    pub(super) id: ClaimId,
    pub(super) receipt: Option<Receipt>,
    pub(super) progress: Option<DeliveryProgress>,
    pub(super) reversal: Option<Reversal>,
    pub(super) reversal_progress: Option<DeliveryProgress>,
    /// The sum of the claim's parts, if its reversal is a dead letter.
    refunded: Option<i64>,
}

impl Found {
    /// A claim that has no other row yet.
    pub(super) fn bare(receipt: Receipt) -> Self {
        Self {
            id: receipt.claim_id(),
            receipt: Some(receipt),
            progress: None,
            reversal: None,
            reversal_progress: None,
            refunded: None,
        }
    }

    /// The query for the ids that `ids` selects. Its further columns come last.
    pub(super) fn query(ids: &str) -> String {
        include_str!("sql/lookup.sql").replace("{ids}", ids)
    }

    pub(super) async fn all(
        link: &Link,
        ids: &str,
        params: Params<'_>,
    ) -> Result<Vec<Self>, TransactionError> {
        link.select(&Self::query(ids), params, Self::read).await
    }

    /// One for each player and event: the claim with this spelling, or else with the first one. It can be that of another
    /// player with the same key.
    pub(super) async fn by_event(
        link: &Link,
        wanted: &[(PlayerId, RewardEventId)],
    ) -> Result<Vec<Self>, TransactionError> {
        Ok(Self::each_by_event(link, wanted)
            .await?
            .into_iter()
            .collect::<Decoded<_>>()?)
    }

    async fn each_by_event(
        link: &Link,
        wanted: &[(PlayerId, RewardEventId)],
    ) -> Result<Vec<Decoded<Self>>, TransactionError> {
        let wanted = Vec::from_iter(
            wanted
                .iter()
                .map(|(player, event)| (player.key(), event.of(*player))),
        );
        let params = columns!(wanted, |it| [it.0, it.1.as_str(), it.1.canonical()]);
        link.select(&Self::query(BY_SPELLING), &params, |row| Ok(Self::read(row)))
            .await
    }

    pub(super) fn read(row: &mut Fields<'_>) -> Decoded<Self> {
        let receipt = row.receipt()?;
        let claim = receipt.as_ref().map_or(0, |receipt| receipt.claim_id().get());
        Ok(Self {
            progress: progress(row, claim)?,
            reversal: row.reversal(receipt.as_ref())?,
            reversal_progress: progress(row, claim)?,
            refunded: row.get()?,
            id: row.id()?,
            receipt,
        })
    }

    /// The outbox rows of the id itself, and of the reversal or grant that goes with it.
    pub(super) fn deliveries(self) -> (Option<Delivery>, Option<Delivery>) {
        let reversal = self.current_reversal();
        let Some(receipt) = self.receipt else {
            return (None, None);
        };
        let is_grant = receipt.claim_id() == self.id;
        let reversal = reversal.zip(self.reversal_progress);
        let reversal =
            reversal.map(|(it, progress)| Delivery::new(it.id, receipt.clone(), Some(it), progress));
        let grant = self
            .progress
            .map(|progress| Delivery::new(receipt.claim_id(), receipt, None, progress));
        match is_grant {
            true => (grant, reversal),
            false => (reversal.filter(|it| it.id == self.id), grant),
        }
    }

    /// Like [`Found::deliveries`], for an id that is known to be in the outbox.
    pub(super) fn listed(self) -> Decoded<(Delivery, Option<Delivery>)> {
        let (id, (own, other)) = (self.id, self.deliveries());
        Ok((
            own.ok_or_else(|| corrupt("outbox", id, "it refers to a missing claim"))?,
            other,
        ))
    }

    /// The reversal, with what is still owed.
    pub(super) fn current_reversal(&self) -> Option<Reversal> {
        let (reversal, receipt) = self.reversal.clone().zip(self.receipt.as_ref())?;
        let progress = self.reversal_progress.as_ref();
        let problem = progress.and_then(|it| it.owed_because(self.progress.as_ref()));
        Some(reversal.owing(receipt, self.refunded.unwrap_or(0).into(), problem))
    }

    pub(super) fn record(self) -> Decoded<ClaimRecord> {
        let reversal = self.current_reversal();
        match self.receipt.zip(self.progress) {
            Some((receipt, progress)) => Ok(ClaimRecord::new(receipt, progress, reversal)),
            None => Err(corrupt("claim", self.id, "it or its outbox row is missing")),
        }
    }

    pub(super) fn is_of(&self, player: PlayerId) -> bool {
        self.receipt
            .as_ref()
            .is_some_and(|receipt| receipt.player().is(player))
    }
}

fn progress(row: &mut Fields<'_>, claim: u64) -> Decoded<Option<DeliveryProgress>> {
    let Some(state) = row.skip_missing::<&str>(11)? else {
        return Ok(None);
    };
    let (due, owner) = (row.time()?, row.get::<Option<&str>>()?);
    let (lease, ended, is_pruned) = (owner.zip(row.time()?), row.time()?, state == "pruned");
    let state = match (state, due, lease, ended) {
        ("pending", Some(due), None, None) => DeliveryState::Pending { due },
        ("leased", Some(until), Some((owner, since)), None) => {
            let owner = PublisherId::new(owner);
            DeliveryState::Leased { owner, since, until }
        }
        ("delivered" | "pruned", None, None, Some(at)) => DeliveryState::Delivered { at },
        ("dead", None, None, Some(at)) => DeliveryState::Dead { at },
        ("discarded", None, None, Some(at)) => DeliveryState::Discarded { at },
        _ => return Err(corrupt("outbox", claim, INCONSISTENT)),
    };
    let progress = DeliveryProgress {
        state,
        epoch: row.count()?,
        tries: u32::try_from(row.count()?).map_err(|error| corrupt("outbox", claim, error))?,
        first_sent: row.time()?,
        doubt: if row.get()? {
            Doubt::Unknown
        } else {
            Doubt::NotDone
        },
        note: Note::new(row.get::<&str>()?),
        resend_reason: row
            .get::<Option<&str>>()?
            .and_then(|reason| Reason::new(reason).ok()),
    };
    Ok(Some(ended.filter(|_| is_pruned).map_or_else(
        || crate::store::upgrade::outbox_row(progress),
        delivery::pruned,
    )))
}

pub(super) async fn record(
    link: &Link,
    wanted: &(PlayerId, RewardEventId),
) -> Result<Option<ClaimRecord>, TransactionError> {
    let found = Found::by_event(link, std::slice::from_ref(wanted)).await?.pop();
    Ok(found
        .filter(|found| found.is_of(wanted.0))
        .map(Found::record)
        .transpose()?)
}

pub(super) async fn spelled(
    link: &Link,
    events: &[(PlayerId, RewardEventId)],
) -> Result<Vec<ClaimLines>, TransactionError> {
    let mut claims = Vec::new();
    for (found, (player, event)) in Found::by_event(link, events).await?.into_iter().zip(events) {
        let spelling = found.receipt.as_ref().map(|it| it.event().as_str());
        if found.is_of(*player) && spelling == Some(event.as_str()) {
            claims.push(ClaimLines {
                reversal_unconfirmed: found
                    .reversal_progress
                    .as_ref()
                    .and_then(DeliveryProgress::unconfirmed),
                record: found.record()?,
            });
        }
    }
    Ok(claims)
}

/// A player's entries commit in the order of their ids, so no later one can be below the newest of this snapshot.
pub(super) async fn history_end(link: &Link, player: &PlayerId) -> Result<HistoryPosition, TransactionError> {
    let params: Params<'_> = &[&i64::MAX, &1_i64, &player.key()];
    let newest = link.select(HISTORY, params, |row| row.id()).await?.pop();
    Ok(HistoryPosition {
        before: newest.map_or(ClaimId::new(0), ClaimId::next),
        balances: match settings::has_kept_wallet(link).await? {
            true => balances::all(link, player).await?.ok(),
            false => None,
        },
    })
}

pub(super) async fn history(
    link: &Link,
    (player, before, rows_max): &(PlayerId, ClaimId, usize),
) -> Result<Vec<HistoryLine>, TransactionError> {
    let params: Params<'_> = &[&signed(before.get()), &signed(*rows_max), &player.key()];
    let mut entries = Vec::new();
    for found in Found::all(link, HISTORY, params).await? {
        let id = found.id;
        let claim = found
            .receipt
            .ok_or_else(|| corrupt("ledger", id, "its claim is missing"))?;
        let progress = match claim.claim_id() == id {
            true => found.progress,
            false => found.reversal_progress,
        };
        entries.push(HistoryLine {
            entry: HistoryEntry::new(id, &claim, found.reversal.as_ref()),
            unconfirmed: progress.and_then(|it| it.unconfirmed()),
            claim,
        });
    }
    Ok(entries)
}

/// A corrupt receipt counts as missing, because the audit names it.
pub(super) async fn lacking(
    link: &Link,
    receipts: &[Receipt],
) -> Result<Vec<(Receipt, Option<Receipt>)>, TransactionError> {
    let wanted = Vec::from_iter(receipts.iter().map(|it| (it.player(), it.event().clone())));
    let found = Found::each_by_event(link, &wanted).await?;
    Ok(Vec::from_iter(receipts.iter().zip(found).filter_map(
        |(receipt, found)| {
            let held = found
                .ok()
                .and_then(|it| it.receipt)
                .filter(|it| it.event() == receipt.event());
            (held.as_ref() != Some(receipt)).then(|| (receipt.clone(), held))
        },
    )))
}

/// Cursors are the keys that the embedded stores use.
pub(super) async fn find(
    link: &Link,
    (query, after, rows_max): &(Query, Option<Cursor>, usize),
) -> Result<Records, TransactionError> {
    let (range, after) = query.position(after.as_ref());
    let (id, limit) = (
        id_column(after.as_ref().and_then(Key::last_id)),
        signed(*rows_max),
    );
    let (number, text) = match &after {
        Some(Key::Index(Index::ByToken(_, token, _))) => (token_column(*token), None),
        Some(Key::Index(Index::ByTime(at, _) | Index::ByReversalTime(at, _))) => (millis(*at), None),
        Some(Key::Index(Index::ByEvent(event, _))) => (0, Some(event)),
        Some(_) | None => (0, None),
    };
    let (ids, params): (_, Params<'_>) = match query {
        Query::All => (ALL, &[&id, &limit]),
        Query::Player(player) => (BY_PLAYER, &[&id, &limit, &player.key()]),
        Query::Event(event) => (BY_EVENT, &[&id, &limit, &event.as_str()]),
        Query::EventPrefix(prefix) if prefix.contains('\0') => (ALL, &[&id, &0_i64]),
        Query::EventPrefix(prefix) => (BY_PREFIX, &[&id, &limit, text.unwrap_or(prefix), prefix]),
        Query::Resource(name) => (BY_TOKEN, &[&id, &limit, &name.as_bytes(), &number, &i64::MAX]),
        Query::Token(fence) => (
            BY_TOKEN,
            &[
                &id,
                &limit,
                &fence.resource.as_bytes(),
                &token_column(fence.token),
                &token_column(fence.token),
            ],
        ),
        Query::Time { to, .. } => (BY_TIME, &[&id, &limit, &number, &millis(*to)]),
        Query::ReversalTime { to, .. } => (BY_REVERSAL_TIME, &[&id, &limit, &number, &millis(*to)]),
    };
    let mut found = Found::all(link, ids, params).await?;
    let last = found.last().filter(|_| found.len() == *rows_max);
    let reversed = last.and_then(|last| last.reversal.as_ref());
    let reversed = reversed.map(|it| Index::ByReversalTime(it.recorded_at, it.claim_id));
    let next = last.and_then(|last| last.receipt.as_ref()).and_then(|last| {
        let keys = [
            Key::Outbox(last.claim_id()),
            Key::Ledger(last.player().key(), last.claim_id()),
        ];
        let keys = Index::of_claim(last).chain(reversed).map(Key::Index).chain(keys);
        keys.map(|key| key.encode())
            .find(|key| key.starts_with(&range.prefix()))
    });
    if let Query::Player(player) = query {
        found.retain(|found| found.receipt.is_none() || found.is_of(*player));
    }
    // Only an audit reports a claim whose outbox row was deleted by hand.
    found.retain(|found| *query != Query::All || found.progress.is_some());
    Ok(Records {
        records: found.into_iter().map(Found::record).collect::<Decoded<_>>()?,
        next: next.map(Cursor::from_bytes),
    })
}
