//! What an authenticated client may do, and the log of operator actions.

use std::net::SocketAddr;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use tracing::{Instrument as _, Span};

use super::Reply;
use super::problem::Problem;

/// The header in which a client names the person that it acts for. It is logged and not verified.
pub(crate) const OPERATOR_HEADER: &str = "x-operator";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Operator,
    Application,
}

pub(super) async fn require_operator(request: Request, next: Next) -> Reply {
    if request.extensions().get() != Some(&Role::Operator) {
        let detail = "this route requires the operator's token, and the request has the application's";
        return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail));
    }
    Ok(next.run(request).await)
}

/// Logs who sent the request, and how it ended. Whatever its handler logs names the sender too.
pub(super) async fn log(request: Request, next: Next) -> Response {
    let name = request.headers().get(OPERATOR_HEADER);
    let span = tracing::info_span!(
        "request",
        role = request.extensions().get::<Role>().map(tracing::field::debug),
        peer = request.extensions().get::<SocketAddr>().map(tracing::field::display),
        name = name.map(|name| tracing::field::debug(String::from_utf8_lossy(name.as_bytes()))),
        method = %request.method(),
        uri = ?request.uri().to_string(),
    );
    let mut entry = Entry { span, status: None };
    let response = next.run(request).instrument(entry.span.clone()).await;
    entry.status = Some(response.status());
    response
}

/// Logs when it is dropped, because a request whose client disconnects may still be applied.
struct Entry {
    span: Span,
    status: Option<StatusCode>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        let status = self.status.as_ref().map_or("unknown", StatusCode::as_str);
        self.span.in_scope(|| tracing::info!(%status, "operator action"));
    }
}
