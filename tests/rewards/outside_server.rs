//! Runs a downstream service from `examples/` on its own port, in real time.

use std::net::SocketAddr;
use std::time::Duration;

use examples::outside::{Outside, Switches};
use reward_ledger::{HttpTarget, OutsideRecords};
use tests::http::{Answer, Request};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::real_time::{beside, blocking, in_real_time};

/// A running service, which stops when dropped.
pub(crate) struct OutsideServer {
    outside: Outside,
    path: &'static str,
    address: SocketAddr,
    serving: JoinHandle<std::io::Result<()>>,
}

impl OutsideServer {
    /// Starts an item server.
    pub(crate) async fn of_items() -> Self {
        Self::start("item", "/items").await
    }

    /// Starts a payment gateway.
    pub(crate) async fn of_payments() -> Self {
        Self::start("charge", "/charges").await
    }

    async fn start(what: &'static str, path: &'static str) -> Self {
        let socket = in_real_time(TcpListener::bind("127.0.0.1:0")).await.unwrap();
        let address = socket.local_addr().unwrap();
        let outside = Outside::new(what, Switches::default());
        let serving = beside(outside.clone().serve(socket, path));
        Self {
            outside,
            path,
            address,
            serving,
        }
    }

    /// Returns an owned handle to the service.
    pub(crate) fn outside(&self) -> Outside {
        self.outside.clone()
    }

    pub(crate) fn switch(&self, switches: Switches) {
        self.outside.switch(switches);
    }

    /// Returns the key of each effect, once for each time that it was applied.
    pub(crate) fn effects(&self) -> Vec<String> {
        self.outside.effects()
    }

    /// Returns its records, for an audit.
    pub(crate) fn books(&self) -> OutsideRecords {
        let mut books = OutsideRecords::new();
        self.effects().iter().for_each(|key| books.effect(key));
        books
    }

    /// Returns the target for a publisher.
    pub(crate) fn target(&self) -> HttpTarget {
        HttpTarget::builder(self.url()).build().unwrap()
    }

    /// Returns the target's URL.
    pub(crate) fn url(&self) -> String {
        format!("http://{}{}", self.address, self.path)
    }

    /// Posts a request with `key`. Returns `None` on a timeout.
    pub(crate) async fn post(&self, key: &str, token: Option<u64>, patience: Duration) -> Option<Answer> {
        let (address, path, key) = (self.address, self.path, key.to_owned());
        let sent = move || {
            let mut request = Request::new("POST", path)
                .header("idempotency-key", key)
                .patience(patience);
            if let Some(token) = token {
                request = request.header("fence-token", token);
            }
            request
                .json(r#"{"resource": "lock:order-1", "amount": "1999"}"#)
                .send(address)
        };
        blocking(sent).await.ok()
    }

    /// Asks whether `key` was applied. Returns `None` if the service reports no status.
    pub(crate) async fn has_done(&self, key: &str) -> Option<bool> {
        // The key must be a single path segment.
        let (address, path) = (self.address, format!("{}/{}", self.path, key.replace('/', "%2F")));
        let answer = blocking(move || Request::new("GET", &path).send(address)).await;
        match answer.unwrap().status {
            200 => Some(true),
            404 => Some(false),
            _ => None,
        }
    }
}

impl Drop for OutsideServer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}
