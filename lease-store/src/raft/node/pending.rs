//! The future outcome of a proposal.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use tokio::sync::oneshot;

use super::super::error::{Loss, ProposeError, Refusal};
use super::super::types::Types;
use crate::runtime::Rt;

/// A proposal in flight. Dropping it discards the outcome, but does not cancel the proposal.
#[derive(derive_more::Debug)]
pub struct Pending<R: Rt, O: Send + Sync + 'static> {
    #[debug(skip)]
    pub(super) answer: oneshot::Receiver<ClientWriteResult<Types<R, O>>>,
}

/// An applied proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied<O> {
    /// The index of the entry.
    pub index: u64,
    /// The state machine's result.
    pub outcome: O,
}

impl<R: Rt, O: Send + Sync + 'static> Future for Pending<R, O> {
    type Output = Result<Applied<O>, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let unknown = |reason| Err(ProposeError::Unknown { reason });
        Poll::Ready(match ready!(Pin::new(&mut self.answer).poll(cx)) {
            Ok(Ok(written)) => match written.data {
                Some(outcome) => Ok(Applied {
                    index: written.log_id.index,
                    outcome,
                }),
                // Only Raft's own entries have no outcome.
                None => unknown(Loss::Stopped),
            },
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(ProposeError::NotApplied {
                reason: Refusal::LeadershipOver {
                    leader: forward.leader_id,
                },
            }),
            Ok(Err(ClientWriteError::LogEntryDiscarded(forward))) => unknown(Loss::LeaderChanged {
                leader: forward.leader_id,
            }),
            // A dropped responder means that Raft has stopped. The membership errors cannot occur for a
            // proposal, and an unknown outcome is always safe to report.
            Ok(Err(ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)))
            | Err(_) => unknown(Loss::Stopped),
        })
    }
}
