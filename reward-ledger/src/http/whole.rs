//! The whole ledger as an export; and the description of the service.

use axum::body::{Body, Bytes};
use axum::extract::State as Shared;
use axum::http::header;
use axum::response::{IntoResponse, Response};

use super::State;
use super::problem::Problem;
use crate::archive::Exporter;
use crate::error::StoreError;

/// The media type of what is sent line by line.
pub(super) const JSON_LINES: &str = "application/jsonl";

/// The description of the service, as it is handed out.
const OPENAPI: &str = include_str!("openapi.json");

pub(super) async fn openapi() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], OPENAPI).into_response()
}

/// The export as it is read, a page at a time and no faster than the client takes it. It ends with a line that counts the
/// others; one that does not was cut off.
pub(super) async fn export(Shared(state): Shared<State>) -> Result<Response, Problem> {
    let mut exporter = Exporter::new(state.ledger);
    // An export that cannot begin has a status that says so.
    let first = exporter.next().await?;
    let pages = futures_util::stream::try_unfold((first, exporter), |(read, mut exporter)| async move {
        let text = match read {
            Some(text) => Some(text),
            None => exporter.next().await?,
        };
        Ok::<_, StoreError>(text.map(|text| (Bytes::from(text), (None, exporter))))
    });
    let kind = [(header::CONTENT_TYPE, JSON_LINES)];
    Ok((kind, Body::from_stream(pages)).into_response())
}
