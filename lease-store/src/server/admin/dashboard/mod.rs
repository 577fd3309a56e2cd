//! The dashboard at `/`: a self-contained page that gets its data from `/v1/live`.
//!
//! Names, owners and reasons come from clients. The page inserts them only as text, and its content security policy
//! allows only its own script.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
/// The scripts in dependency order.
const SCRIPT: &str = concat!(
    include_str!("page/connection.js"),
    include_str!("page/user.js"),
    include_str!("page/figures.js"),
    include_str!("page/leases.js"),
    include_str!("page/lease.js"),
    include_str!("page/force.js"),
    include_str!("page/updates.js"),
);

/// `GET /`
pub(super) async fn page() -> Response {
    let mut bytes = [0; 16];
    if let Err(error) = getrandom::fill(&mut bytes) {
        tracing::warn!(%error, "cannot generate a nonce for the dashboard");
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    }
    let nonce = format!("{:032x}", u128::from_le_bytes(bytes));
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; connect-src 'self'; img-src data:; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let page = PAGE
        .replace("{nonce}", &nonce)
        .replace("{style}", &[lease_process::PAGE_STYLE, STYLE].concat())
        .replace("{script}", SCRIPT);
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    (headers, page).into_response()
}
