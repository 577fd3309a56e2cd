//! Searches for a new leader while a renewal is unanswered.
//!
//! Until a failing leader is replaced, a request can hang at any node. Trying the nodes in turn could use up
//! the lease.

use std::future::pending;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::time::sleep;

use crate::transport::tcp::connection::Connection;
use crate::transport::tcp::health_probe::ask_for_leader;
use crate::transport::tcp::link::Dialer;

/// The delay before each poll, including the first, so that a prompt renewal causes none.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// Returns when the client has moved to the leader of a later term.
pub(super) async fn new_leader(dialer: &Dialer) {
    if dialer.failover.len() < 2 {
        return pending().await;
    }
    let term = dialer.failover.term();
    select_all((0..dialer.failover.len()).map(|index| Box::pin(poll(dialer, index, term)))).await;
}

async fn poll(dialer: &Dialer, index: usize, term: u64) {
    let mut connection = None;
    while dialer.failover.term() <= term {
        sleep(POLL_EVERY).await;
        if connection.as_ref().is_none_or(Connection::is_closed) {
            connection = dialer
                .greet_one(index)
                .await
                .ok()
                .map(|greeted| dialer.open(greeted));
        }
        if let Some(connection) = &connection
            && let Ok(reply) = ask_for_leader(connection, dialer.connect_timeout).await
        {
            dialer.failover.record_reply(index, reply);
        }
    }
}
