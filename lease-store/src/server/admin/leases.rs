//! Routes with which operators list leases, read a lease's history and force-release it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use lease_core::machine::{EndReason, HolderInfo, LeaseInfo, LeaseKey, LeaseMachine};
use lease_core::wire::{ForceReply, HistoryEntry, LossReason};
use lease_core::{Database, FenceToken, InvalidValue, LeaseName, SharedBytes, Sharing, Timestamp, limits};
use serde::{Deserialize, Serialize};

use super::AdminState;
use super::live::cluster_time;
use super::permission::Asker;
use super::problem::Problem;
use super::text::{abridged, hex_unless_text, read_name};
use crate::api::service::CallError;
use crate::api::store::LeaseStore;
use crate::server::access::audit;

/// The maximum number of leases, or of a collection's members, in one response.
const LEASES_MAX: usize = 200;
/// The maximum number of reads per listing, each of [`limits::LIST_RECORDS_MAX`] records. Together they take a few
/// milliseconds of CPU time.
const LOOKS_MAX: usize = 40;
/// The number of a lease's events in a response.
const EVENTS: usize = 50;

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
pub(super) struct Leases {
    pub(super) leases: Vec<Lease>,
    /// Whether there may be more leases.
    pub(super) more: bool,
    reserved: Vec<Reserved>,
}

/// A free name that is kept for a waiter.
#[derive(Debug, Serialize)]
struct Reserved {
    name: String,
    owner: String,
    waiters: u64,
}

impl Leases {
    /// Lists the leases on this replica that start with `prefix`, and that the user may see. A lease with exactly that
    /// name and those with the most waiters are always included.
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
        for _ in 0..LOOKS_MAX {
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
        let leases = found.iter().take(LEASES_MAX);
        Self {
            leases: leases
                .map(|(lease, share)| Lease::new(database, lease, *share, at))
                .collect(),
            more: cursor != 0 || found.len() > LEASES_MAX,
            reserved: store.read_local(|machine| reserved(machine, is_wanted)),
        }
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

fn reserved(machine: &LeaseMachine, is_wanted: impl Fn(&LeaseKey) -> bool) -> Vec<Reserved> {
    let shown = machine.reservations().filter(|(key, _)| is_wanted(key));
    let shown = shown.take(LEASES_MAX).map(|(key, reservation)| Reserved {
        name: key.name.to_string(),
        owner: reservation.owner.to_string(),
        waiters: reservation.waiters,
    });
    shown.collect()
}

impl Lease {
    fn new(
        database: Database,
        lease: &LeaseInfo,
        share: Option<(Sharing, FenceToken)>,
        at: Timestamp,
    ) -> Self {
        Self {
            database: database.get(),
            name: lease.name.to_string(),
            name_hex: hex_unless_text(lease.name.as_bytes()),
            owner: abridged(&lease.owner),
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

/// Which lease a request is about.
#[derive(Debug, Deserialize)]
pub(super) struct Which {
    #[serde(default)]
    database: u64,
    name: Option<String>,
    name_hex: Option<String>,
    /// One of the name's holders.
    token: Option<u64>,
}

/// A name's present state, and its events that this node retains.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(super) struct History {
    /// The cluster time, for comparison with the events' times.
    cluster_ms: u64,
    /// Whether a quorum has just confirmed this state.
    proven: bool,
    /// The holder with the requested token, or else the current holder.
    lease: Option<Lease>,
    /// The key's type, as `TYPE` reports it.
    r#type: Option<&'static str>,
    /// The oldest holders of a shared lease or a semaphore.
    co_holders: Vec<Lease>,
    /// The first members of a collection.
    members: Vec<Member>,
    /// The number of all its members.
    member_count: usize,
    /// Newest first.
    events: Vec<Event>,
    /// Whether this node retains older events.
    more: bool,
}

#[derive(Debug, Serialize)]
struct Member {
    name: String,
    /// A field's value, or a sorted set's score.
    value: Option<String>,
}

#[derive(Debug, Serialize)]
struct Event {
    event: &'static str,
    token: FenceToken,
    owner: String,
    cluster_ms: u64,
    reason: Option<String>,
    /// The reason that an operator gave.
    words: Option<String>,
    /// Whether the grant has not ended. A missing event does not prove that, because a snapshot may have replaced it.
    held: bool,
}

impl Event {
    fn new(entry: &HistoryEntry, machine: &LeaseMachine, key: &LeaseKey) -> Self {
        let (reason, words) = match &entry.reason {
            Some(LossReason::Forced { reason }) => (
                Some("forced".to_owned()),
                (!reason.is_empty()).then(|| reason.to_string()),
            ),
            other => (other.as_ref().map(ToString::to_string), None),
        };
        Self {
            event: entry.event.word(),
            token: entry.token,
            owner: abridged(&entry.owner),
            cluster_ms: entry.at.as_millis(),
            reason,
            words,
            held: machine.holder(key, entry.token).is_some()
                || machine.token_of(key, &entry.owner) == Some(entry.token),
        }
    }
}

/// `GET /v1/history?name=N&token=T`
pub(super) async fn history(
    State(state): State<AdminState>,
    Extension(asker): Extension<Asker>,
    which: Result<Query<Which>, QueryRejection>,
) -> Result<Json<History>, Problem> {
    let Query(which) = which?;
    let name = read_name(which.name.as_deref(), which.name_hex.as_deref())?;
    asker.must_reach(&name)?;
    let (store, database) = (&state.store, Database::new(which.database)?);
    let token = which.token.map(FenceToken::new).transpose()?;
    let (at, proven) = cluster_time(store).await;
    let key = LeaseKey::new(database, name.clone());
    let events = store.history(database, name, Some(EVENTS as u64 + 1))?.events;
    Ok(Json(store.read_local(|machine| {
        let holder = token.and_then(|token| machine.holder(&key, token));
        let holder = holder.or_else(|| Some((machine.get(&key)?, None)));
        let holders = machine.holders(&key, LEASES_MAX).into_iter();
        let co_holders = holders.filter(|(lease, share)| share.is_some() && lease.deadline > at);
        let contents = machine.contents(&key, LEASES_MAX).unwrap_or_default();
        let members = contents.members.iter().map(|(name, value)| Member {
            name: abridged(name),
            value: value.as_ref().map(abridged),
        });
        let shown = events.iter().take(EVENTS);
        History {
            cluster_ms: at.as_millis(),
            proven,
            lease: holder.map(|(lease, share)| Lease::new(database, &lease, share, at)),
            r#type: machine.type_name(&key),
            co_holders: co_holders
                .map(|(lease, share)| Lease::new(database, &lease, share, at))
                .collect(),
            members: members.collect(),
            member_count: contents.count,
            events: shown.map(|entry| Event::new(entry, machine, &key)).collect(),
            more: events.len() > EVENTS,
        }
    })))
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
            CallError::Invalid(_) => (StatusCode::BAD_REQUEST, "bad-request"),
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
