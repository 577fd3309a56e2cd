//! The endpoints of a client. Its connections share one choice of endpoint, so they fail over together.

use tokio::sync::watch;

use lease_core::wire::LeaderReply;

use crate::runtime::clock::timer_now;
use crate::transport::tcp::endpoint::Endpoint;
use crate::transport::tcp::selector::Selector;

/// The endpoints, and the one in use. Clones share that choice.
#[derive(Debug, Clone)]
pub(crate) struct Failover {
    endpoints: Vec<Endpoint>,
    selector: watch::Sender<Selector>,
}

/// An endpoint, and the value of [`Selector::moves`] when it was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) index: usize,
    pub(crate) moves: u64,
}

impl Failover {
    /// The first of `endpoints` is tried first.
    pub(crate) fn new(endpoints: Vec<Endpoint>) -> Self {
        let selector = watch::Sender::new(Selector::new(endpoints.len()));
        Self { endpoints, selector }
    }

    /// Returns a failover with the same endpoints and a separate choice.
    pub(crate) fn independent(&self) -> Self {
        Self::new(self.endpoints.clone())
    }

    pub(crate) const fn len(&self) -> usize {
        self.endpoints.len()
    }

    pub(crate) fn endpoint(&self, index: usize) -> Option<&Endpoint> {
        self.endpoints.get(index)
    }

    /// The endpoint in use.
    pub(crate) fn current(&self) -> Choice {
        let selector = self.selector.borrow();
        Choice {
            index: selector.current(),
            moves: selector.moves(),
        }
    }

    /// See [`Selector::leader`].
    pub(crate) fn leader(&self) -> Choice {
        let selector = self.selector.borrow();
        Choice {
            index: selector.leader(),
            moves: selector.moves(),
        }
    }

    /// Whether `choice` is still the endpoint in use.
    pub(crate) fn is_current(&self, choice: Choice) -> bool {
        self.selector.borrow().current() == choice.index
    }

    /// Returns a guard that leaves the endpoint unless the attempt to use it succeeds.
    pub(crate) const fn trying(&self, choice: Choice) -> Trying<'_> {
        Trying {
            failover: self,
            choice: Some(choice),
        }
    }

    /// Moves on from an endpoint that cannot serve, unless the client has moved since `choice` was made.
    pub(crate) fn leave(&self, choice: Choice) {
        self.selector.send_if_modified(|selector| {
            selector.leave(choice.moves);
            false
        });
    }

    /// Records that an endpoint does not answer requests, and wakes the acquires that wait there.
    pub(crate) fn found_silent(&self, index: usize) {
        self.selector
            .send_modify(|selector| selector.found_silent(index, timer_now()));
    }

    /// See [`Selector::missed_probe`].
    pub(crate) fn missed_probe(&self, index: usize) {
        self.selector
            .send_modify(|selector| selector.missed_probe(index, timer_now()));
    }

    /// See [`Selector::served`].
    pub(crate) fn served(&self, index: usize) {
        self.selector.send_modify(|selector| selector.served(index));
    }

    /// Records an endpoint's reply to `LEASE.LEADER`.
    pub(crate) fn record_reply(&self, index: usize, reply: LeaderReply) {
        self.selector.send_if_modified(|selector| {
            selector.record_reply(index, reply, timer_now());
            false
        });
    }

    /// The highest term in which an endpoint has claimed to lead.
    pub(crate) fn term(&self) -> u64 {
        self.selector.borrow().term()
    }

    /// See [`Selector::forget_leaders`].
    pub(crate) fn forget_leaders(&self) {
        self.selector.send_modify(Selector::forget_leaders);
    }

    /// Counts an acquire as waiting at an endpoint until the returned guard is dropped.
    pub(crate) fn waiting(&self, index: usize) -> Waiting<'_> {
        self.selector.send_modify(|selector| selector.wait_begins(index));
        let silences = self.selector.borrow().silences(index);
        Waiting {
            failover: self,
            index,
            silences,
        }
    }

    /// Returns once an acquire is waiting at any endpoint.
    pub(crate) async fn has_waits(&self) {
        // The sender lives as long as `self`.
        let _ = self.selector.subscribe().wait_for(Selector::has_waits).await;
    }
}

/// An attempt to use an endpoint. Dropping it before it succeeds counts as a failure, so that a caller that
/// has timed out tries the next endpoint.
#[derive(Debug)]
pub(crate) struct Trying<'a> {
    failover: &'a Failover,
    choice: Option<Choice>,
}

impl Trying<'_> {
    /// Keeps the endpoint in use.
    pub(crate) fn succeeded(mut self) {
        self.choice = None;
    }
}

impl Drop for Trying<'_> {
    fn drop(&mut self) {
        if let Some(choice) = self.choice {
            self.failover.leave(choice);
        }
    }
}

/// An acquire that waits at an endpoint.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    failover: &'a Failover,
    index: usize,
    silences: u64,
}

impl Waiting<'_> {
    /// Waits until the endpoint is found silent.
    pub(crate) async fn silence(&self) {
        let heard = |selector: &Selector| selector.silences(self.index) != self.silences;
        let _ = self.failover.selector.subscribe().wait_for(heard).await;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.failover.selector.send_if_modified(|selector| {
            selector.wait_ends(self.index);
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two() -> Failover {
        Failover::new(Endpoint::parse_list("a:1,b:2").unwrap())
    }

    #[test]
    fn an_endpoint_whose_trial_is_given_up_counts_as_failed() {
        let failover = two();
        failover.trying(failover.current()).succeeded();
        assert_eq!(failover.current().index, 0);
        drop(failover.trying(failover.current()));
        assert_eq!(failover.current().index, 1);
    }

    #[tokio::test]
    async fn a_silent_endpoint_wakes_only_its_own_waiters() {
        let failover = two();
        let (here, there) = (failover.waiting(0), failover.waiting(1));
        failover.found_silent(0);
        tokio::select! {
            biased;
            () = there.silence() => panic!("that one is not silent"),
            () = here.silence() => {}
        }
        assert_eq!(failover.current().index, 1);
        drop((here, there));
        assert!(!failover.selector.borrow().has_waits());
    }
}
