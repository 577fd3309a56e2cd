//! The calls of [`Rewards`](crate::Rewards) as calls of the ledger's public SQL functions, for any driver.
//!
//! Arguments are text and rows are JSON, so a driver needs to know no other type.

mod grants;
mod groups;
#[cfg(test)]
mod groups_tests;

use std::sync::Arc;
use std::time::Duration;

use lease_core::LeaseName;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

pub(crate) use self::grants::{GRANT_MANY, GrantRequest};
pub(crate) use self::groups::{GroupError, GroupFuture, GroupWriter, Groups, slow_after};
use super::Decided;
use super::documents::{CallName, Fields};
use crate::clock::monotonic_now;
use crate::core::ConflictSubject;
use crate::error::{Cause, Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;
use crate::types::InvalidField;

pub(crate) const FIND_LEDGER: &str = include_str!("../../../sql/find_ledger.sql");
/// Where the clients create a ledger.
pub(crate) const DEFAULT_SCHEMA: &str = "ledger";
pub(crate) const ACTION: &str = "call a ledger function";
/// How long a call waits while another transaction holds its locks.
pub(crate) const BLOCKED_MAX: Duration = Duration::from_secs(5);
/// The server truncates longer identifiers.
const SCHEMA_BYTES_MAX: usize = 63;

/// What a function returns instead of raising an error.
#[derive(Deserialize)]
pub(crate) struct Refusal {
    #[serde(rename = "error_code")]
    pub(crate) code: String,
    #[serde(rename = "error_constraint")]
    pub(crate) constraint: Option<String>,
    #[serde(rename = "error_message")]
    pub(crate) message: String,
}

/// The result of `ledger_call`.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Reply<T> {
    Refused(Refusal),
    Done(T),
}

impl From<Refusal> for RewardError {
    fn from(
        Refusal {
            code,
            constraint,
            message,
        }: Refusal,
    ) -> Self {
        refusal(&code, constraint.as_deref(), &message).unwrap_or_else(|| {
            // The statement succeeded, so neither the pool nor the server has logged this.
            tracing::warn!(cause = message, "the database refused a request");
            failure(Certainty::NotApplied, message)
        })
    }
}

/// The argument of `ledger_call`.
pub(crate) fn request(name: CallName, fields: &Fields) -> String {
    let fields = fields.iter().map(|(field, text)| (*field, json!(text)));
    Value::from_iter(fields.chain([("call", json!(name))])).to_string()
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
    let (what, problem) = ("resource", "must be UTF-8 without NUL on PostgreSQL");
    let text = str::from_utf8(name.as_bytes()).ok();
    text.filter(|text| !text.contains('\0'))
        .ok_or_else(|| InvalidField::Format { what, problem }.into())
}

pub(crate) fn decode<T: DeserializeOwned>(row: Option<&String>) -> Decided<T> {
    let row = row.ok_or_else(|| failure(Certainty::Unknown, "the server returned no row"))?;
    serde_json::from_str(row).map_err(|error| failure(Certainty::Unknown, error))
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
