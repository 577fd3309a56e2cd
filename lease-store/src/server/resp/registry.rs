//! The open client connections of this node, and the signals that close one.

use std::collections::BTreeMap;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

use super::session::Session;
use crate::runtime::{AsyncRuntime, Rt as _, Tokio};
use crate::server::access::User;

type Instant = <Tokio as AsyncRuntime>::Instant;

/// Longer than any process runs, and short enough to add to an instant.
const AUTH_AGE_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// All open connections, by client id.
#[derive(Debug, Default)]
pub(super) struct Registry(Mutex<BTreeMap<u64, Arc<Client>>>);

/// One connection, as other connections see it.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) id: u64,
    pub(super) address: SocketAddr,
    pub(super) local: SocketAddr,
    connected_at: Instant,
    details: Mutex<Details>,
    killed: watch::Sender<bool>,
}

/// A copy of the session, updated once per batch of requests.
#[derive(Debug, Default)]
pub(super) struct Details {
    /// The age of the connection at its last activity.
    pub(super) active_at: Duration,
    pub(super) name: Vec<u8>,
    /// Empty until the client authenticates.
    pub(super) user: String,
    pub(super) command: Vec<u8>,
    pub(super) database: u8,
    pub(super) protocol: i64,
    pub(super) state: State,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Normal,
    Subscribed,
    InTransaction,
    Waiting,
}

/// A connection's own entry. Dropping it removes the entry.
#[derive(Debug)]
pub(super) struct Registration {
    pub(super) registry: Arc<Registry>,
    pub(super) client: Arc<Client>,
    /// Zero disables the timeout.
    auth_timeout: Duration,
    /// The age of the connection when it last became unauthenticated.
    anonymous_since: Option<Duration>,
}

impl Registry {
    pub(super) fn register(
        self: &Arc<Self>,
        session: &Session,
        address: SocketAddr,
        local: SocketAddr,
        auth_timeout: Duration,
    ) -> Registration {
        let client = Arc::new(Client {
            id: session.id,
            address,
            local,
            connected_at: Tokio::now(),
            details: Mutex::default(),
            killed: watch::Sender::new(false),
        });
        lock(&self.0).insert(client.id, Arc::clone(&client));
        let mut registration = Registration {
            registry: Arc::clone(self),
            client,
            auth_timeout,
            anonymous_since: None,
        };
        registration.update(session);
        registration
    }

    pub(super) fn clients(&self) -> Vec<Arc<Client>> {
        lock(&self.0).values().cloned().collect()
    }

    /// The number of connections that are blocked in a wait queue or in `BLPOP`.
    pub(super) fn waiting(&self) -> usize {
        let is_waiting = |client: &&Arc<Client>| client.details().state == State::Waiting;
        self.clients().iter().filter(is_waiting).count()
    }

    pub(super) fn kill(&self, client: &Client) {
        lock(&self.0).remove(&client.id);
        client.killed.send_replace(true);
    }
}

impl Client {
    pub(super) fn age(&self) -> Duration {
        Tokio::now() - self.connected_at
    }

    /// Completes on `CLIENT KILL`, or at once if that has happened. Cancel safe.
    pub(super) async fn killed(&self) {
        let _ = self.killed.subscribe().wait_for(|is_killed| *is_killed).await;
    }

    pub(super) fn details(&self) -> MutexGuard<'_, Details> {
        lock(&self.details)
    }
}

impl Registration {
    /// Publishes the session and records activity.
    pub(super) fn update(&mut self, session: &Session) {
        self.update_user(session);
        let mut details = self.client.details();
        details.active_at = self.client.age();
        details.name.clone_from(&session.name);
        details.command.clone_from(&session.last_command);
        details.database = session.database.get();
        details.protocol = session.protocol.number();
        details.state = match (session.subscriptions(), &session.transaction) {
            (1.., _) => State::Subscribed,
            (0, Some(_)) => State::InTransaction,
            (0, None) => State::Normal,
        };
    }

    /// Publishes the session's user, and starts or cancels the authentication timeout.
    pub(super) fn update_user(&mut self, session: &Session) {
        let user = session.user().map(User::name);
        user.unwrap_or_default()
            .clone_into(&mut self.client.details().user);
        self.anonymous_since = match user {
            Some(_) => None,
            None => self.anonymous_since.or(Some(self.client.age())),
        };
    }

    /// When the client must have authenticated, if it has not yet.
    fn auth_deadline(&self) -> Option<Instant> {
        let since = self.anonymous_since.filter(|_| !self.auth_timeout.is_zero())?;
        let age = since.saturating_add(self.auth_timeout).min(AUTH_AGE_MAX);
        Some(self.client.connected_at + age)
    }

    /// Completes at the authentication deadline, if there is one. Cancel safe.
    pub(super) async fn auth_timed_out(&self) {
        let Some(deadline) = self.auth_deadline() else {
            return pending().await;
        };
        if Tokio::now() < deadline {
            Box::pin(Tokio::sleep_until(deadline)).await;
        }
        let peer = self.client.address;
        tracing::info!(%peer, "closing client connection: not authenticated within --auth-timeout");
    }

    /// Completes on `CLIENT KILL` or at the authentication deadline. Cancel safe.
    pub(super) async fn evicted(&self) {
        Tokio::select2(self.client.killed(), self.auth_timed_out()).await;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        lock(&self.registry.0).remove(&self.client.id);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
