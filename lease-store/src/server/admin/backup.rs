//! The route that hands out a backup, piece by piece as it is written.
//!
//! A backup tells everything that the store knows, so it asks for the same permission as a change. Whoever reads slowly holds up
//! a thread of its own and nobody else; who reads nothing at all is cut off with its connection.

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
use crate::runtime::{Rt as _, Tokio};

/// Bytes of one piece.
const PIECE_BYTES: usize = 64 * 1_024;
/// Pieces that wait to be sent.
const PIECES_MAX: usize = 8;

/// `POST /v1/backup`
pub(super) async fn backup(
    State(state): State<AdminState>,
    Extension(progress): Extension<Progress>,
) -> Result<Response, Problem> {
    let backup = state.store.backup().await;
    let backup =
        backup.map_err(|error| Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error))?;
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

/// Gathers what is written, and hands it on in pieces.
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
