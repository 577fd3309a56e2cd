//! The route that streams a backup as it is written.
//!
//! A backup reveals the store's whole state, so it requires the same permission as a change. A slow reader blocks only
//! its own thread, and the connection of a stalled reader is closed.

use std::convert::Infallible;
use std::io::{self, Write};

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::{Bytes, BytesMut};
use futures_util::stream::unfold;
use tokio::sync::mpsc;

use super::problem::Problem;
use super::{AdminState, Progress};
use crate::node::error::StoreError;
use crate::runtime::{Rt as _, Tokio};

/// How to get a backup when a member has no quorum.
pub(super) const WITHOUT_QUORUM: &str = "A backup needs a quorum, so ask another node. If none has a quorum, stop one \
     member and copy its data directory with `cp -a`. `lease-store verify` and `lease-store restore` accept that copy \
     as a backup; never start a node on it";

/// The size of one chunk.
const PIECE_BYTES: usize = 64 * 1_024;
/// The maximum number of chunks waiting to be sent.
const PIECES_MAX: usize = 8;

/// `POST /v1/backup`
pub(super) async fn backup(
    State(state): State<AdminState>,
    Extension(progress): Extension<Progress>,
) -> Result<Response, Problem> {
    let backup = state.store.backup().await;
    let backup = backup.map_err(|error| {
        let has_peers = state.store.status().members.len() > 1;
        let detail = match has_peers && matches!(error, StoreError::Unavailable { .. }) {
            true => format!("this node cannot reach a quorum. {WITHOUT_QUORUM}"),
            false => error.to_string(),
        };
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
    })?;
    let (sender, pieces) = mpsc::channel(PIECES_MAX);
    let gathered = BytesMut::with_capacity(PIECE_BYTES);
    let written = Tokio::run_blocking(move || backup.write(Pieces { sender, gathered }));
    drop(Tokio::spawn_on(0, async move {
        if let Err(error) = written.await.and_then(|written| written) {
            tracing::warn!(%error, "backup did not complete");
        }
    }));
    let stream = unfold((pieces, progress), |(mut pieces, progress)| async {
        let piece: Bytes = pieces.recv().await?;
        progress.moved();
        Some((Ok::<_, Infallible>(piece), (pieces, progress)))
    });
    let kind = [(header::CONTENT_TYPE, "application/octet-stream")];
    Ok((kind, Body::from_stream(stream)).into_response())
}

/// Buffers written bytes, and forwards them in chunks.
struct Pieces {
    sender: mpsc::Sender<Bytes>,
    gathered: BytesMut,
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.gathered.extend_from_slice(bytes);
        if self.gathered.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let piece = self.gathered.split().freeze();
        let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client stopped reading");
        self.sender.blocking_send(piece).map_err(gone)
    }
}
