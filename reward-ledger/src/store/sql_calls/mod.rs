//! The calls of [`Rewards`](crate::Rewards) as calls of the ledger's public SQL functions, for any driver.
//!
//! Arguments are text and rows are JSON, so a driver needs to know no other type.

mod grants;
mod groups;
#[cfg(test)]
mod groups_tests;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use lease_core::LeaseName;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use tokio::sync::Semaphore;

pub(crate) use self::grants::{GRANT_MANY, GrantRequest};
pub(crate) use self::groups::{GroupError, GroupFuture, GroupWriter, Groups, slow_after};
use super::Decided;
use crate::clock::monotonic_now;
use crate::core::ConflictSubject;
use crate::error::{Cause, Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;
use crate::types::{
    Amounts, ClaimId, InvalidField, PartialRefund, PartialRefundResult, Reason, RewardDelivery,
    RewardOutcome, RewardRecord, UnixMillis, VoidResult,
};

pub(crate) const FIND_LEDGER: &str = include_str!("../../../sql/find_ledger.sql");
/// Where the clients create a ledger.
pub(crate) const DEFAULT_SCHEMA: &str = "ledger";
pub(crate) const ACTION: &str = "call a ledger function";
/// How long a call waits while another transaction holds its locks.
pub(crate) const BLOCKED_MAX: Duration = Duration::from_secs(5);
/// The server truncates longer identifiers.
const SCHEMA_BYTES_MAX: usize = 63;

const VOID_EVENT: &str =
    "ledger_void_event($1::text, $2, $3, coalesce($4, current_setting('lock_timeout'))::interval)";
const VOID_SOURCE: &str =
    "ledger_void_source_key($1, $2, coalesce($3, current_setting('lock_timeout'))::interval)";
const REFUND_PART: &str = "ledger_refund_part($1, $2::text::bigint, $3::text::bigint, $4, \
     coalesce($5, current_setting('lock_timeout'))::interval)";
const GET: &str = "ledger_get($1::text, $2)";
const REFUNDED: &str = "ledger_refunded($1::text, $2)";
const REFUNDED_EVENTS: &str = "ledger_internal_refunded_events($2::text IS NULL, $1, $2, $3::text::bigint)";
const OWED: &str = "ledger_owed($1, $2, $3)";

pub(crate) type Arguments<'a> = &'a [Option<&'a str>];
pub(crate) type RowsFuture<'a, E> = Pin<Box<dyn Future<Output = Result<Vec<String>, E>> + Send + 'a>>;

/// A connection whose statements fail with `E`.
pub(crate) trait Driver<E>: Send {
    /// Runs the [`statement`] of a function.
    fn call<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, E>;

    /// Like [`Driver::call`], for a function that writes.
    fn write<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, E> {
        self.call(function, arguments)
    }
}

/// What a void cancels.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    /// A player and an event id.
    Event(&'a str, &'a str),
    Source(&'a str),
}

#[derive(Deserialize)]
struct VoidRow {
    reversals: u64,
    delivery: Option<RewardDelivery>,
    #[serde(deserialize_with = "amounts")]
    balances: Amounts,
    problem: Option<String>,
}

#[derive(Default, Deserialize)]
struct RefundedEventsRow {
    player_id: Option<String>,
    event_id: Option<String>,
    events: Vec<String>,
}

#[derive(Deserialize)]
struct PartRow {
    outcome: RewardOutcome,
    delivery: Option<RewardDelivery>,
    #[serde(deserialize_with = "amounts")]
    balances: Amounts,
    problem: Option<String>,
}

#[derive(Deserialize)]
struct EventRow {
    status: String,
    claim_id: Option<ClaimId>,
    #[serde(deserialize_with = "amounts")]
    items: Amounts,
    source_key: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
    granted_at_ms: Option<UnixMillis>,
    delivery: Option<RewardDelivery>,
    reason: Option<String>,
}

#[derive(Deserialize)]
struct AmountRow {
    item: String,
    amount: i64,
}

pub(crate) fn statement(quoted_schema: &str, function: &str) -> String {
    format!("SELECT to_json(result)::text FROM {quoted_schema}.{function} result")
}

/// Repeats a call while its `result` is blocked, and tells it for how long it has been. Repeats share `turn`, so that they
/// leave connections to other calls.
pub(crate) async fn retry_if_blocked<T, F>(
    mut result: Decided<T>,
    turn: &Semaphore,
    send: impl Fn(Duration) -> F,
) -> Decided<T>
where
    F: Future<Output = Decided<T>>,
{
    let (since, mut last_tries) = (monotonic_now(), 0);
    // A try can end an earlier holder, so another one follows even if the time has run out.
    while matches!(result, Err(RewardError::Blocked { .. })) && last_tries < 2 {
        let _turn = turn.acquire().await;
        let blocked = monotonic_now() - since;
        last_tries += u8::from(blocked >= BLOCKED_MAX);
        result = send(blocked).await;
    }
    result
}

pub(crate) fn resource_text(name: &LeaseName) -> Decided<&str> {
    let (what, problem) = ("resource", "must be UTF-8 on PostgreSQL");
    str::from_utf8(name.as_bytes()).map_err(|_| InvalidField::Format { what, problem }.into())
}

/// Without `wait`, the transaction's lock timeout applies.
pub(crate) async fn void<E: From<RewardError>>(
    driver: &mut dyn Driver<E>,
    subject: Subject<'_>,
    reason: &Reason,
    wait: Option<Duration>,
) -> Result<VoidResult, E> {
    let wait = wait.map(interval);
    let (function, mut arguments) = match subject {
        Subject::Event(player, event) => (VOID_EVENT, vec![Some(player), Some(event)]),
        Subject::Source(key) => (VOID_SOURCE, vec![Some(key)]),
    };
    arguments.extend([Some(reason.as_str()), wait.as_deref()]);
    let rows = driver.write(function, &arguments).await?;
    let row: VoidRow = decode(rows.first())?;
    let refunded = match row.delivery {
        Some(_) => refunded_events(driver, subject, row.reversals).await?,
        None => RefundedEventsRow::default(),
    };
    Ok(VoidResult {
        owed: owed(driver, row.delivery, subject).await?,
        was_granted: row.delivery.is_some(),
        player: refunded.player_id,
        event: refunded.event_id,
        events: refunded.events,
        reversals: row.reversals,
        delivery: row.delivery,
        balances: row.balances,
        problem: row.problem,
    })
}

/// A void leaves nothing to reverse, so its `reversals` stay the subject's newest.
async fn refunded_events<E: From<RewardError>>(
    driver: &mut dyn Driver<E>,
    subject: Subject<'_>,
    reversals: u64,
) -> Result<RefundedEventsRow, E> {
    let reversals = reversals.to_string();
    let arguments = match subject {
        Subject::Event(player, event) => [Some(player), Some(event), Some(reversals.as_str())],
        Subject::Source(key) => [Some(key), None, Some(reversals.as_str())],
    };
    Ok(decode(driver.call(REFUNDED_EVENTS, &arguments).await?.first())?)
}

/// For less than the whole price. `wait` is that of [`void`].
pub(crate) async fn refund_part<E: From<RewardError>>(
    driver: &mut dyn Driver<E>,
    refund: &PartialRefund,
    wait: Option<Duration>,
) -> Result<PartialRefundResult, E> {
    let (refunded, price) = (refund.refunded.to_string(), refund.price.to_string());
    let wait = wait.map(interval);
    let arguments = [
        Some(refund.source_key.as_str()),
        Some(refunded.as_str()),
        Some(price.as_str()),
        Some(refund.reason.as_str()),
        wait.as_deref(),
    ];
    let row: PartRow = decode(driver.write(REFUND_PART, &arguments).await?.first())?;
    Ok(PartialRefundResult {
        owed: owed(driver, row.delivery, Subject::Source(&refund.source_key)).await?,
        outcome: row.outcome,
        delivery: row.delivery,
        balances: row.balances,
        problem: row.problem,
    })
}

fn interval(wait: Duration) -> String {
    format!("{}ms", wait.as_millis())
}

pub(crate) async fn get<E: From<RewardError>>(
    driver: &mut dyn Driver<E>,
    player: &str,
    event: &str,
) -> Result<Option<RewardRecord>, E> {
    let rows = driver.call(GET, &[Some(player), Some(event)]).await?;
    if rows.is_empty() {
        return Ok(None);
    }
    let row: EventRow = decode(rows.first())?;
    let mut record = RewardRecord {
        owed: owed(driver, row.delivery, Subject::Event(player, event)).await?,
        voided: row.status == "voided",
        claim_id: row.claim_id,
        source_key: row.source_key,
        metadata: row.metadata.unwrap_or_default(),
        granted_at: row.granted_at_ms,
        delivery: row.delivery,
        reason: row.reason,
        ..RewardRecord::default()
    };
    for (item, amount) in row.items {
        record.add_entry(item, amount);
    }
    if record.source_key.is_some() && !record.voided {
        for row in driver.call(REFUNDED, &[Some(player), Some(event)]).await? {
            let AmountRow { item, amount } = decode(Some(&row))?;
            record.refunded.insert(item, amount);
        }
    }
    Ok(Some(record))
}

async fn owed<E: From<RewardError>>(
    driver: &mut dyn Driver<E>,
    delivery: Option<RewardDelivery>,
    subject: Subject<'_>,
) -> Result<Amounts, E> {
    let mut sums = Amounts::new();
    if delivery != Some(RewardDelivery::DeadLetter) {
        return Ok(sums);
    }
    let arguments = match subject {
        Subject::Event(player, event) => [Some(player), Some(event), None],
        Subject::Source(key) => [None, None, Some(key)],
    };
    for row in driver.call(OWED, &arguments).await? {
        let AmountRow { item, amount } = decode(Some(&row))?;
        if amount < 0 {
            let sum = sums.entry(item).or_default();
            *sum = sum.saturating_sub(amount);
        }
    }
    Ok(sums)
}

pub(crate) fn decode<T: DeserializeOwned>(row: Option<&String>) -> Decided<T> {
    let row = row.ok_or_else(|| failure(Certainty::Unknown, "the server returned no row"))?;
    serde_json::from_str(row).map_err(|error| failure(Certainty::Unknown, error))
}

/// Reads null, or an object whose values are decimal strings.
fn amounts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Amounts, D::Error> {
    let texts = Option::<BTreeMap<String, String>>::deserialize(deserializer)?;
    let mut amounts = Amounts::new();
    for (item, text) in texts.unwrap_or_default() {
        amounts.insert(item, text.parse().map_err(D::Error::custom)?);
    }
    Ok(amounts)
}

/// The refusal that an SQLSTATE stands for, or `None` for a failure.
pub(crate) fn refusal(code: &str, constraint: Option<&str>, message: &str) -> Option<RewardError> {
    let problem = message.to_owned();
    Some(match (code, constraint) {
        ("FN001", _) => RewardError::StaleToken { problem },
        ("FN003", Some("void")) => RewardError::Voided { problem },
        ("FN003", Some("source_key")) => RewardError::Conflict {
            subject: ConflictSubject::SourceKey,
            problem,
        },
        ("FN003", Some("attempt_id")) => RewardError::Conflict {
            subject: ConflictSubject::Attempt,
            problem,
        },
        ("FN003", _) => RewardError::Conflict {
            subject: ConflictSubject::Event,
            problem,
        },
        ("FN007", _) => RewardError::Blocked { problem },
        // The function could not run, which says nothing about the entry.
        ("FN008", Some("wallet_function")) => return None,
        ("FN008", _) => RewardError::Rejected { problem },
        ("FN010", item) => RewardError::InsufficientBalance {
            item: item.unwrap_or_default().to_owned(),
        },
        ("FN012", _) => RewardError::NotGranted { problem },
        ("55000", Some("spends" | "kept_balances" | "destination")) => RewardError::NoBalances { problem },
        _ if code == "23514" || code.starts_with("22") => RewardError::Invalid { problem },
        _ => return None,
    })
}

pub(crate) fn blocked_error() -> RewardError {
    let problem = "another transaction has blocked the call; nothing was stored".to_owned();
    RewardError::Blocked { problem }
}

pub(crate) fn failure(certainty: Certainty, cause: impl Into<Cause>) -> RewardError {
    let failure = Arc::new(StorageFailure::Database {
        action: ACTION,
        source: cause.into(),
    });
    RewardError::Store(StoreError::Unavailable { certainty, failure })
}

pub(crate) fn check_schema_name(name: &str) -> Result<(), String> {
    if !(1..=SCHEMA_BYTES_MAX).contains(&name.len())
        || name.contains('\0')
        || name.trim() != name
        || name.starts_with("pg_")
        || name == "$user"
    {
        return Err(format!(
            "invalid schema name {name:?}; use 1 to {SCHEMA_BYTES_MAX} bytes without surrounding spaces, \
             and not the reserved $user or pg_*"
        ));
    }
    Ok(())
}

/// Quotes an SQL identifier.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
