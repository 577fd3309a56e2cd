//! One renewal of several leases: made when it leaves, so that nothing is renewed that is no longer wanted by then.

use std::sync::Arc;

use lease_core::wire::{LeaseCommand, LeaseVerb, RenewManyCommand, RenewManyReply, RenewReply};
use tokio::sync::oneshot;

use crate::runtime::clock::Moment;
use crate::transport::caller::Caller;
use crate::transport::error::CallError;
use crate::transport::{Lane, Request};
use crate::watchdog::hold::Hold;

/// Part of the shortest time to live after which an unanswered renewal is given up and its connection is replaced, so
/// that another attempt fits before the deadline.
const PATIENCE_PART: u32 = 4;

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

/// Sends one renewal of `holds`. Only a change of leader repeats it without a pause.
pub(super) async fn renew(holds: Holds, caller: Caller) -> Renewed {
    let mut result = send(holds.clone(), &caller).await;
    if matches!(result, Err(CallError::LeaderChanged)) {
        result = send(holds.clone(), &caller).await;
    }
    (holds, result)
}

async fn send(holds: Holds, caller: &Caller) -> Result<Answers, CallError> {
    let shortest = holds.iter().map(|hold| hold.ttl.as_duration()).min();
    let patience = (shortest.unwrap_or_default() / PATIENCE_PART).min(caller.request_timeout);
    let (chosen, mut choice) = oneshot::channel();
    let request = Request::prepared(LeaseVerb::RenewMany, patience, move || {
        let (asked, unasked): (Holds, Holds) = holds.into_iter().partition(|hold| hold.may_be_renewed());
        let fences = asked.iter().map(|hold| &hold.fence);
        let leases: Vec<_> = fences.map(|it| (it.resource.clone(), it.token)).collect();
        let _ = chosen.send((asked, unasked));
        (!leases.is_empty()).then(|| LeaseCommand::RenewMany(RenewManyCommand { leases }).into())
    });
    let answered = caller.transport.call(Lane::Renewal, request).await?;
    let (asked, unasked) = choice.try_recv().unwrap_or_default();
    let replies = RenewManyReply::from_reply(asked.len(), answered.reply)?;
    Ok(Answers {
        sent: answered.sent,
        asked: asked.into_iter().zip(replies.answers).collect(),
        unasked,
    })
}
