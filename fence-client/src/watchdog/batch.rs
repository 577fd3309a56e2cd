//! Renews several leases in one request. The request is built just before it is sent, so it omits leases that
//! should no longer be renewed by then.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lease_core::wire::{LeaseCommand, LeaseVerb, RenewManyCommand, RenewManyReply, RenewReply};
use tokio::sync::oneshot;
use tokio::time::sleep_until;

use crate::runtime::clock::{Moment, timer_now};
use crate::transport::caller::Caller;
use crate::transport::error::CallError;
use crate::transport::{Lane, Request};
use crate::watchdog::hold::Hold;

/// A renewal times out after the shortest TTL divided by this number. Its connection is then replaced, and
/// another attempt still fits before the deadline.
const PATIENCE_PART: u32 = 4;
/// The interval between copies of an unanswered renewal is the shortest TTL divided by this number.
const COPY_PART: u32 = 20;
/// Leaves time for TCP's first retransmission.
const COPY_EVERY_MIN: Duration = Duration::from_millis(250);

type Holds = Vec<Arc<Hold>>;

/// The leases of one request, and its result.
pub(super) type Renewed = (Holds, Result<Answers, CallError>);

/// The replies to one request.
pub(super) struct Answers {
    /// When the request was sent.
    pub(super) sent: Moment,
    /// The leases in the request.
    pub(super) asked: Vec<(Arc<Hold>, RenewReply)>,
    /// The leases that were left out.
    pub(super) unasked: Holds,
}

/// Makes one attempt to renew `holds`.
pub(super) async fn renew(holds: Holds, caller: Caller) -> Renewed {
    let result = tokio::select! {
        biased;
        result = send_original(&holds, &caller) => result,
        answers = send_copies(&holds, &caller), if caller.transport.takes_copies() => Ok(answers),
    };
    (holds, result)
}

/// Sends the renewal, and repeats it once, without a pause, if the leader changes.
async fn send_original(holds: &[Arc<Hold>], caller: &Caller) -> Result<Answers, CallError> {
    match send(Lane::Renewal, holds.to_vec(), caller).await {
        Err(CallError::LeaderChanged) => send(Lane::Renewal, holds.to_vec(), caller).await,
        result => result,
    }
}

/// Sends copies until one succeeds. TCP doubles its delay with each lost packet, so one connection can stall for longer
/// than a lease lasts while a new one gets through.
async fn send_copies(holds: &[Arc<Hold>], caller: &Caller) -> Answers {
    let every = (shortest_ttl(holds) / COPY_PART).max(COPY_EVERY_MIN);
    let mut copies = FuturesUnordered::new();
    let mut next_at = timer_now() + every;
    loop {
        tokio::select! {
            biased;
            Some(result) = copies.next() => {
                if let Ok(answers) = result {
                    return answers;
                }
            }
            () = sleep_until(next_at) => {
                copies.push(send(Lane::RenewalCopy, holds.to_vec(), caller));
                next_at = timer_now() + every;
            }
        }
    }
}

fn shortest_ttl(holds: &[Arc<Hold>]) -> Duration {
    let ttls = holds.iter().map(|hold| hold.ttl.as_duration());
    ttls.min().unwrap_or_default()
}

async fn send(lane: Lane, holds: Holds, caller: &Caller) -> Result<Answers, CallError> {
    let patience = (shortest_ttl(&holds) / PATIENCE_PART).min(caller.request_timeout);
    let (chosen, mut choice) = oneshot::channel();
    let request = Request::prepared(LeaseVerb::RenewMany, patience, move || {
        let (asked, unasked): (Holds, Holds) = holds.into_iter().partition(|hold| hold.may_be_renewed());
        let fences = asked.iter().map(|hold| &hold.fence);
        let leases: Vec<_> = fences.map(|it| (it.resource.clone(), it.token)).collect();
        let _ = chosen.send((asked, unasked));
        (!leases.is_empty()).then(|| LeaseCommand::RenewMany(RenewManyCommand { leases }).into())
    });
    let answered = caller.transport.call(lane, request).await?;
    let (asked, unasked) = choice.try_recv().unwrap_or_default();
    let replies = RenewManyReply::from_reply(asked.len(), answered.reply)?;
    Ok(Answers {
        sent: answered.sent,
        asked: asked.into_iter().zip(replies.answers).collect(),
        unasked,
    })
}
