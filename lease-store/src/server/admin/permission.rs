//! Authorizes the admin requests that read leases or change something.
//!
//! Any page in a user's browser can send requests to every address that the user's host can reach. A change therefore
//! requires three things that a foreign page cannot provide:
//!
//! - A content type that browsers do not send across origins without a preflight.
//! - An origin, if any, that is this address.
//! - A host that is an IP address or localhost, since DNS rebinding can point any name here. This is not required if
//!   there is a password, which a foreign page does not know.
//!
//! Every route that changes something or shows private data needs the layer [`required`], which `routes.rs` adds.

use std::net::IpAddr;

use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, ORIGIN};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use lease_core::LeaseName;
use thiserror::Error;

use super::problem::Problem;
use crate::server::access::{Accounts, Group, Login};

/// Checks requests against the current users.
#[derive(Debug, Clone)]
pub(crate) struct Permission {
    accounts: Accounts,
}

/// The authenticated user of a request.
#[derive(Debug, Clone)]
pub(super) struct Asker(Login);

/// Why a request was denied. It had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
enum Denied {
    #[error("send the body as content-type: application/json")]
    ContentType,
    #[error("cross-origin requests are not allowed")]
    ForeignOrigin,
    #[error(
        "without a password, the Host header must be an IP address or localhost; connect by address, or start the server \
         with --password-file"
    )]
    HostName,
    #[error("a password is required; send Authorization: Bearer PASSWORD")]
    NoPassword,
    #[error("the password is wrong")]
    WrongPassword,
    #[error(
        "the users {} have the same password, and HTTP identifies a user by the password alone; give each user its own",
        users.join(", ")
    )]
    SharedPassword { users: Vec<String> },
    #[error("the user {user} may not do this: it requires +@{needed}")]
    Group { user: String, needed: Group },
    #[error("the user {user} has no access to this name")]
    Reach { user: String },
}

impl Permission {
    pub(crate) const fn new(accounts: Accounts) -> Self {
        Self { accounts }
    }

    /// Whether the user's login is still valid, with the same permissions.
    pub(super) fn still_holds(&self, Asker(login): &Asker) -> bool {
        let now = self.accounts.clone().renewed(Some(login));
        now.is_some_and(|now| now.user() == login.user()) && self.check_unshared(login).is_ok()
    }

    fn check_unshared(&self, login: &Login) -> Result<(), Denied> {
        let users = self.accounts.sharers(login);
        if users.len() > 1 {
            return Err(Denied::SharedPassword { users });
        }
        Ok(())
    }

    /// Authenticates a request, and checks that its user has the `needed` group.
    fn check(&self, headers: &HeaderMap, needed: Group) -> Result<Asker, Denied> {
        let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
        let host = text(HOST).unwrap_or_default();
        // Always check the origin first, because a browser may send the password that it has for the dashboard.
        if headers.contains_key(ORIGIN) && !text(ORIGIN).is_some_and(|origin| is_of(origin, host)) {
            return Err(Denied::ForeignOrigin);
        }
        let kind = text(CONTENT_TYPE).and_then(|kind| kind.split(';').next());
        if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
            return Err(Denied::ContentType);
        }
        let shown = headers.get(AUTHORIZATION);
        let shown = shown.and_then(|shown| bearer(shown.as_bytes()));
        // Any number of spaces may follow the scheme.
        if let Some(login) = shown.and_then(|shown| self.accounts.holder(shown.trim_ascii_start())) {
            self.check_unshared(&login)?;
            let (may, user) = (login.user().may(needed), login.user().name().to_owned());
            return may.then_some(Asker(login)).ok_or(Denied::Group { user, needed });
        }
        let anybody = self.accounts.anonymous();
        match anybody.filter(|login| login.user().may(needed)) {
            Some(login) if is_unmistakable(host) => Ok(Asker(login)),
            Some(_) => Err(Denied::HostName),
            None if shown.is_some() => Err(Denied::WrongPassword),
            None => Err(Denied::NoPassword),
        }
    }
}

impl Asker {
    pub(super) fn name(&self) -> &str {
        self.0.user().name()
    }

    pub(super) const fn has_password(&self) -> bool {
        self.0.has_password()
    }

    /// Whether the user may see and force-release leases with this name.
    pub(super) fn reaches(&self, name: &LeaseName) -> bool {
        let reach = self.0.user().reach();
        reach.is_none_or(|reach| reach.has_name(name.as_bytes()))
    }

    /// Fails if the user may not access this name.
    pub(super) fn must_reach(&self, name: &LeaseName) -> Result<(), Problem> {
        if self.reaches(name) {
            return Ok(());
        }
        let user = self.name().to_owned();
        let (name, denied) = (name.as_bytes().escape_ascii(), Denied::Reach { user });
        tracing::warn!(%name, %denied, "request denied");
        Err(denied.into())
    }
}

/// Middleware that passes authorized requests on, and rejects the others.
pub(super) async fn required(
    State((permission, needed)): State<(Permission, Group)>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    match permission.check(request.headers(), needed) {
        Ok(asker) => {
            request.extensions_mut().insert(asker);
            Ok(next.run(request).await)
        }
        Err(denied) => {
            tracing::warn!(method = %request.method(), path = request.uri().path(), %denied, "request denied");
            Err(denied.into())
        }
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        let (status, kind) = match denied {
            Denied::ContentType => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "not-json"),
            Denied::ForeignOrigin => (StatusCode::FORBIDDEN, "foreign-origin"),
            Denied::HostName => (StatusCode::FORBIDDEN, "host-name"),
            Denied::NoPassword | Denied::WrongPassword => (StatusCode::UNAUTHORIZED, "unauthorized"),
            Denied::SharedPassword { .. } => (StatusCode::FORBIDDEN, "shared-password"),
            Denied::Group { .. } | Denied::Reach { .. } => (StatusCode::FORBIDDEN, "not-allowed"),
        };
        Self::new(status, kind, denied)
    }
}

/// Whether an origin (`scheme://host:port`) matches `host`.
fn is_of(origin: &str, host: &str) -> bool {
    let place = origin.split_once("://").map(|(_, place)| place);
    !host.is_empty() && place.is_some_and(|place| place.eq_ignore_ascii_case(host))
}

/// Whether `host`, with or without a port, is independent of DNS.
fn is_unmistakable(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    name.is_some_and(|name| name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok())
}

/// Returns the credential after `Bearer`.
fn bearer(value: &[u8]) -> Option<&[u8]> {
    const SCHEME: &[u8] = b"Bearer ";
    let (scheme, shown) = value.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then_some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerError;
    use crate::server::access::UsersReloader;

    const JSON: (HeaderName, &str) = (CONTENT_TYPE, "application/json");

    fn open() -> Permission {
        Permission::new(UsersReloader::open::<ServerError>(None, None).unwrap().1)
    }

    fn locked() -> Permission {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("password");
        std::fs::write(&file, "s3cret\n").unwrap();
        Permission::new(UsersReloader::open::<ServerError>(None, Some(&file)).unwrap().1)
    }

    fn of_users(lines: &str) -> Permission {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("users");
        std::fs::write(&file, lines).unwrap();
        let (_, accounts) = UsersReloader::open::<ServerError>(Some(&file), None).unwrap();
        Permission::new(accounts)
    }

    fn asked(permission: &Permission, headers: &[(HeaderName, &str)]) -> Result<(), Denied> {
        asked_for(permission, Group::Admin, headers).map(|_| ())
    }

    fn asked_for(
        permission: &Permission,
        needed: Group,
        headers: &[(HeaderName, &str)],
    ) -> Result<String, Denied> {
        let headers = headers.iter().cloned();
        let headers = headers.map(|(name, value)| (name, value.parse().unwrap()));
        let asker = permission.check(&headers.collect(), needed)?;
        Ok(asker.name().to_owned())
    }

    #[test]
    fn without_a_password_only_an_address_or_localhost_may_be_asked() {
        for host in [
            "127.0.0.1:7421",
            "10.0.0.7",
            "[::1]:7421",
            "[::1]",
            "localhost:7421",
            "LOCALHOST",
        ] {
            assert_eq!(asked(&open(), &[JSON, (HOST, host)]), Ok(()), "{host}");
        }
        for host in [
            "lease.example:7421",
            "127.0.0.1.example:7421",
            "localhost.example",
            "",
        ] {
            assert_eq!(
                asked(&open(), &[JSON, (HOST, host)]),
                Err(Denied::HostName),
                "{host}"
            );
        }
        assert_eq!(asked(&open(), &[JSON]), Err(Denied::HostName));
        let shown = [JSON, (HOST, "lease.example"), (AUTHORIZATION, "Bearer s3cret")];
        assert_eq!(asked(&locked(), &shown), Ok(()));
    }

    #[test]
    fn what_a_foreign_page_can_send_unasked_is_refused() {
        let host = (HOST, "127.0.0.1:7421");
        for kind in [
            "text/plain",
            "application/x-www-form-urlencoded",
            "multipart/form-data",
        ] {
            let sent = asked(&open(), &[(CONTENT_TYPE, kind), host.clone()]);
            assert_eq!(sent, Err(Denied::ContentType), "{kind}");
        }
        assert_eq!(
            asked(&open(), std::slice::from_ref(&host)),
            Err(Denied::ContentType)
        );
        let with_charset = (CONTENT_TYPE, "application/json; charset=utf-8");
        assert_eq!(asked(&open(), &[with_charset, host.clone()]), Ok(()));
        for (origin, answer) in [
            ("http://127.0.0.1:7421", Ok(())),
            ("https://127.0.0.1:7421", Ok(())),
            ("http://127.0.0.1:80", Err(Denied::ForeignOrigin)),
            ("http://evil.example", Err(Denied::ForeignOrigin)),
            ("null", Err(Denied::ForeignOrigin)),
        ] {
            let sent = [JSON, host.clone(), (ORIGIN, origin)];
            assert_eq!(asked(&open(), &sent), answer, "{origin}");
        }
    }

    #[test]
    fn a_password_is_asked_for_and_does_not_open_the_door_to_foreign_pages() {
        let host = (HOST, "127.0.0.1:7421");
        for (shown, answer) in [
            ("Bearer s3cret", Ok(())),
            ("bearer s3cret", Ok(())),
            ("Bearer secret", Err(Denied::WrongPassword)),
            ("Bearer ", Err(Denied::WrongPassword)),
            ("Basic czNjcmV0", Err(Denied::NoPassword)),
        ] {
            let sent = [JSON, host.clone(), (AUTHORIZATION, shown)];
            assert_eq!(asked(&locked(), &sent), answer, "{shown}");
        }
        assert_eq!(asked(&locked(), &[JSON, host.clone()]), Err(Denied::NoPassword));
        let foreign = [
            JSON,
            host,
            (AUTHORIZATION, "Bearer s3cret"),
            (ORIGIN, "http://evil.example"),
        ];
        assert_eq!(asked(&locked(), &foreign), Err(Denied::ForeignOrigin));
    }

    #[test]
    fn a_user_does_what_its_groups_do_and_anybody_what_is_left_open() {
        let users = of_users(
            "user default on nopass ~* &* +@read\n\
             user oncall on #9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 ~job:* +@force\n",
        );
        let ask = |needed, shown| {
            let headers = [JSON, (HOST, "127.0.0.1:7421"), (AUTHORIZATION, shown)];
            asked_for(&users, needed, &headers)
        };
        for (shown, who, denied) in [
            ("", "default", Some(Denied::NoPassword)),
            ("Bearer wrong", "default", Some(Denied::WrongPassword)),
            ("Bearer test", "oncall", None),
        ] {
            assert_eq!(ask(Group::Read, shown), Ok(who.to_owned()));
            assert_eq!(ask(Group::Force, shown).err(), denied, "{shown}");
        }
        let (user, needed) = ("oncall".to_owned(), Group::Admin);
        assert_eq!(ask(needed, "Bearer test"), Err(Denied::Group { user, needed }));
    }
}
