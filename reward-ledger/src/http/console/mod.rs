//! The console at `/`: a read-only page for support staff.
//!
//! Its files hold no data, so they need no token. The page reads the API as any other client does. It inserts the ledger's
//! text only as text, and its content security policy allows only these files.

use axum::Router;
use axum::http::header;
use axum::routing::get;

use super::State;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
     base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The path, media type and text of each file.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("page/index.html")),
    ("/console/shared.css", CSS, lease_process::PAGE_STYLE),
    ("/console/console.css", CSS, include_str!("page/console.css")),
    ("/console/api.js", SCRIPT, include_str!("page/api.js")),
    ("/console/charts.js", SCRIPT, include_str!("page/charts.js")),
    ("/console/commands.js", SCRIPT, include_str!("page/commands.js")),
    (
        "/console/dead-letters.js",
        SCRIPT,
        include_str!("page/dead-letters.js"),
    ),
    ("/console/elements.js", SCRIPT, include_str!("page/elements.js")),
    ("/console/entries.js", SCRIPT, include_str!("page/entries.js")),
    ("/console/loading.js", SCRIPT, include_str!("page/loading.js")),
    ("/console/main.js", SCRIPT, include_str!("page/main.js")),
    ("/console/overview.js", SCRIPT, include_str!("page/overview.js")),
    ("/console/payments.js", SCRIPT, include_str!("page/payments.js")),
    ("/console/player.js", SCRIPT, include_str!("page/player.js")),
    ("/console/purchase.js", SCRIPT, include_str!("page/purchase.js")),
    ("/console/search.js", SCRIPT, include_str!("page/search.js")),
    ("/console/session.js", SCRIPT, include_str!("page/session.js")),
];

pub(super) fn routes() -> Router<State> {
    FILES.iter().fold(Router::new(), |router, &(path, media, text)| {
        let headers = [
            (header::CONTENT_TYPE, media),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::CACHE_CONTROL, "no-store"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        router.route(path, get(move || std::future::ready((headers.clone(), text))))
    })
}
