//! Reads rows in a row: pages of a table, or of a list that other stores keep as rows of their own.
//!
//! Every statement goes on after a key by comparing whole keys, so that an index finds the place.

use std::collections::BTreeMap;

use tokio_postgres::Row as SqlRow;

use super::decode::{
    attempt_id, claim_id, column, put_answer, put_claim, put_fence, put_ledger, time, token,
};
use super::link::{Link, Params};
use super::payments::{self, put_payment};
use super::purchases::{self, put_void};
use super::queues::{self, Wanted};
use super::rows::{LoadedRows, Span};
use super::trouble::{Trouble, failed};
use super::{id_column, millis, pruned, token_column};
use crate::error::StorageFailure;
use crate::store::schema::{Index, Key, Range};
use crate::types::{ClaimId, OrderId};

const CLAIMS: &str = "SELECT player_id, reward_event_id, receipt FROM reward_claim \
     WHERE (player_id, reward_event_id) > ($1, $2) ORDER BY player_id, reward_event_id LIMIT $3";
const LEDGER: &str = "SELECT player_id, id, reward_event_id, item, amount FROM reward_ledger \
     WHERE (player_id, id) > ($1, $2) AND player_id <= $3 ORDER BY player_id, id LIMIT $4";
const OUTBOX: &str = "SELECT claim_id FROM reward_outbox WHERE claim_id > $1 ORDER BY claim_id LIMIT $2";
const DEAD: &str =
    "SELECT claim_id FROM reward_outbox WHERE state = 'dead' AND claim_id > $1 ORDER BY claim_id LIMIT $2";
const BY_EVENT: &str = "SELECT claim_id FROM reward_claim WHERE reward_event_id = $1 AND claim_id > $2 \
     ORDER BY claim_id LIMIT $3";
const FROM_EVENT: &str = "SELECT reward_event_id, claim_id FROM reward_claim \
     WHERE (reward_event_id, claim_id) > ($1, $2) ORDER BY reward_event_id, claim_id LIMIT $3";
const BY_TOKEN: &str = "SELECT fence_token, claim_id FROM reward_claim \
     WHERE resource = $1 AND (fence_token, claim_id) > ($2, $3) AND fence_token <= $4 \
     ORDER BY fence_token, claim_id LIMIT $5";
const BY_TIME: &str = "SELECT recorded_at_ms, claim_id FROM reward_claim WHERE (recorded_at_ms, claim_id) > ($1, $2) \
     ORDER BY recorded_at_ms, claim_id LIMIT $3";
const ANSWERS: &str = "SELECT w.attempt_id, w.fence_token, w.outcome, w.at_ms, w.seen, w.receipt_shown, \
       w.fields, a.resource, a.player_id, a.reward_event_id, a.item, a.amount \
     FROM claim_answer w JOIN claim_attempt a USING (attempt_id) WHERE (w.attempt_id, w.fence_token) > ($1, $2) \
     ORDER BY w.attempt_id, w.fence_token LIMIT $3";
const REFUSALS: &str = "SELECT at_ms, attempt_id, fence_token FROM claim_answer WHERE outcome <> 'accepted' \
     ORDER BY at_ms LIMIT $1";
const FENCES: &str = "SELECT resource, token, reset_from, reset_at_ms, reset_reason FROM resource_fence \
     WHERE resource > $1 AND (token > 0 OR reset_from IS NOT NULL) ORDER BY resource LIMIT $2";

pub(super) const PREPARED: &[&str] = &[
    CLAIMS,
    LEDGER,
    OUTBOX,
    pruned::ALL_IDS,
    DEAD,
    BY_EVENT,
    BY_TOKEN,
    BY_TIME,
    ANSWERS,
    REFUSALS,
    FENCES,
    FROM_EVENT,
    purchases::VOID_PAGE,
    payments::PAGE,
    payments::UNRESOLVED,
    payments::BY_ORDER,
];

/// Reads spans, and returns the units that their rows refer to.
pub(super) async fn fetch(
    link: &Link,
    rows: &mut LoadedRows,
    spans: BTreeMap<Span, usize>,
) -> Result<Vec<Key>, Trouble> {
    let (mut heads, mut open, mut further) = (Vec::new(), Vec::new(), Vec::new());
    for (span, rows_max) in spans {
        if let Range::Due(of) = span.0 {
            heads.push(Wanted { of, span, rows_max });
        } else if let Range::Open(of) = span.0 {
            open.push(Wanted { of, span, rows_max });
        } else {
            let mut keys = Vec::new();
            for row in &select(link, &span, limit(rows_max)).await? {
                keys.extend(put(rows, &span.0, row, &mut further)?);
            }
            if let Range::ByOrder(_) = span.0 {
                keys.sort_unstable();
            }
            // The outbox row of a claim leads to its receipt.
            if !matches!(span.0, Range::Ledger(None) | Range::StoredLedger) {
                further.extend(keys.iter().filter_map(Key::last_id).map(Key::Outbox));
            }
            rows.put_span(span, keys, rows_max);
        }
    }
    queues::heads(link, rows, heads).await?;
    queues::open(link, rows, open).await?;
    Ok(further)
}

/// Runs the statement of a span. A key of another range starts at the beginning.
async fn select(link: &Link, (range, after): &Span, limit: i64) -> Result<Vec<SqlRow>, Trouble> {
    let action = "read a page";
    let Position { number, text, id } = after.as_ref().map_or(Position::START, Position::of);
    let name = if let Some(Key::Fence(name)) = after {
        name.as_bytes()
    } else {
        &[]
    };
    let (statement, params): (_, Params<'_>) = match range {
        Range::Claims | Range::StoredClaims => (CLAIMS, &[&number, &text, &limit]),
        Range::Voids => (purchases::VOID_PAGE, &[&number, &text, &limit]),
        Range::Ledger(None) | Range::StoredLedger => (LEDGER, &[&number, &id, &i64::MAX, &limit]),
        Range::Ledger(Some(player)) => (LEDGER, &[player, &id, player, &limit]),
        Range::Attempts | Range::StoredAttempts => (ANSWERS, &[&text, &number, &limit]),
        Range::Fences => (FENCES, &[&name, &limit]),
        Range::Payments => (payments::PAGE, &[&text, &limit]),
        Range::Unresolved => (payments::UNRESOLVED, &[&text, &limit]),
        Range::ByOrder(order) => (payments::BY_ORDER, &[order]),
        Range::Refusals => (REFUSALS, &[&limit]),
        Range::Outbox => (pruned::ALL_IDS, &[&id, &limit]),
        Range::UnprunedOutbox => (OUTBOX, &[&id, &limit]),
        Range::Dead => (DEAD, &[&id, &limit]),
        Range::ByEvent(event) => (BY_EVENT, &[event, &id, &limit]),
        Range::ByEventPrefix(prefix) => (FROM_EVENT, &[&text.max(prefix.as_str()), &id, &limit]),
        Range::ByToken(name, None) => (BY_TOKEN, &[&name.as_bytes(), &number, &id, &i64::MAX, &limit]),
        Range::ByToken(name, token) => (
            BY_TOKEN,
            &[
                &name.as_bytes(),
                &token_column(*token),
                &id,
                &token_column(*token),
                &limit,
            ],
        ),
        Range::ByTime => (BY_TIME, &[&number, &id, &limit]),
        Range::AttemptsOf(_) | Range::Open(_) | Range::Due(_) | Range::Contradicted => {
            return Err(failed(action, "the range is not read in pages").into());
        }
    };
    link.rows(action, statement, params).await
}

/// Keeps a row of [`select`], and returns its key if it is in the range.
fn put(
    rows: &mut LoadedRows,
    range: &Range,
    row: &SqlRow,
    further: &mut Vec<Key>,
) -> Result<Option<Key>, StorageFailure> {
    let id = |at| -> Result<ClaimId, StorageFailure> { claim_id(column(row, at)?) };
    let entry = match range {
        Range::Claims | Range::StoredClaims => return put_claim(rows, row, [0, 1, 2]).map(Some),
        Range::Voids => return put_void(rows, row).map(Some),
        Range::Ledger(_) | Range::StoredLedger => return put_ledger(rows, row).map(Some),
        Range::Attempts | Range::StoredAttempts => {
            further.push(Key::Claim(column(row, 8)?, column(row, 9)?));
            return put_answer(rows, row).map(Some);
        }
        Range::Fences => return put_fence(rows, row),
        Range::Payments => return put_payment(rows, row).map(Some),
        Range::Outbox | Range::UnprunedOutbox => return Ok(Some(Key::Outbox(id(0)?))),
        Range::Unresolved => Some(Index::Unresolved(put_payment(rows, row)?.payment()?.clone())),
        Range::ByOrder(order) if OrderId::canonical_of(column(row, 1)?) == *order => Some(Index::ByOrder(
            order.clone(),
            put_payment(rows, row)?.payment()?.clone(),
        )),
        Range::Refusals => {
            let (attempt, token) = (attempt_id(column(row, 1)?)?, token(column(row, 2)?)?);
            Some(Index::Refusal(time("attempt", column(row, 0)?)?, attempt, token))
        }
        Range::Dead => Some(Index::Dead(id(0)?)),
        Range::ByEvent(event) => Some(Index::ByEvent(event.clone(), id(0)?)),
        Range::ByEventPrefix(prefix) if column::<&str>(row, 0)?.starts_with(prefix) => {
            Some(Index::ByEvent(column(row, 0)?, id(1)?))
        }
        Range::ByToken(name, _) => token(column(row, 0)?)?
            .zip(Some(id(1)?))
            .map(|(token, id)| Index::ByToken(name.clone(), token, id)),
        Range::ByTime => Some(Index::ByTime(time("claim", column(row, 0)?)?, id(1)?)),
        Range::ByOrder(_)
        | Range::ByEventPrefix(_)
        | Range::AttemptsOf(_)
        | Range::Open(_)
        | Range::Due(_)
        | Range::Contradicted => None,
    };
    Ok(entry.map(Key::Index))
}

/// The columns of the key after which a statement continues.
struct Position<'a> {
    /// A player, token or time.
    number: i64,
    /// An event or attempt id.
    text: &'a str,
    id: i64,
}

impl<'a> Position<'a> {
    const START: Self = Self {
        number: i64::MIN,
        text: "",
        id: 0,
    };

    fn of(key: &'a Key) -> Self {
        let (number, text) = match key {
            Key::Claim(player, event) | Key::Void(player, event) => (*player, event.as_str()),
            Key::Ledger(player, _) => (*player, ""),
            Key::Attempt(attempt, token) => (token_column(*token), attempt.as_str()),
            Key::Payment(attempt) | Key::Index(Index::Unresolved(attempt)) => (0, attempt.as_str()),
            Key::Index(Index::ByEvent(event, _)) => (0, event.as_str()),
            Key::Index(Index::ByToken(_, token, _)) => (token_column(Some(*token)), ""),
            Key::Index(Index::ByTime(at, _)) => (millis(*at), ""),
            Key::Head()
            | Key::Import()
            | Key::Fence(_)
            | Key::Spelling(..)
            | Key::Source(_)
            | Key::Outbox(_)
            | Key::Reversal(_)
            | Key::Index(_)
            | Key::Malformed(_) => (i64::MIN, ""),
        };
        Self {
            number,
            text,
            id: key.last_id().map_or(0, id_column),
        }
    }
}

pub(super) fn limit(rows_max: usize) -> i64 {
    i64::try_from(rows_max).unwrap_or(i64::MAX)
}
