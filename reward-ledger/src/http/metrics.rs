//! The health check, and the Prometheus metrics that `docs/operate/cluster.md` documents.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use lease_process::metrics::{CONTENT_TYPE, Exposition, Kind};
use tokio::sync::Semaphore;

use super::State;
use crate::store::Health;

/// How long the store is asked how far it has come: scrapers wait some seconds.
const STANDING_WITHIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Metrics {
    /// One permit for each request that may be worked on.
    pub(super) room: Semaphore,
    /// Connections that are open.
    pub(super) connections: AtomicUsize,
    /// The effective connection limit.
    pub(super) connections_max: AtomicUsize,
    /// Connections that were closed unanswered.
    pub(super) connections_refused: AtomicU64,
    /// By the first digit of the status.
    responses: [AtomicU64; 6],
}

impl Metrics {
    pub(super) fn new(requests_max: usize) -> Self {
        Self {
            room: Semaphore::new(requests_max),
            connections: AtomicUsize::new(0),
            connections_max: AtomicUsize::new(0),
            connections_refused: AtomicU64::new(0),
            responses: Default::default(),
        }
    }

    fn expose(&self, out: &mut Exposition) {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let classes = self.responses.iter().enumerate().skip(2);
        let classes = classes.map(|(class, count)| ([("class", format!("{class}xx"))], read(count)));
        let help = "Responses by status class.";
        out.labeled(Kind::Counter, "reward_ledger_http_responses_total", help, classes);
        let (help, count) = (
            "Connections refused at the limit.",
            read(&self.connections_refused),
        );
        out.counter("reward_ledger_http_connections_refused_total", help, count);
        let help = "Log lines lost because standard error was blocked or failed.";
        let count = lease_process::output::dropped_lines();
        out.counter("reward_ledger_log_lines_dropped_total", help, count);
        let open = self.connections.load(Ordering::Relaxed) as u64;
        out.gauge("reward_ledger_http_connections", "Connections open.", open);
        let max = self.connections_max.load(Ordering::Relaxed) as u64;
        out.gauge("reward_ledger_http_connections_max", "Connection limit.", max);
    }
}

pub(super) async fn count(state: State, request: Request, next: Next) -> Response {
    let response = next.run(request).await;
    let class = usize::from(response.status().as_u16() / 100);
    if let Some(counter) = state.metrics.responses.get(class) {
        counter.fetch_add(1, Ordering::Relaxed);
    }
    response
}

/// Health check
///
/// 200 while the store can serve requests. A stalled store gets a moment to recover.
#[utoipa::path(get, path = "/healthz", operation_id = "health", responses(
    (status = 200, description = "Health check", body = String),
    (status = 503, description = "The store is unavailable", body = String),
))]
pub(super) async fn healthz(state: State) -> Response {
    let problem = match state.ledger.health() {
        Health::Serving => None,
        Health::Stalled => {
            let recovered = tokio::time::timeout(STANDING_WITHIN, recovery(&state)).await;
            recovered.err().map(|_| "the store is not responding".to_owned())
        }
        health @ Health::ReadOnly => Some(health.to_string()),
        Health::Closed => Some("closed".to_owned()),
        Health::Stopped(failure) => Some(failure.to_string()),
    };
    match problem {
        None => "ok\n".into_response(),
        Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, problem + "\n").into_response(),
    }
}

/// Waits until the store reports itself healthy. A successful read would not show that writes work.
async fn recovery(state: &State) {
    while !matches!(state.ledger.health(), Health::Serving) {
        tokio::time::sleep(STANDING_WITHIN / 20).await;
    }
}

/// Metrics in the Prometheus text format
///
/// The store's own metrics are omitted while it cannot be read.
#[utoipa::path(get, path = "/metrics", responses(
    (status = 200, description = "Metrics in the Prometheus text format", body = String),
))]
pub(super) async fn metrics(state: State) -> Response {
    let standing = tokio::time::timeout(STANDING_WITHIN, state.ledger.standing()).await;
    let standing = standing.ok().and_then(Result::ok);
    let mut out = Exposition::default();
    out.process("reward_ledger_build_info", env!("CARGO_PKG_VERSION"));
    state.ledger.metrics.expose(&mut out);
    state.metrics.expose(&mut out);
    let is_serving = matches!(state.ledger.health(), Health::Serving) && standing.is_some();
    let help = "1 if the store can be read and written.";
    out.gauge("reward_ledger_store_answers", help, is_serving.into());
    let help = "Repairs of a sled ledger's database or index, including those at its start.";
    out.counter(
        "reward_ledger_repairs_total",
        help,
        state.ledger.store().repairs(),
    );
    if let Some(standing) = standing {
        let help = "Number of the last claim or reversal.";
        out.gauge("reward_ledger_last_number", help, standing.last.get());
        let help = "Outbox rows that are pending or leased.";
        out.gauge("reward_ledger_outbox_open", help, standing.outbox_open);
        let help = "Seconds since the claim or reversal of the oldest open outbox row; 0 if there is none.";
        let now = state.ledger.now();
        let age = now.seconds_since(standing.outbox_oldest.unwrap_or(now));
        out.gauge("reward_ledger_outbox_oldest_age_seconds", help, age);
        out.gauge("reward_ledger_outbox_dead", "Dead letters.", standing.outbox_dead);
        let (help, count) = (
            "Unsettled payment contradictions.",
            standing.payments_contradicted,
        );
        out.gauge("reward_ledger_payments_contradicted", help, count);
        let help = "Payment attempts that are ready or unknown.";
        out.gauge(
            "reward_ledger_payments_unresolved",
            help,
            standing.payments_unresolved,
        );
        let help =
            "Seconds since the oldest unresolved payment attempt that is not pending was started, or 0.";
        let age = now.seconds_since(standing.payments_oldest.unwrap_or(now));
        out.gauge("reward_ledger_payments_oldest_age_seconds", help, age);
        let help = "Seconds since the oldest pending payment attempt was started, or 0.";
        let age = now.seconds_since(standing.payments_oldest_pending.unwrap_or(now));
        out.gauge("reward_ledger_payments_pending_age_seconds", help, age);
        let help = "Payment attempts that are charged but not recorded.";
        out.gauge(
            "reward_ledger_payments_unrecorded",
            help,
            standing.payments_unrecorded,
        );
    }
    let expiry = state.tls.as_ref().and_then(lease_tls::Server::expires_at);
    let text = out.into_text() + &lease_tls::expiry_metric(expiry, None);
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response()
}
