//! A queued call, and the ticket that tells its caller and its lane whether it was sent or cancelled.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::peers::transport::{Kind, PeerError};

pub(super) type Answer = Result<Bytes, PeerError>;

/// A call in the mailbox of a lane.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) kind: Kind,
    pub(super) body: Bytes,
    pub(super) ticket: Arc<Ticket>,
    pub(super) reply: oneshot::Sender<Answer>,
}

impl Call {
    /// Claims the call for sending, after which it counts as sent. Returns `false` if its caller has
    /// abandoned it.
    pub(super) fn sends(&self) -> bool {
        !self.reply.is_closed() && self.ticket.claim()
    }
}

/// Decides the race between sending a call and cancelling it: only the side that claims the ticket may act.
#[derive(Debug, Default)]
pub(super) struct Ticket(AtomicBool);

impl Ticket {
    /// Returns `true` to the first caller only.
    pub(super) fn claim(&self) -> bool {
        !self.0.swap(true, Ordering::AcqRel)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call() -> (Call, oneshot::Receiver<Answer>) {
        let (reply, answer) = oneshot::channel();
        let call = Call {
            kind: Kind::Request,
            body: Bytes::new(),
            ticket: Arc::default(),
            reply,
        };
        (call, answer)
    }

    #[test]
    fn a_call_that_was_given_up_is_not_sent_and_one_that_was_sent_not_given_up() {
        let (given_up, _answer) = call();
        assert!(given_up.ticket.claim());
        assert!(!given_up.sends());
        let (sent, _answer) = call();
        assert!(sent.sends());
        assert!(!sent.ticket.claim());
    }

    #[test]
    fn a_call_whose_caller_is_gone_is_not_sent() {
        let (call, answer) = call();
        drop(answer);
        assert!(!call.sends());
    }
}
