//! What an authenticated client may do, and the log of operator actions.

use std::net::SocketAddr;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use super::Reply;
use super::problem::Problem;
use crate::core::ClaimOutcome;
use crate::types::ClaimId;

/// The header in which a client names the person that it acts for. It is logged and not verified.
pub(crate) const OPERATOR_HEADER: &str = "x-operator";

/// The routes of the console, `history`, `report` and `reconcile`. All of them only read.
const SUPPORT_ROUTES: &[(&str, &str)] = &[
    ("GET", "/v1/outbox"),
    ("GET", "/v1/payment-states"),
    ("GET", "/v1/players/{player_id}/balances"),
    ("GET", "/v1/players/{player_id}/totals"),
    ("POST", "/v1/purchases"),
    ("GET", "/v1/purchases/{source_key}"),
    ("GET", "/v1/report"),
    ("GET", "/v1/report/purchases"),
    ("GET", "/v1/settings"),
    ("POST", "/v1/statements"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Operator,
    Application,
    Support,
}

/// Whether the support token can use this method and path.
pub(super) fn is_support_route(method: &str, path: &str) -> bool {
    let fits = |(pattern, segment): (&str, &str)| pattern == segment || pattern.starts_with('{');
    SUPPORT_ROUTES.iter().any(|&(listed, template)| {
        listed == method
            && template.split('/').count() == path.split('/').count()
            && template.split('/').zip(path.split('/')).all(fits)
    })
}

pub(super) fn is_for_support(request: &Request) -> bool {
    is_support_route(request.method().as_str(), request.uri().path())
}

/// Refuses the support token outside [`SUPPORT_ROUTES`], so a new route is closed to it.
pub(super) async fn confine_support(request: Request, next: Next) -> Reply {
    if request.extensions().get() == Some(&Role::Support) && !is_for_support(&request) {
        let detail = "the support token can only read what the console shows; this route needs another token";
        return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail));
    }
    Ok(next.run(request).await)
}

/// Refuses the application's token. The support token has already passed [`confine_support`].
pub(super) async fn require_operator(request: Request, next: Next) -> Reply {
    if !matches!(request.extensions().get(), Some(Role::Operator | Role::Support)) {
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
        dry_run = Empty,
        applied = Empty,
        amount = Empty,
        first = Empty,
        last = Empty,
    );
    let mut entry = Entry { span, status: None };
    let response = next.run(request).instrument(entry.span.clone()).await;
    entry.status = Some(response.status());
    response
}

/// Like [`log`], for the routes that applications use at a high rate: only if the request names an operator.
pub(super) async fn log_if_named(request: Request, next: Next) -> Response {
    match request.headers().contains_key(OPERATOR_HEADER) {
        true => log(request, next).await,
        false => next.run(request).await,
    }
}

/// Marks the request's log entry, if it has one, as that of a dry run.
pub(super) fn record_dry_run() {
    Span::current().record("dry_run", true);
}

/// Adds what the request granted to its log entry, if it has one.
pub(super) fn record_grants<'a>(outcomes: impl IntoIterator<Item = &'a ClaimOutcome>) {
    let span = Span::current();
    if !span.has_field("applied") {
        return;
    }
    let applied = outcomes
        .into_iter()
        .filter(|it| matches!(it, ClaimOutcome::Applied(_)));
    let receipts = Vec::from_iter(applied.filter_map(ClaimOutcome::receipt));
    let amount: i128 = receipts.iter().map(|it| i128::from(it.amount().get())).sum();
    span.record("applied", receipts.len()).record("amount", amount);
    if let [first, ..] = receipts.as_slice() {
        span.record("first", first.to_string());
    }
    if let [_, .., last] = receipts.as_slice() {
        span.record("last", last.to_string());
    }
}

/// Adds the first claim of a grant or a spend to the request's log entry, if it has one.
pub(super) fn record_first_claim(id: Option<ClaimId>) {
    Span::current().record("first", id.map(|id| format!("claim {id}")));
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
