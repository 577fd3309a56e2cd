//! Claims, which the functions of `sql/functions` decide.

use std::collections::{HashMap, HashSet};

use tokio_postgres::Row;

use super::PostgresConfig;
use super::decode::{Decoded, Fields, columns, millis, part_of, token_column};
use super::link::{Link, Params};
use super::transaction_error::TransactionError;
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::event_id::RewardEventId;
use crate::store::BatchRequest;
use crate::store::corrupt;
use crate::store::records::fields_of;
use crate::types::{Claim, ClaimId, PlayerId, Receipt, Reversal, UnixMillis, Void};

pub(super) const REQUESTS: &str = include_str!("sql/requests.sql");
const ONE_REQUEST: &str = include_str!("sql/request.sql");

/// The outcomes of each request, unless it met a corrupt row.
pub(super) type Decided = Vec<Decoded<Vec<ClaimOutcome>>>;

/// The statement of [`record`].
pub(super) fn statement(requests: &[&BatchRequest]) -> String {
    let is_single = matches!(requests, [request] if request.claims.len() == 1);
    let array = if is_single { ONE_REQUEST } else { REQUESTS };
    format!(
        "SELECT claim_id, (decision).* FROM reward_claim_and_credit({array}, $16::integer[], $17::bigint, $18::boolean)"
    )
}

/// Decides and records the claims of all requests in one statement, which is sent at the first poll.
pub(super) async fn record(
    link: &Link,
    requests: &[&BatchRequest],
    config: &PostgresConfig,
) -> Result<Decided, TransactionError> {
    let mut drafts = Vec::new();
    for request in requests {
        drafts.extend(request.claims.iter().map(|claim| draft(claim, request.at)));
    }
    let forget_before = requests.iter().map(|request| millis(request.forget_before)).max();
    let more: Params<'_> = &[
        &round_ends(&drafts),
        &forget_before,
        &config.options.allows_fsync_off,
    ];
    let rows = query(link, "write the claims", &statement(requests), &drafts, more).await?;
    let mut rows = rows.iter();
    let outcomes = requests.iter().map(|request| {
        let decided = request.claims.iter().zip(&mut rows);
        let all = Vec::from_iter(decided.map(|(claim, row)| outcome(claim, request.at, row)));
        all.into_iter().collect()
    });
    Ok(outcomes.collect())
}

/// The outcome that each claim would get by itself, or `None` if it would be granted.
pub(super) async fn preview(
    link: &Link,
    claims: &[Claim],
) -> Result<Vec<Option<ClaimOutcome>>, TransactionError> {
    let at = UnixMillis::new(0);
    let drafts = Vec::from_iter(claims.iter().map(|claim| draft(claim, at)));
    let text = include_str!("sql/preview.sql").replace("{requests}", REQUESTS);
    let rows = query(link, "preview claims", &text, &drafts, &[]).await?;
    let outcomes = claims.iter().zip(&rows).map(|(claim, row)| {
        Ok(Some(outcome(claim, at, row)?).filter(|outcome| !matches!(outcome, ClaimOutcome::Applied(_))))
    });
    outcomes.collect()
}

/// The receipt that a claim would get, without its id.
fn draft(claim: &Claim, at: UnixMillis) -> Receipt {
    Receipt::issue(claim, ClaimId::new(0), at)
}

/// Runs a statement that has [`REQUESTS`] in it, and `more` parameters after those.
pub(super) async fn query(
    link: &Link,
    action: &'static str,
    text: &str,
    receipts: &[Receipt],
    more: Params<'_>,
) -> Result<Vec<Row>, TransactionError> {
    let columns = columns!(receipts, |it| [
        it.fence().map(|fence| fence.resource.as_bytes()),
        token_column(it.token()),
        it.player().key(),
        it.player().text().map(str::to_owned),
        part_of(it.player()),
        it.event().as_str(),
        it.event().canonical(),
        it.stored_item().to_string(),
        it.amount().get(),
        it.attempt().as_str(),
        it.source_key(),
        it.source_once(),
        it.bundle()
            .map(|(position, size)| 256 * i32::from(position) + i32::from(size)),
        millis(it.recorded_at()),
        it.as_bytes(),
    ]);
    let params = [columns.as_slice(), more].concat();
    link.rows(action, text, &params).await
}

/// Splits claims into rounds in which none can affect another, and returns the position of each round's last.
fn round_ends(claims: &[Receipt]) -> Vec<i32> {
    let (mut ends, mut keys, mut tokens) = (Vec::new(), HashSet::new(), HashMap::new());
    for (before, claim) in (0..).zip(claims) {
        let player = claim.player().key();
        // Players with the same key can have different canonical forms of one event id.
        let events = [claim.event().as_str(), claim.event().canonical()].map(|event| (Some(player), event));
        let others = [Some(claim.attempt().as_str()), claim.source_key()];
        let own = Vec::from_iter(others.into_iter().flatten().map(|id| (None, id)).chain(events));
        let fence = claim
            .fence()
            .map(|fence| (fence.resource.as_bytes(), fence.token));
        if own.iter().any(|key| keys.contains(key))
            || fence
                .is_some_and(|(resource, token)| tokens.get(resource).is_some_and(|other| *other != token))
        {
            ends.push(before);
            keys.clear();
            tokens.clear();
        }
        keys.extend(own);
        tokens.extend(fence);
    }
    ends.extend(i32::try_from(claims.len()));
    ends
}

/// A claim id, followed by a `reward_decision`.
fn outcome(claim: &Claim, at: UnixMillis, row: &Row) -> Decoded<ClaimOutcome> {
    let mut row = Fields::of(row);
    let (id, name): (_, &str) = (row.id()?, row.get()?);
    if name == "applied" {
        return Ok(ClaimOutcome::Applied(Receipt::issue(claim, id, at)));
    }
    let fields = fields_of(
        row.get::<Option<i16>>()?
            .and_then(|bits| bits.try_into().ok())
            .unwrap_or(0),
    );
    let conflict = |subject| Some(ClaimOutcome::Conflict { subject, fields });
    let (seen, applied) = (row.token()?, row.receipt()?);
    let earlier = row.parsed(RewardEventId::stored)?;
    let bound = row
        .parsed(RewardEventId::stored)?
        .map(|event| event.of(claim.player()));
    let void = row
        .parsed(|text| PlayerId::stored_under(claim.player().key(), text))?
        .zip(row.parsed(RewardEventId::stored)?);
    let (reversal, reason) = (row.id()?, row.reason()?);
    // SQL cannot normalize every event id, so only Rust can distinguish a reused attempt id from a respelled
    // event.
    let is_respelled =
        earlier.is_some() && bound.is_some_and(|it| it.canonical() == claim.event().canonical());
    let outcome = match name {
        "replayed" => applied.map(|receipt| {
            let reversal = reason.map(|(at, reason)| Reversal::new(&receipt, reversal, at, reason));
            ClaimOutcome::Replayed(receipt.reversed_by(reversal))
        }),
        "stale" => claim
            .token()
            .zip(seen)
            .map(|(presented, seen)| ClaimOutcome::Stale {
                presented,
                seen,
                applied,
            }),
        "conflict" => conflict(ConflictSubject::Event),
        "source" => conflict(ConflictSubject::SourceKey),
        "attempt" if !is_respelled => conflict(ConflictSubject::Attempt),
        "attempt" | "spelling" => earlier.map(|earlier| ClaimOutcome::SpellingConflict { earlier }),
        "voided" => void.zip(reason).map(|((player, event), (at, reason))| {
            ClaimOutcome::Voided(Void::new(player, &event, at, reason))
        }),
        _ => None,
    };
    outcome.ok_or_else(|| corrupt("attempt", claim.attempt(), super::decode::INCONSISTENT))
}
