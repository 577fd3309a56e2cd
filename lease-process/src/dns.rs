//! Host name lookups that fall back to the last good answer while DNS is slow or failing.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use tokio::sync::watch;

/// How long a connection attempt waits for a lookup when an earlier answer is available.
pub const REFRESH_WITHIN: Duration = Duration::from_millis(50);

/// Resolves one host. Clones share its last good answer.
#[derive(Debug, Clone)]
pub struct Resolver {
    host: String,
    port: u16,
    state: watch::Sender<State>,
}

/// Receivers are notified when a lookup ends.
#[derive(Debug, Default)]
struct State {
    addresses: Vec<SocketAddr>,
    /// Why the latest lookup failed.
    error: Option<io::Error>,
    in_flight: bool,
}

impl Resolver {
    /// Creates a resolver for a host name or an IP address. Nothing is looked up yet.
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        let state = State {
            addresses: Vec::from_iter(host.parse().map(|ip| SocketAddr::new(ip, port))),
            ..State::default()
        };
        Self {
            host: host.to_owned(),
            port,
            state: watch::Sender::new(state),
        }
    }

    /// Returns whether any address is known.
    #[must_use]
    pub fn is_resolved(&self) -> bool {
        !self.state.borrow().addresses.is_empty()
    }

    /// Looks the host up, and returns the last good answer if that fails or takes longer than `refresh_within`. Without
    /// an earlier answer, it waits up to `first_within`.
    ///
    /// # Errors
    /// No lookup has succeeded so far.
    ///
    /// # Cancel safety
    /// Cancel safe. The lookup continues, as it does after a timeout, and a later call uses its answer.
    pub async fn resolve(
        &self,
        refresh_within: Duration,
        first_within: Duration,
    ) -> io::Result<Vec<SocketAddr>> {
        let within = if self.is_resolved() {
            refresh_within
        } else {
            first_within
        };
        if !self.is_literal() {
            let mut lookups = self.state.subscribe();
            self.refresh();
            let _ = tokio::time::timeout(within, lookups.changed()).await;
        }
        let state = self.state.borrow();
        match (state.addresses.is_empty(), &state.error) {
            (false, _) => Ok(state.addresses.clone()),
            (true, Some(error)) => Err(io::Error::new(error.kind(), error.to_string())),
            (true, None) => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the host name lookup timed out",
            )),
        }
    }

    /// Starts a lookup in the background, unless one is in flight.
    pub fn refresh(&self) {
        let mut is_needed = !self.is_literal();
        self.state.send_if_modified(|state| {
            is_needed = is_needed && !std::mem::replace(&mut state.in_flight, true);
            false
        });
        if !is_needed {
            return;
        }
        let this = self.clone();
        let lookup = move || {
            this.finish(
                (this.host.as_str(), this.port)
                    .to_socket_addrs()
                    .map(Vec::from_iter),
            )
        };
        // Not on the blocking pool, where a hung lookup would delay the shutdown of the runtime.
        if let Err(error) = std::thread::Builder::new().name("dns".to_owned()).spawn(lookup) {
            self.finish(Err(error));
        }
    }

    fn is_literal(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok()
    }

    fn finish(&self, result: io::Result<Vec<SocketAddr>>) {
        let mut new_failure = None;
        self.state.send_modify(|state| {
            state.in_flight = false;
            match result {
                Ok(addresses) => (state.addresses, state.error) = (addresses, None),
                Err(error) => {
                    new_failure = state.error.is_none().then(|| error.to_string());
                    state.error = Some(error);
                }
            }
        });
        if let Some(error) = new_failure {
            tracing::warn!(
                host = self.host,
                error,
                "cannot resolve host; using its last known address, if any"
            );
        }
    }
}
