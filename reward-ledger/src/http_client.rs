//! The HTTP client of targets, of the command line and of a remote ledger.

use std::time::Duration;

use lease_core::text::Lines;
use reqwest::{Certificate, Client, Url, redirect};

/// A connection that cannot be made in this time was surely not used.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Idle connections that are kept: as many as there are usually requests side by side.
const IDLE_CONNECTIONS_MAX: usize = 256;

/// A client for `url` that trusts `roots` besides the system's authorities, and follows no redirect.
pub(crate) fn http_client(url: &Url, roots: Vec<Certificate>) -> reqwest::ClientBuilder {
    // Another part of the process may have chosen one already; then that one is used.
    let _chosen = rustls::crypto::ring::default_provider().install_default();
    let client = Client::builder()
        .user_agent(concat!("reward-ledger/", env!("CARGO_PKG_VERSION")))
        .redirect(redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX);
    match url.scheme() {
        "https" => client.tls_certs_merge(roots),
        // Plain HTTP must work on a host without any authorities.
        _ => client.tls_certs_only(roots),
    }
}

/// Parses a CA bundle. One that is not text, for example because of a Latin-1 comment, is parsed as it is.
pub(crate) fn parse_roots(pem: &[u8]) -> Result<Vec<Certificate>, String> {
    let lines = |lines: Lines<_>| lines.map(|line| line.map(|(_, text)| text + "\n")).collect();
    let text: Result<String, _> = Lines::new(pem).and_then(lines);
    match Certificate::from_pem_bundle(text.as_ref().map_or(pem, String::as_bytes)) {
        Ok(roots) if roots.is_empty() => Err("no certificate in PEM format was found".to_owned()),
        Ok(roots) => Ok(roots),
        Err(_) => Err("a PEM section is damaged; copy it again".to_owned()),
    }
}
