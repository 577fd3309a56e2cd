//! Keeps every lane connected, so that a node knows before an election whether its votes and entries can travel.
//!
//! A keepalive is an empty formation probe. On the other lanes, every release answers it with a refusal.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::TcpPeers;
use crate::peers::transport::{Kind, Lane, PeerTransport as _};
use crate::runtime::{Rt as _, Tokio};

const KEEPALIVE_EVERY: Duration = Duration::from_millis(500);
/// A connection that is silent for this long is replaced.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Whether a call has no purpose other than to test its connection.
pub(super) fn is_keepalive(lane: Lane, kind: Kind) -> bool {
    kind == Kind::FormationProbe && !lane.carries(kind)
}

impl TcpPeers {
    /// Sends the keepalives that are due. Returns `false` if a lane cannot connect.
    pub(super) fn check_lanes(&self, node: u64) -> bool {
        let now = Tokio::now();
        let state = self.with_peer(node, |peer| {
            let is_down = peer
                .lanes
                .values()
                .any(|lane| lane.is_down.load(Ordering::Relaxed));
            let is_due = is_down || peer.keepalive_at.is_none_or(|at| at <= now);
            if is_due {
                peer.keepalive_at = Some(now + KEEPALIVE_EVERY);
                // The peer answers pings, so a lane has no reason to back off.
                peer.redial.notify_waiters();
            }
            (is_down, is_due)
        });
        let Some((is_down, is_due)) = state else {
            return false;
        };
        if is_due {
            for lane in Lane::ALL {
                let keepalive = self.clone().send_keepalive(node, lane);
                drop(Tokio::spawn_on(self.shared.identity.node(), keepalive));
            }
        }
        !is_down
    }

    async fn send_keepalive(self, node: u64, lane: Lane) {
        // The lane itself records a failure.
        let _ = self
            .call(node, lane, Kind::FormationProbe, Bytes::new(), ANSWER_WITHIN)
            .await;
    }
}
