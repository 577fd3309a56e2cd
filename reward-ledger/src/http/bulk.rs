//! Bounds the memory of bulk requests: each has a row limit, and large ones wait for each other.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::http::StatusCode;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::problem::Problem;
use crate::limits::BULK_ROWS_MAX;

/// The rows that the requests of one queue may hold together. A larger request runs alone.
const QUEUE_ROWS_MAX: u32 = 100_000;
/// The size of a very short row, by which the rows of an unread body are estimated.
const ROW_BYTES: u64 = 8;

/// The limits that all bulk requests of a service share.
#[derive(Debug, Clone)]
pub(super) struct Bulk {
    pub(super) rows_max: usize,
    /// Payouts and counted reversals.
    pub(super) writes: Queue,
    /// Separate, because an audit lasts as long as it takes to read the whole ledger.
    pub(super) audits: Queue,
    /// Reports take turns, which leaves the other cores to the game.
    pub(super) report_turn: Arc<Semaphore>,
}

impl Default for Bulk {
    fn default() -> Self {
        Self {
            rows_max: BULK_ROWS_MAX,
            writes: Queue::new(),
            audits: Queue::new(),
            report_turn: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Bulk {
    /// The response to a request above the row limit.
    pub(super) fn too_many_rows(&self, field: &str, remedy: &str) -> Problem {
        let detail = format!(
            "the request exceeds the limit of {} rows, and nothing was changed; {remedy}, or raise the service's \
             --max-bulk-rows",
            self.rows_max
        );
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too-many-rows", detail).with(json!({ "field": field }))
    }
}

/// Admits requests in their order of arrival.
#[derive(Debug, Clone)]
pub(super) struct Queue(Arc<Semaphore>);

/// A request's share of a [`Queue`]. It must live as long as the request's rows.
#[derive(Debug, Default)]
pub(super) struct Reservation {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Queue {
    fn new() -> Self {
        Self(Arc::new(Semaphore::new(QUEUE_ROWS_MAX as usize)))
    }

    pub(super) async fn reserve(&self, rows: u64) -> Reservation {
        let rows = u32::try_from(rows).unwrap_or(u32::MAX).min(QUEUE_ROWS_MAX);
        Reservation {
            // The semaphore is never closed.
            _permit: Arc::clone(&self.0).acquire_many_owned(rows).await.ok(),
        }
    }

    /// Call this before reading the body, so that a waiting upload stays with its client.
    pub(super) fn reserve_for(&self, body: &Body) -> impl Future<Output = Reservation> + use<'_> {
        self.reserve(body.size_hint().upper().unwrap_or(u64::MAX) / ROW_BYTES)
    }
}
