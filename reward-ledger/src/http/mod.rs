//! The ledger's HTTP service. No other module of this crate uses the server framework.
//!
//! It converts requests into calls of [`Ledger`] and results into JSON, and contains none of the ledger's rules. It
//! responds only after the store has replied, which is after the sync or the commit.
#![expect(
    unused_qualifications,
    reason = "in the code that utoipa generates for params"
)]

mod access;
mod audits;
mod bulk;
mod claims;
mod connections;
mod console;
mod fences;
mod known;
mod metrics;
mod openapi;
mod outbox;
mod payment_states;
mod payments;
#[cfg(feature = "server")]
mod payouts;
mod problem;
mod report;
mod request;
mod reversals;
mod rewards;
mod roles;
mod search;
mod settings;
mod stalls;
mod statements;
#[cfg(test)]
mod tests;
mod wallet;
mod whole;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::middleware::{from_fn, from_fn_with_state, map_request};
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::sync::watch;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub use self::access::{Access, BearerTokens};
use self::bulk::Bulk;
use self::connections::Patience;
use self::metrics::Metrics;
#[cfg(feature = "server")]
pub(crate) use self::payments::reported_attempt;
#[cfg(feature = "server")]
pub(crate) use self::roles::OPERATOR_HEADER;
use crate::ledger::Ledger;

/// Bytes of a request's body at the most: a batch of the longest claims.
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// Maximum concurrent requests. Further ones are refused with a retryable error.
const REQUESTS_MAX: usize = 1_024;
/// How long a request may take from its first byte to its answer, except for those over many claims. A client that sends
/// its body a byte at a time ends here.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The service could not start listening.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServiceError {
    /// The address could not be bound.
    #[error(
        "cannot listen on {address}; check whether another process is using it, such as a lease-store node"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The address is not loopback, which [`Access::LoopbackOnly`] requires.
    #[error(
        "{address} can be reached from other machines; listen on a loopback address, or require tokens (--token-file and \
         --app-token-file)"
    )]
    Open {
        /// The address.
        address: SocketAddr,
    },
    /// The address is not loopback, so [`Service::bind`] would receive tokens over a network in plain text.
    #[error(
        "{address} can be reached from other machines, which would send their tokens in plain text; use \
         Service::bind_tls, or Service::bind_plain_text on a trusted network"
    )]
    PlainText {
        /// The address.
        address: SocketAddr,
    },
    /// [`Service::support_tokens`] was called on a service that requires no token.
    #[error(
        "this service lets every client write, so a support token would restrict nothing; use Access::Roles"
    )]
    SupportWithoutRoles,
}

/// A listening service.
#[derive(Debug)]
pub struct Service {
    socket: TcpListener,
    address: SocketAddr,
    state: State,
    patience: Patience,
}

/// What all routes share.
#[derive(Debug, Clone)]
pub(crate) struct State {
    ledger: Ledger,
    access: Arc<Access>,
    support: Option<BearerTokens>,
    metrics: Arc<Metrics>,
    bulk: Bulk,
    tls: Option<lease_tls::Server>,
}

impl FromRequestParts<Self> for State {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(_: &mut Parts, state: &Self) -> Result<Self, Self::Rejection> {
        Ok(state.clone())
    }
}

/// What a handler returns.
type Reply = Result<axum::response::Response, problem::Problem>;

impl Service {
    /// Binds the address for HTTP. Requests are not served until [`Service::run`].
    ///
    /// # Errors
    /// [`ServiceError`]. With [`Access::Roles`], an address that is not loopback needs [`Service::bind_tls`] or
    /// [`Service::bind_plain_text`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn bind(ledger: Ledger, address: SocketAddr, access: Access) -> Result<Self, ServiceError> {
        if !address.ip().is_loopback() && matches!(access, Access::Roles { .. }) {
            return Err(ServiceError::PlainText { address });
        }
        Self::bind_plain_text(ledger, address, access).await
    }

    /// Like [`Service::bind`], for HTTPS only.
    ///
    /// # Errors
    /// [`ServiceError`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn bind_tls(
        ledger: Ledger,
        address: SocketAddr,
        access: Access,
        tls: lease_tls::Server,
    ) -> Result<Self, ServiceError> {
        Self::listen(ledger, address, access, Some(tls))
    }

    /// Like [`Service::bind`], but accepts tokens in plain text on any address. Use it only on a network that you trust.
    ///
    /// # Errors
    /// [`ServiceError`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn bind_plain_text(
        ledger: Ledger,
        address: SocketAddr,
        access: Access,
    ) -> Result<Self, ServiceError> {
        Self::listen(ledger, address, access, None)
    }

    fn listen(
        ledger: Ledger,
        address: SocketAddr,
        access: Access,
        tls: Option<lease_tls::Server>,
    ) -> Result<Self, ServiceError> {
        if !address.ip().is_loopback() && access == Access::LoopbackOnly {
            return Err(ServiceError::Open { address });
        }
        let listen = |source| ServiceError::Listen { address, source };
        let socket = lease_process::connections::listen(address).map_err(listen)?;
        Ok(Self {
            address: socket.local_addr().map_err(listen)?,
            socket,
            state: State {
                tls,
                bulk: Bulk::default(),
                ledger,
                access: Arc::new(access),
                support: None,
                metrics: Arc::new(Metrics::new(REQUESTS_MAX)),
            },
            patience: Patience::USUAL,
        })
    }

    /// Sets the row limit of a payout or a counted reversal, in place of 100,000.
    #[must_use]
    pub const fn max_bulk_rows(mut self, rows: usize) -> Self {
        self.state.bulk.rows_max = rows;
        self
    }

    /// Also accepts the tokens of support staff, who can use the console at `/` and change nothing.
    ///
    /// A token that also belongs to another role is a support token.
    ///
    /// # Errors
    /// [`ServiceError::SupportWithoutRoles`] unless the service has [`Access::Roles`].
    pub fn support_tokens(mut self, tokens: BearerTokens) -> Result<Self, ServiceError> {
        if !matches!(*self.state.access, Access::Roles { .. }) {
            return Err(ServiceError::SupportWithoutRoles);
        }
        self.state.support = Some(tokens);
        Ok(self)
    }

    /// Returns the bound address, including the assigned port.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves in a background task until the ledger is closed or stops, and returns the bound address.
    ///
    /// The task keeps the ledger open, so call [`Ledger::close`] to release its directory.
    #[cfg_attr(
        not(debug_assertions),
        expect(clippy::must_use_candidate, reason = "a caller may know the address")
    )]
    pub fn spawn(self) -> SocketAddr {
        let address = self.address;
        crate::outbox::spawn(self.run(std::future::pending()));
        address
    }

    /// Serves until `stop` completes or the ledger ends, then stops accepting connections and drains requests.
    ///
    /// # Cancel safety
    /// A dropped call closes connections; their requests may or may not have been applied.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) {
        let ledger = self.state.ledger.clone();
        let (going, stopped) = watch::channel(());
        let served = connections::serve(self.socket, self.state, self.patience, stopped);
        let told = async move {
            tokio::select! {
                () = stop => {}
                _ended = ledger.ended() => {}
            }
            drop(going);
        };
        tokio::join!(served, told);
    }
}

/// The routes with and without authentication, and the OpenAPI description generated from them.
struct Api {
    guarded: Router<State>,
    public: Router<State>,
    description: String,
}

static API: LazyLock<Api> = LazyLock::new(|| {
    // A layer applies to the routes above it.
    let voids = OpenApiRouter::default()
        .routes(routes!(rewards::refund))
        .routes(routes!(rewards::refund_part))
        .routes(routes!(rewards::retry_owed))
        .routes(routes!(rewards::void))
        .routes(routes!(reversals::void))
        .routes(routes!(reversals::void_source))
        .layer(from_fn(roles::log));
    let (application, of_application) = OpenApiRouter::default()
        .routes(routes!(rewards::grant))
        .routes(routes!(rewards::spend))
        .routes(routes!(fences::raise))
        .routes(routes!(claims::claim))
        .routes(routes!(claims::bundle))
        .routes(routes!(claims::batch))
        .routes(routes!(payments::find))
        .layer(from_fn(roles::log_if_named))
        .merge(voids)
        .routes(routes!(rewards::get))
        .routes(routes!(rewards::get_purchase))
        .routes(routes!(rewards::balance))
        .routes(routes!(rewards::balances))
        .routes(routes!(rewards::history))
        .routes(routes!(statements::statement))
        .routes(routes!(statements::purchase_chain))
        .routes(routes!(statements::purchase_chains))
        .routes(routes!(claims::record))
        .routes(routes!(reversals::covered))
        .routes(routes!(wallet::check))
        .routes(routes!(wallet::players))
        .routes(routes!(known::players))
        .routes(routes!(known::items))
        .routes(routes!(search::totals))
        .routes(routes!(settings::get))
        .routes(routes!(fences::get))
        .routes(routes!(payments::start))
        .routes(routes!(payments::list))
        .routes(routes!(payments::report))
        .layer(from_fn(request::in_time))
        .split_for_parts();
    let (quick, guarded) = OpenApiRouter::with_openapi(of_application.clone())
        .routes(routes!(search::find))
        .routes(routes!(reversals::reverse_one))
        .routes(routes!(fences::reset))
        .routes(routes!(outbox::list))
        .routes(routes!(outbox::retry))
        .routes(routes!(outbox::discard))
        .routes(routes!(outbox::prune))
        .routes(routes!(payment_states::list))
        .routes(routes!(payments::judge))
        .routes(routes!(payments::close))
        .layer(from_fn(request::in_time))
        .split_for_parts();
    let slow = OpenApiRouter::with_openapi(guarded)
        .routes(routes!(reversals::reverse))
        .layer(map_request(request::buffered))
        .routes(routes!(audits::audit, audits::audit_against))
        .routes(routes!(report::report))
        .routes(routes!(report::purchases))
        .routes(routes!(whole::export));
    #[cfg(feature = "server")]
    let slow = slow.routes(routes!(payouts::pay));
    let (slow, guarded) = slow.split_for_parts();
    let operator = quick
        .merge(slow)
        .layer(from_fn(roles::require_operator))
        .layer(from_fn(roles::log));
    let (public, unguarded) = OpenApiRouter::default()
        .routes(routes!(metrics::healthz))
        .routes(routes!(metrics::metrics))
        .routes(routes!(openapi::description))
        .split_for_parts();
    Api {
        guarded: application.merge(operator),
        public,
        description: openapi::document(guarded, &of_application, &unguarded),
    }
});

fn routes(state: State) -> Router {
    let guarded = API
        .guarded
        .clone()
        .layer(from_fn_with_state(state.clone(), request::admit))
        .layer(from_fn(roles::confine_support))
        .layer(map_request(connections::protect))
        .layer(from_fn_with_state(state.clone(), access::check));
    API.public
        .clone()
        .merge(console::routes())
        .merge(guarded)
        .fallback(request::no_such_route)
        .method_not_allowed_fallback(request::no_such_method)
        .layer(from_fn_with_state(state.clone(), metrics::count))
        .with_state(state)
}
