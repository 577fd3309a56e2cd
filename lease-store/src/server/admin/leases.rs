//! Routes with which operators list leases and force-release them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use axum::extract::State;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::http::StatusCode;
use axum::{Extension, Json};
use lease_core::machine::{EndReason, HolderInfo, LeaseKey, LeaseMachine};
use lease_core::wire::ForceReply;
use lease_core::{Database, FenceToken, InvalidValue, LeaseName, SharedBytes, Timestamp, limits};
use serde::{Deserialize, Serialize};

use super::AdminState;
use super::permission::Asker;
use super::problem::Problem;
use super::read_write_lock;
use super::text::{abridged, hex_unless_text, read_name};
use crate::api::service::CallError;
use crate::api::store::LeaseStore;
use crate::server::access::audit;

/// The maximum number of leases, or of a collection's members, in one response.
pub(super) const LEASES_MAX: usize = 200;

/// A lease in a response.
#[derive(Debug, Serialize)]
pub(super) struct Lease {
    database: u8,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    name_hex: Option<String>,
    owner: String,
    token: FenceToken,
    held_for_ms: u64,
    /// `None` without a deadline.
    remaining_ms: Option<u64>,
    /// The requests in the store's queue. A Redis library waits in the client instead.
    waiters: u64,
    metadata: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<Share>,
}

/// A co-holder's part of its name.
#[derive(Debug, Serialize)]
struct Share {
    /// The fencing token of all co-holders.
    fence: FenceToken,
    permits: u32,
    /// `None` for a shared lease.
    limit: Option<u32>,
}

/// Some of the leases of a database.
#[derive(Debug, Default, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(super) struct Leases {
    pub(super) leases: Vec<Lease>,
    /// Whether more leases match.
    pub(super) more: bool,
    reserved: Vec<Reserved>,
    /// Whether more reserved names match.
    more_reserved: bool,
}

/// A free name that is kept for a waiter.
#[derive(Debug, Serialize)]
pub(super) struct Reserved {
    name: String,
    owner: String,
    waiters: u64,
}

impl Leases {
    /// Lists the leases on this replica that start with `prefix`, and that the user may see. A lease with exactly that
    /// name and those with the most waiters are always included. The list is shorter than [`LEASES_MAX`] only if it is
    /// complete.
    pub(super) async fn look(
        store: &LeaseStore,
        database: Database,
        prefix: &str,
        at: Timestamp,
        asker: &Asker,
    ) -> Self {
        let is_wanted = |key: &LeaseKey| {
            key.database == database
                && key.name.as_bytes().starts_with(prefix.as_bytes())
                && asker.reaches(&key.name)
        };
        let exactly = LeaseName::new(prefix)
            .ok()
            .map(|name| LeaseKey::new(database, name));
        let exactly = exactly.filter(is_wanted);
        let mut found = store.read_local(|machine| foremost(machine, exactly.as_ref(), is_wanted));
        let mut cursor = 0;
        loop {
            let page = store.read_local(|machine| machine.find_holders(cursor, LEASES_MAX, is_wanted));
            found.extend(page.holders);
            cursor = page.next_cursor;
            let mut listed = BTreeSet::new();
            found.retain(|(lease, _)| lease.deadline > at && listed.insert(lease.token));
            if cursor == 0 || found.len() > LEASES_MAX {
                break;
            }
            // Yield between pages, so that clients' requests are not delayed.
            tokio::task::yield_now().await;
        }
        store.read_local(|machine| {
            let leases = found.iter().take(LEASES_MAX);
            let queues = machine.queues().filter(|(key, _)| is_wanted(key));
            let mut reserved = queues.filter_map(|(key, _)| Reserved::of(machine, key));
            Self {
                leases: leases
                    .map(|holder| Lease::new(machine, database, holder, at))
                    .collect(),
                more: found.len() > LEASES_MAX,
                reserved: reserved.by_ref().take(LEASES_MAX).collect(),
                more_reserved: reserved.next().is_some(),
            }
        })
    }
}

/// Returns the holders of the name `exactly`, and then those of the longest queues, without a scan of all leases.
fn foremost(
    machine: &LeaseMachine,
    exactly: Option<&LeaseKey>,
    is_wanted: impl Fn(&LeaseKey) -> bool,
) -> Vec<HolderInfo> {
    let mut queues = Vec::from_iter(machine.queues().filter(|(key, _)| is_wanted(key)));
    queues.sort_by_key(|(_, waiters)| Reverse(*waiters));
    let keys = exactly.into_iter().chain(queues.into_iter().map(|(key, _)| key));
    let holders = keys.flat_map(|key| machine.holders(key, LEASES_MAX));
    // The exact name may also have a queue, and then comes twice.
    holders.take(2 * LEASES_MAX).collect()
}

impl Reserved {
    pub(super) fn of(machine: &LeaseMachine, key: &LeaseKey) -> Option<Self> {
        let waiter = machine.reserved(key)?;
        Some(Self {
            name: key.name.to_string(),
            owner: waiter.owner.to_string(),
            waiters: waiter.waiters,
        })
    }
}

impl Lease {
    pub(super) fn new(
        machine: &LeaseMachine,
        database: Database,
        (lease, share): &HolderInfo,
        at: Timestamp,
    ) -> Self {
        let key = LeaseKey::new(database, lease.name.clone());
        Self {
            database: database.get(),
            name: lease.name.to_string(),
            name_hex: hex_unless_text(lease.name.as_bytes()),
            owner: read_write_lock::holders(machine, &key).unwrap_or_else(|| abridged(&lease.owner)),
            token: lease.token,
            held_for_ms: at.millis_since(lease.granted_at),
            remaining_ms: (lease.deadline != Timestamp::NEVER).then(|| lease.deadline.millis_since(at)),
            waiters: lease.waiters,
            metadata: lease.metadata.as_ref().map(ToString::to_string),
            share: share.map(|(sharing, fence)| Share {
                fence,
                permits: sharing.permits(),
                limit: sharing.limit(),
            }),
        }
    }
}

/// The lease to force-release, and the reason.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Force {
    #[serde(default)]
    database: u64,
    name: Option<String>,
    name_hex: Option<String>,
    /// The token that the operator saw. A later grant is not affected.
    token: u64,
    reason: String,
}

/// `POST /v1/force`
pub(super) async fn force(
    State(state): State<AdminState>,
    Extension(asker): Extension<Asker>,
    force: Result<Json<Force>, JsonRejection>,
) -> Result<StatusCode, Problem> {
    let Json(force) = force?;
    let name = read_name(force.name.as_deref(), force.name_hex.as_deref())?;
    asker.must_reach(&name)?;
    let token = FenceToken::new(force.token)?;
    let reason = force.reason.trim();
    if reason.is_empty() || reason.len() > limits::REASON_BYTES_MAX {
        let what = "reason";
        let (min, max, len) = (1, limits::REASON_BYTES_MAX, reason.len());
        return Err(InvalidValue::Length { what, min, max, len }.into());
    }
    let (database, why) = (Database::new(force.database)?, SharedBytes::from(reason));
    let forced = state.store.force(database, name.clone(), Some(token), why).await;
    let answer = match &forced {
        Ok(ForceReply::Released { .. }) => "released".to_owned(),
        Ok(ForceReply::NotHeld) => "not held".to_owned(),
        Err(error) => error.to_string(),
    };
    audit::forced(None, asker.name(), name.as_bytes(), reason.as_bytes(), &answer);
    match forced? {
        ForceReply::Released { .. } => Ok(StatusCode::NO_CONTENT),
        ForceReply::NotHeld => {
            let key = LeaseKey::new(database, name);
            let detail = match state.store.read_local(|machine| machine.end_reason(&key, token)) {
                Some(EndReason::Forced { .. }) => "this grant has ended, because it was already forced",
                _ => "this grant has ended, or another member has joined it",
            };
            Err(Problem::new(StatusCode::CONFLICT, "not-held", detail))
        }
    }
}

impl From<InvalidValue> for Problem {
    fn from(invalid: InvalidValue) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad-request", invalid)
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(rejection.status(), "bad-request", rejection.body_text())
    }
}

impl From<CallError> for Problem {
    fn from(error: CallError) -> Self {
        let (status, kind) = match &error {
            CallError::Store(error) if error.may_have_applied() => (StatusCode::GATEWAY_TIMEOUT, "unknown"),
            CallError::Store(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            CallError::Invalid(_) | CallError::ForeignCursor => (StatusCode::BAD_REQUEST, "bad-request"),
            CallError::Refused(_)
            | CallError::Moved
            | CallError::WaitOver
            | CallError::NoScript
            | CallError::Script(_)
            | CallError::Unexpected { .. } => (StatusCode::CONFLICT, "refused"),
        };
        Self::new(status, kind, error)
    }
}
