//! Sends the dashboard's data every second, as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::Extension;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::sse::{Event, Sse};
use futures_util::stream::{self, Stream};
use lease_core::machine::LeaseMachine;
use lease_core::{Database, Timestamp};
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::leases::Leases;
use super::permission::Asker;
use super::problem::Problem;
use super::{AdminState, Progress};
use crate::api::store::LeaseStore;
use crate::histogram::Within;
use crate::node::metrics::Counters;
use crate::runtime::{AsyncRuntime as _, Tokio};

/// The interval between events.
const EVERY: Duration = Duration::from_secs(1);

/// Selects the leases to show.
#[derive(Debug, Deserialize)]
pub(super) struct Watched {
    #[serde(default)]
    database: u64,
    #[serde(default)]
    prefix: String,
}

/// One update of the dashboard.
#[derive(Debug, Serialize)]
struct Live {
    /// Whether a quorum has just confirmed this state. Otherwise it may be stale.
    proven: bool,
    /// The user whose password the request has. Without a valid one, it is served as the anonymous user.
    user: Option<String>,
    cluster: Cluster,
    held: u64,
    waiting: u64,
    counters: Counters,
    commits: Vec<Within>,
    #[serde(flatten)]
    leases: Leases,
}

/// `GET /v1/live?database=0&prefix=P`. The stream ends when the user's password or permissions change.
pub(super) async fn live(
    State(state): State<AdminState>,
    Extension(progress): Extension<Progress>,
    Extension(asker): Extension<Asker>,
    watched: Result<Query<Watched>, QueryRejection>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, Problem> {
    let Query(watched) = watched?;
    let database = Database::new(watched.database)?;
    let told = stream::unfold(Duration::ZERO, move |pause| {
        let (state, prefix) = (state.clone(), watched.prefix.clone());
        let (progress, asker) = (progress.clone(), asker.clone());
        async move {
            Tokio::sleep(pause).await;
            if !state.permission.still_holds(&asker) {
                return None;
            }
            progress.moved();
            let live = look(&state, database, &prefix, &asker).await;
            // Serializing this type cannot fail.
            let event = Event::default().json_data(&live).ok()?;
            Some((Ok(event), EVERY))
        }
    });
    Ok(Sse::new(told))
}

/// Returns the cluster time, and whether a quorum has confirmed it. Otherwise it is the time of this replica's last entry.
pub(super) async fn cluster_time(store: &LeaseStore) -> (Timestamp, bool) {
    let proven = match store.confirmed_leader() {
        Some(_) => store.proven_time().await.ok(),
        None => None,
    };
    let at = proven.unwrap_or_else(|| store.read_local(LeaseMachine::now));
    (at, proven.is_some())
}

async fn look(state: &AdminState, database: Database, prefix: &str, asker: &Asker) -> Live {
    let store = &state.store;
    let (at, proven) = cluster_time(store).await;
    let (stats, metrics) = (store.stats(), store.metrics());
    Live {
        proven,
        user: asker.has_password().then(|| asker.name().to_owned()),
        cluster: Cluster::of(store),
        held: stats.leases,
        waiting: stats.waiters,
        counters: metrics.counters(),
        commits: metrics.commits(),
        leases: Leases::look(store, database, prefix, at, asker).await,
    }
}
