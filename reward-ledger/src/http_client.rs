//! The HTTP client of targets and of a remote ledger.

use std::net::IpAddr;
use std::time::Duration;

use reqwest::{Certificate, Client, Url, redirect};
use rustls::crypto::CryptoProvider;

/// A connection that cannot be made in this time was surely not used.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The service closes an idle connection after 60 s. A request sent at that moment would have an unknown outcome.
const IDLE_CONNECTION_KEPT: Duration = Duration::from_secs(30);
/// Idle connections that are kept: as many as there are usually requests side by side.
const IDLE_CONNECTIONS_MAX: usize = 256;

/// A client for `url` that trusts `roots` besides the system's authorities, and follows no redirect.
///
/// It ignores the proxy variables for this host: a proxy would read the token, and then connect to its own loopback.
pub(crate) fn http_client(url: &Url, roots: Vec<Certificate>) -> reqwest::ClientBuilder {
    // Another part of the process may have chosen one already; then that one is used.
    let _chosen = CryptoProvider::clone(&lease_tls::provider()).install_default();
    let client = Client::builder()
        .user_agent(concat!("reward-ledger/", env!("CARGO_PKG_VERSION")))
        .redirect(redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_CONNECTION_KEPT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX);
    let client = if is_local(url) { client.no_proxy() } else { client };
    match url.scheme() {
        "https" => client.tls_certs_merge(roots),
        // Plain HTTP must work on a host without any authorities.
        _ => client.tls_certs_only(roots),
    }
}

/// Whether `url` names this host. A service that listens on all addresses prints the unspecified one in its ready line.
fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']', '.']);
    match host.parse().map(|address: IpAddr| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}

/// Parses a CA bundle.
pub(crate) fn parse_roots(pem: &[u8]) -> Result<Vec<Certificate>, String> {
    let roots = lease_tls::parse_certificates(pem)?;
    let convert = |root| Certificate::from_der(root).map_err(|error| error.to_string());
    roots.iter().map(|root| convert(root)).collect()
}

/// Describes a failed request whose cause a retry cannot remove: the wrong protocol, or a certificate that is not trusted.
#[cfg(feature = "remote")]
pub(crate) fn lasting_problem(error: &reqwest::Error) -> Option<String> {
    use rustls::CertificateError::{NotValidYet, NotValidYetContext};

    if !error.is_connect() {
        let problem = "the reply is not HTTP; check the URL's port, and use https:// if the service has TLS";
        return find_cause(error)
            .is_some_and(hyper::Error::is_parse)
            .then(|| problem.to_owned());
    }
    let cause = find_cause::<rustls::Error>(error)?;
    if let rustls::Error::InvalidCertificate(defect) = cause {
        let is_early = matches!(defect, NotValidYet | NotValidYetContext { .. });
        let remedy =
            "check the service's certificate, the URL's host, and the authority in ca_pem or --store-ca";
        return (!is_early).then(|| format!("{cause}; {remedy}"));
    }
    let problem = "the reply is not TLS; check the URL's port, and use http:// if the service has no TLS";
    matches!(cause, rustls::Error::InvalidMessage(_)).then(|| problem.to_owned())
}

/// The first cause of type `T`. `io::Error::source` skips the error that it wraps, so that is unwrapped here.
#[cfg(feature = "remote")]
fn find_cause<'a, T: std::error::Error + 'static>(
    error: &'a (dyn std::error::Error + 'static),
) -> Option<&'a T> {
    if let Some(found) = error.downcast_ref() {
        return Some(found);
    }
    match error.downcast_ref::<std::io::Error>() {
        Some(error) => find_cause(error.get_ref()?),
        None => find_cause(error.source()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_this_host_is_local() {
        let is_local = |host| is_local(&Url::parse(&format!("http://{host}:7430/")).unwrap());
        for host in
            "127.0.0.1 127.8.9.1 127.1 [::1] [::ffff:127.0.0.1] 0.0.0.0 [::] LOCALHOST localhost. a.localhost"
                .split(' ')
        {
            assert!(is_local(host), "{host}");
        }
        for host in "192.0.2.1 [2001:db8::1] localhost.example notlocalhost 127.0.0.1.example".split(' ') {
            assert!(!is_local(host), "{host}");
        }
    }
}
