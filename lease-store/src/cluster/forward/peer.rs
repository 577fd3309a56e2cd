//! Implements [`Forward`] over the peer transport.

use bytes::Bytes;

use super::wire::{Request, decode_barrier, decode_outcomes, decode_pong};
use super::wire_members::decode_attempt;
use crate::node::error::StoreError;
use crate::node::forward::{
    Answer, Attempt, Barrier, Change, FORWARD_TIMEOUT, Forward, Forwarded, Incarnations, Outcomes, Pong,
    Readiness,
};
use crate::peers::transport::Source;
use crate::peers::{Kind, Lane, PeerError, PeerTransport, Refusal, Sighting};

/// The body of a large probe, which exceeds one Ethernet frame. Every release ignores the body of a formation probe.
const PADDING: &[u8] = &[0; 2_048];

pub(crate) struct OverPeers<T>(pub(crate) T);

impl<T: PeerTransport> OverPeers<T> {
    async fn call(&self, leader: u64, request: Request) -> Result<Bytes, PeerError> {
        self.0
            .call(
                leader,
                Lane::Request,
                Kind::Request,
                request.encode(),
                FORWARD_TIMEOUT,
            )
            .await
    }
}

impl<T: PeerTransport> Forward for OverPeers<T> {
    fn submit(&self, leader: u64, commands: Vec<Forwarded>) -> Answer<'_, Outcomes> {
        Box::pin(async move {
            let asked = commands.len();
            let answer = match self.call(leader, Request::Submit(commands)).await {
                Ok(answer) => answer,
                Err(error) => return std::iter::repeat_n(Err(store_error(&error)), asked).collect(),
            };
            decode_outcomes(answer, asked).unwrap_or_else(|error| {
                tracing::error!(leader, %error, "cannot decode the leader's response");
                // The leader may have applied the commands.
                std::iter::repeat_n(Err(StoreError::Unknown), asked).collect()
            })
        })
    }

    fn change_members<'a>(&'a self, leader: u64, change: &'a Change) -> Answer<'a, Attempt> {
        Box::pin(async move {
            match self.call(leader, Request::ChangeMembers(change.clone())).await {
                Ok(answer) => decode_attempt(answer).unwrap_or(Attempt::Again),
                Err(PeerError::Refused {
                    refusal: Refusal::Malformed,
                    ..
                }) => Attempt::Refused(format!(
                    "the leader, node {leader}, does not support this change; upgrade all nodes first"
                )),
                Err(_) => Attempt::Again,
            }
        })
    }

    fn barrier(&self, leader: u64) -> Answer<'_, Result<Barrier, StoreError>> {
        Box::pin(async move {
            let answer = self
                .call(leader, Request::Barrier)
                .await
                .map_err(|error| store_error(&error))?;
            decode_barrier(answer).unwrap_or_else(|error| {
                tracing::error!(leader, %error, "cannot decode the leader's response");
                Err(StoreError::Unavailable { leader: None })
            })
        })
    }

    fn ping(&self, peer: u64) -> Answer<'_, Option<Pong>> {
        Box::pin(async move { decode_pong(self.call(peer, Request::Ping).await.ok()?).ok() })
    }

    fn sighting(&self, peer: u64) -> Sighting {
        self.0.sighting(peer)
    }

    fn adopt(&self, peer: u64, sighting: Sighting) {
        self.0.adopt(peer, sighting);
    }

    fn record_incarnations(&self, incarnations: &Incarnations) {
        for (&member, &incarnation) in incarnations {
            self.0.record_incarnation(member, incarnation, Source::OwnLog);
        }
    }

    fn record_reported_incarnations(&self, peer: u64, pong: &Pong) {
        for (&member, &incarnation) in &pong.incarnations {
            let source = match member != peer && pong.readiness == Readiness::Ready {
                true => Source::Witness,
                false => Source::Peer,
            };
            self.0.record_incarnation(member, incarnation, source);
        }
    }

    fn keep_connected(&self, peer: u64) -> bool {
        self.0.keep_connected(peer)
    }

    fn open_reverse(&self, peer: u64) {
        self.0.open_reverse(peer);
    }

    fn probe_large(&self, peer: u64) -> Answer<'_, bool> {
        let body = Bytes::from_static(PADDING);
        let call = self
            .0
            .call(peer, Lane::Formation, Kind::FormationProbe, body, FORWARD_TIMEOUT);
        Box::pin(async move { call.await.is_ok() })
    }

    fn exchange_addresses(&self, peer: u64, own: Bytes) -> Answer<'_, Option<Bytes>> {
        let call = self
            .0
            .call(peer, Lane::Request, Kind::ClientAddresses, own, FORWARD_TIMEOUT);
        Box::pin(async move { call.await.ok() })
    }
}

fn store_error(error: &PeerError) -> StoreError {
    tracing::debug!(%error, "forwarded request failed or received no response");
    if error.may_have_applied() {
        StoreError::Unknown
    } else {
        StoreError::Unavailable { leader: None }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::peers::NotSent;

    #[test]
    fn what_was_sent_and_not_answered_may_have_been_applied() {
        let within = Duration::from_secs(1);
        for sent in [
            PeerError::Broken { to: 2 },
            PeerError::NoAnswer { to: 2, within },
            PeerError::Refused {
                to: 2,
                refusal: Refusal::Stopped,
            },
        ] {
            assert!(matches!(store_error(&sent), StoreError::Unknown), "{sent}");
        }
        let never_sent = PeerError::NotSent {
            to: 2,
            reason: NotSent::NoCluster,
        };
        assert!(matches!(store_error(&never_sent), StoreError::Unavailable { .. }));
    }
}
