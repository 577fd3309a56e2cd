//! Authenticates clients.

use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock};

use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method};
use axum::middleware::Next;
use serde_json::json;

use super::problem::Problem;
use super::roles::{Role, is_for_support};
use super::{Reply, State};

/// Which clients the HTTP service accepts.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[non_exhaustive]
pub enum Access {
    /// Every user and program of this host, as an operator, but no web page except the console. The service listens
    /// only on a loopback address.
    LoopbackOnly,
    /// All clients, without authentication, but no web page except the console. A request's `Host` must be an IP address
    /// or a name without a dot, such as `ledger`.
    Everybody,
    /// Clients that send a token as `Authorization: Bearer TOKEN`. A token that is in both sets is an application's.
    #[debug("Roles {{ .. }}")]
    Roles {
        /// These may use every route.
        operator: BearerTokens,
        /// These may claim, void, start, report and sweep payments, and read single records.
        application: BearerTokens,
    },
}

/// The tokens of a role, which can be replaced while the service runs. Clones share them, and only clones are equal.
#[derive(Clone, derive_more::Debug)]
#[debug("BearerTokens {{ .. }}")]
pub struct BearerTokens(Arc<RwLock<Vec<String>>>);

impl BearerTokens {
    /// Accepts any of `tokens`.
    #[must_use]
    pub fn new(tokens: Vec<String>) -> Self {
        Self(Arc::new(RwLock::new(tokens)))
    }

    fn any(&self, is_shown: impl Fn(&String) -> bool) -> bool {
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .any(is_shown)
    }

    /// Accepts only `tokens` from the next request on.
    pub fn replace(&self, tokens: Vec<String>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = tokens;
    }
}

impl PartialEq for BearerTokens {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for BearerTokens {}

impl Access {
    /// The least role that accepts the `Authorization` header.
    fn role(&self, support: Option<&BearerTokens>, shown: Option<&[u8]>) -> Option<Role> {
        // The scheme is case-insensitive, and one or more spaces follow it (RFC 9110, section 11).
        let shown = shown.and_then(|shown| shown.split_at_checked("bearer ".len()));
        let shown = shown.filter(|(scheme, _)| scheme.eq_ignore_ascii_case(b"bearer "));
        let is_shown = |token: &String| {
            shown.is_some_and(|(_, shown)| {
                are_equal(shown.trim_ascii_start(), token.as_bytes().trim_ascii_start())
            })
        };
        if support.is_some_and(|support| support.any(is_shown)) {
            return Some(Role::Support);
        }
        let is_operator = match self {
            Self::LoopbackOnly | Self::Everybody => true,
            Self::Roles { application, .. } if application.any(is_shown) => return Some(Role::Application),
            Self::Roles { operator, .. } => operator.any(is_shown),
        };
        is_operator.then_some(Role::Operator)
    }
}

/// Compares in a time that tells nothing but the length.
fn are_equal(shown: &[u8], token: &[u8]) -> bool {
    let pairs = shown.iter().zip(token);
    shown.len() == token.len() && pairs.fold(0, |differing, (a, b)| differing | (a ^ b)) == 0
}

/// Whether the host is neither an IP address nor a name that `is_private` accepts. A page could have made such a name
/// resolve to this machine (DNS rebinding).
fn names_another_host(headers: &HeaderMap, is_private: fn(&str) -> bool) -> bool {
    let is_local = |named: Authority| {
        let host = named.host().trim_matches(['[', ']']);
        is_private(host) || host.parse::<IpAddr>().is_ok()
    };
    let host = headers.get(HOST).map(|host| Authority::try_from(host.as_bytes()));
    host.is_some_and(|host| !host.is_ok_and(is_local))
}

/// Whether a web page other than the console has sent it.
///
/// A browser adds `Origin` to every POST, even to the console's, which only reads. Another site cannot send that request,
/// because its JSON body needs a preflight, which the service never grants.
fn is_from_another_page(request: &Request) -> bool {
    request.headers().contains_key(ORIGIN) && !(request.method() == Method::POST && is_for_support(request))
}

/// The refusal of a request that needs a service with tokens, because of one of its headers.
fn needs_tokens(header: &str, requests: &str) -> Problem {
    let detail =
        format!("{requests} need authentication; start the service with --token-file and --app-token-file");
    Problem::unauthorized(&detail).with(json!({ "field": header }))
}

pub(super) async fn check(state: State, mut request: Request, next: Next) -> Reply {
    if !matches!(*state.access, Access::Roles { .. }) && is_from_another_page(&request) {
        return Err(needs_tokens("origin", "requests from web pages"));
    }
    let is_localhost = |name: &str| name.eq_ignore_ascii_case("localhost");
    if *state.access == Access::LoopbackOnly && names_another_host(request.headers(), is_localhost) {
        return Err(needs_tokens(
            "host",
            "requests for a host name other than localhost",
        ));
    }
    // Public DNS has no name without a dot for a page's author to register.
    if *state.access == Access::Everybody && names_another_host(request.headers(), |name| !name.contains('.'))
    {
        return Err(needs_tokens(
            "host",
            "requests for a host name that contains a dot",
        ));
    }
    let shown = request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes);
    if let Some(role) = state.access.role(state.support.as_ref(), shown) {
        request.extensions_mut().insert(role);
        Ok(next.run(request).await)
    } else {
        Err(Problem::unauthorized(
            "missing or invalid bearer token; send `Authorization: Bearer TOKEN`",
        ))
    }
}
