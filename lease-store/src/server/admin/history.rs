//! The route that shows one name: its holders, its contents and its recent events.

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::{Extension, Json};
use lease_core::machine::{LeaseKey, LeaseMachine};
use lease_core::wire::{HistoryEntry, LossReason};
use lease_core::{Database, FenceToken};
use serde::{Deserialize, Serialize};

use super::leases::{LEASES_MAX, Lease, Reserved};
use super::live::cluster_time;
use super::permission::Asker;
use super::problem::Problem;
use super::text::{abridged, read_name};
use super::{AdminState, read_write_lock};

/// The number of a lease's events in a response.
const EVENTS: usize = 50;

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
    /// The waiter for which the name is kept, if it is not held.
    reserved: Option<Reserved>,
    /// The key's type, as `TYPE` reports it.
    r#type: Option<&'static str>,
    /// The oldest holders of a shared lease or a semaphore.
    co_holders: Vec<Lease>,
    /// Whether it has further holders.
    more_co_holders: bool,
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
    /// As of the event. Members can leave a set, a sorted set or a list without an event.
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
        // A hash's token may be that of a field that has left it.
        let is_hash = machine.type_name(key) == Some("hash");
        Self {
            event: entry.event.word(),
            token: entry.token,
            owner: abridged(&entry.owner),
            cluster_ms: entry.at.as_millis(),
            reason,
            words,
            held: match is_hash {
                true => machine.token_of(key, &entry.owner) == Some(entry.token),
                false => machine.holder(key, entry.token).is_some(),
            },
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
        let holders = machine.holders(&key, LEASES_MAX + 1);
        let co_holders = holders.iter().take(LEASES_MAX);
        let co_holders = co_holders.filter(|(lease, share)| share.is_some() && lease.deadline > at);
        let contents = machine.contents(&key, LEASES_MAX).unwrap_or_default();
        let members = contents.members.iter().map(|(name, value)| Member {
            name: abridged(name),
            value: value.as_ref().map(abridged),
        });
        let shown = events.iter().take(EVENTS);
        let shown = shown.filter(|entry| !read_write_lock::is_mode(machine, &key, &entry.owner));
        History {
            cluster_ms: at.as_millis(),
            proven,
            lease: holder.map(|holder| Lease::new(machine, database, &holder, at)),
            reserved: Reserved::of(machine, &key),
            r#type: machine.type_name(&key),
            co_holders: co_holders
                .map(|holder| Lease::new(machine, database, holder, at))
                .collect(),
            more_co_holders: holders.len() > LEASES_MAX,
            members: members.collect(),
            member_count: contents.count,
            events: shown.map(|entry| Event::new(entry, machine, &key)).collect(),
            more: events.len() > EVENTS,
        }
    })))
}
