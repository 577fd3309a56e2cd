//! The refusals and failures that a ledger's service reports.

use serde_json::Value;

use super::failures::unavailable;
use crate::core::ConflictSubject;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;

/// A problem response.
#[derive(Debug, thiserror::Error)]
#[error("the service answered {status}: {detail}")]
pub(crate) struct Problem {
    pub(crate) status: u64,
    /// The end of its type.
    pub(crate) kind: String,
    pub(crate) detail: String,
    pub(crate) body: Value,
}

impl Problem {
    /// `None` for anything else, such as a proxy's error.
    pub(crate) fn of(body: Value) -> Option<Self> {
        let kind = body.get("type")?.as_str()?;
        let mut problem = Self {
            status: body.get("status")?.as_u64()?,
            kind: kind.strip_prefix("urn:reward-ledger:problem:")?.to_owned(),
            detail: body.get("detail")?.as_str()?.to_owned(),
            body,
        };
        if problem.is_missing("route") {
            problem.detail += "; check the URL, and upgrade the service if it is older than this client";
        } else if problem.kind == "bad-field" && problem.detail.ends_with(": unknown field") {
            problem.detail += "; upgrade the service, which is older than this client";
        }
        Some(problem)
    }

    /// Whether the service has no such `what`. A wrong URL has the same type.
    pub(crate) fn is_missing(&self, what: &str) -> bool {
        self.kind == "not-found" && self.detail.strip_prefix("no such ") == Some(what)
    }
}

impl From<Problem> for RewardError {
    fn from(reply: Problem) -> Self {
        let (problem, body) = (reply.detail, reply.body);
        let text = |field: &str| body.get(field).and_then(Value::as_str);
        let denies = |field: &str| body.get(field) == Some(&Value::Bool(false));
        match (reply.kind.as_str(), reply.status) {
            ("bad-field", _) => Self::Invalid { problem },
            ("insufficient-balance", _) => Self::InsufficientBalance {
                item: text("item").unwrap_or_default().to_owned(),
            },
            ("conflict", _) => {
                let mut subjects = [ConflictSubject::Attempt, ConflictSubject::SourceKey].into_iter();
                let subject = subjects.find(|subject| Some(subject.name()) == text("subject"));
                Self::Conflict {
                    subject: subject.unwrap_or(ConflictSubject::Event),
                    problem,
                }
            }
            ("voided", _) => Self::Voided { problem },
            ("rejected", _) => Self::Rejected { problem },
            ("no-balances", _) => Self::NoBalances { problem },
            ("not-granted", _) => Self::NotGranted { problem },
            ("stale-token", _) => Self::StaleToken { problem },
            ("request-timeout", _) => unavailable(Certainty::NotApplied, problem),
            (_, 400..500) => refused(problem),
            _ if denies("may_have_applied") && denies("retryable") => refused(problem),
            _ if denies("may_have_applied") => unavailable(Certainty::NotApplied, problem),
            _ => unavailable(Certainty::Unknown, problem),
        }
    }
}

fn refused(problem: String) -> RewardError {
    StoreError::of_one_request(StorageFailure::ServiceRefused { problem }).into()
}
