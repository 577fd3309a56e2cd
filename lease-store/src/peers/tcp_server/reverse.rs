//! Opens reverse connections: this node dials a peer that cannot dial it, and then serves that peer's calls.
//!
//! Pings keep the request lane busy, so its connection lasts as long as the peer uses it. Meanwhile the other lanes
//! are reopened whenever they close, because an election cannot wait for them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;

use super::connection::Service;
use crate::peers::transport::{Lane, PeerHandler};
use crate::runtime::{AsyncRuntime as _, Rt as _, Tokio};

/// The shortest time between two attempts on one lane.
const REOPEN_AFTER: Duration = Duration::from_millis(250);

/// Runs until `stop` is set or closed.
pub(super) async fn serve<H: PeerHandler>(service: Service<H>, mut stop: watch::Receiver<()>) {
    let (mut routes, mut connections) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        let peer = tokio::select! {
            biased;
            _ = stop.changed() => return,
            Some((peer, lane)) = connections.next() => {
                routes.remove(&(peer, lane));
                if !routes.contains(&(peer, Lane::Request)) {
                    continue;
                }
                peer
            }
            peer = service.members.next_blocked_peer() => peer,
        };
        for lane in Lane::ALL {
            if routes.insert((peer, lane)) {
                connections.push(serve_lane(&service, peer, lane));
            }
        }
    }
}

async fn serve_lane<H: PeerHandler>(service: &Service<H>, peer: u64, lane: Lane) -> (u64, Lane) {
    let reopen_at = Tokio::now() + REOPEN_AFTER;
    if let Some((caller, stream)) = Box::pin(service.members.dial_reverse(peer, lane)).await {
        let ended = service.serve(stream, caller).await;
        service.handler.disconnected(peer);
        tracing::debug!(peer, %lane, ?ended, "reverse connection closed");
    }
    Tokio::sleep_until(reopen_at).await;
    (peer, lane)
}
