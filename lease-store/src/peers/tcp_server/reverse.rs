//! Opens reverse connections: this node dials a peer that cannot dial it, and then serves that peer's calls.
//!
//! Each lane is reopened whenever it closes, because an election cannot wait for it. Reopening ends when the
//! request lane's connection breaks. It continues if that connection was merely unused, because the peer's
//! own connection may work on that lane and not on others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lease_process::panics;
use tokio::sync::{oneshot, watch};

use super::connection::{Closed, Service};
use super::log_panic;
use crate::peers::transport::{Lane, PeerHandler};
use crate::runtime::{AsyncRuntime as _, Rt as _, Tokio};

/// The shortest time between two attempts on one lane.
const REOPEN_AFTER: Duration = Duration::from_millis(250);
/// Older connections are replaced if the peer is blocked despite them. Its host may have failed without closing them.
const REPLACE_AFTER: Duration = Duration::from_secs(2);

/// Runs on `node` until `stop` is set or closed.
pub(super) async fn serve<H: PeerHandler>(node: u64, service: Service<H>, mut stop: watch::Receiver<()>) {
    let service = Arc::new(service);
    // Dropping a peer's sender ends its task.
    let mut peers: BTreeMap<u64, (_, oneshot::Sender<()>)> = BTreeMap::new();
    let mut tasks = FuturesUnordered::new();
    loop {
        let peer = tokio::select! {
            biased;
            _ = stop.changed() => break,
            Some(ended) = tasks.next() => {
                log_panic(ended);
                continue;
            }
            peer = service.members.next_blocked_peer() => peer,
        };
        let now = Tokio::now();
        peers.retain(|_, (_, close)| !close.is_closed());
        if peers.get(&peer).is_none_or(|(replace_at, _)| now >= *replace_at) {
            let (close, closed) = oneshot::channel();
            peers.insert(peer, (now + REPLACE_AFTER, close));
            let task = serve_peer(Arc::clone(&service), peer, closed);
            tasks.push(Tokio::spawn_on(node, panics::contained(task)));
        }
    }
    drop(peers);
    while let Some(ended) = tasks.next().await {
        log_panic(ended);
    }
}

async fn serve_peer<H: PeerHandler>(service: Arc<Service<H>>, peer: u64, mut closed: oneshot::Receiver<()>) {
    let open = |lane| serve_lane(&service, peer, lane);
    let mut lanes = FuturesUnordered::from_iter(Lane::ALL.map(open));
    loop {
        tokio::select! {
            biased;
            _ = &mut closed => return,
            ended = lanes.next() => match ended {
                Some((Lane::Request, Closed::Ended)) | None => return,
                Some((lane, _)) => lanes.push(open(lane)),
            },
        }
    }
}

async fn serve_lane<H: PeerHandler>(service: &Service<H>, peer: u64, lane: Lane) -> (Lane, Closed) {
    let mut closed = Closed::Ended;
    let reopen_at = Tokio::now() + REOPEN_AFTER;
    if let Some((caller, stream)) = Box::pin(service.members.dial_reverse(peer, lane)).await {
        let ended = Box::pin(service.serve(stream, &caller)).await;
        service.handler.disconnected(peer);
        tracing::debug!(peer, %lane, ?ended, "reverse connection closed");
        closed = ended.unwrap_or(Closed::Ended);
    }
    Tokio::sleep_until(reopen_at).await;
    (lane, closed)
}
