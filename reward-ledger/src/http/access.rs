//! Who is let in.

use std::net::IpAddr;

use axum::extract::{Request, State as Shared};
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::middleware::Next;
use axum::response::Response;

use super::State;
use super::problem::Problem;

/// Who is let in.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Every program on this machine, and no page in its browsers; other addresses are not listened on.
    LoopbackOnly,
    /// Whoever shows this token as `Authorization: Bearer`.
    Token(String),
    /// Everybody. Asked for by name.
    Everybody,
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::LoopbackOnly => "LoopbackOnly",
            Self::Token(_) => "Token(..)",
            Self::Everybody => "Everybody",
        })
    }
}

impl Access {
    fn lets_in(&self, shown: Option<&[u8]>) -> bool {
        let Self::Token(token) = self else {
            return true;
        };
        let shown = shown.and_then(|shown| shown.strip_prefix(b"Bearer "));
        shown.is_some_and(|shown| are_equal(shown, token.as_bytes()))
    }
}

/// Compares in a time that tells nothing but the length.
fn are_equal(shown: &[u8], token: &[u8]) -> bool {
    let pairs = shown.iter().zip(token);
    shown.len() == token.len() && pairs.fold(0, |differing, (a, b)| differing | (a ^ b)) == 0
}

/// Whether a page in a browser may have sent it: one that says where it is from, or one whose own name was made to resolve to
/// this machine (DNS rebinding).
fn may_be_of_a_page(headers: &HeaderMap) -> bool {
    let is_local = |named: Authority| {
        let host = named.host().trim_matches(['[', ']']);
        host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok()
    };
    let host = headers.get(HOST).map(|host| Authority::try_from(host.as_bytes()));
    headers.contains_key(ORIGIN) || host.is_some_and(|host| !host.is_ok_and(is_local))
}

pub(super) async fn check(
    Shared(state): Shared<State>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if *state.access == Access::LoopbackOnly && may_be_of_a_page(request.headers()) {
        return Err(Problem::unauthorized(
            "a service without a token answers no web page, and no other host name than localhost: start it with --token-file",
        ));
    }
    let shown = request.headers().get(AUTHORIZATION);
    if state.access.lets_in(shown.map(|value| value.as_bytes())) {
        Ok(next.run(request).await)
    } else {
        Err(Problem::unauthorized("a bearer token is needed"))
    }
}
