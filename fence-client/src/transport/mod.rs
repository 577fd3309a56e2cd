//! How a request gets to the store and its answer back: over TCP, or to a store in the same process.
//!
//! One request, one answer, no retry: that is left to [`crate::transport::caller`]. A transport says when the request left,
//! since every deadline counts from there, and tells what was certainly not sent from what may have been applied.

pub(crate) mod caller;
#[cfg(any(test, feature = "embedded"))]
pub(crate) mod embedded;
pub(crate) mod error;
pub(crate) mod in_flight;
pub(crate) mod pending_releases;
pub(crate) mod tcp;

use std::fmt;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use lease_core::wire::{
    LeaseCommand, LeaseVerb, ListCommand, LockCommand, Reply, Reservation, encode_request,
};
use lease_core::{LeaseName, Ttl};

use crate::runtime::clock::Moment;
use crate::transport::error::CallError;

/// Which connection a request takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Short requests, many on one connection.
    Control,
    /// Renewals, which nothing else may hold up.
    Renewal,
    /// A copy of an unanswered renewal, on a new connection to the leader.
    RenewalCopy,
    /// Acquires that wait: each holds up its connection until it is answered.
    Wait,
}

/// What is sent.
#[derive(Debug, Clone)]
pub(crate) enum Command {
    Lease(LeaseCommand),
    Lock(LockCommand),
    Holders(ListCommand),
    Reserved(LeaseName),
    Ping,
}

impl Command {
    const fn verb(&self) -> LeaseVerb {
        match self {
            Self::Lease(command) => command.verb(),
            Self::Lock(_) => LeaseVerb::Acquire,
            Self::Holders(_) => LeaseVerb::List,
            Self::Reserved(_) | Self::Ping => LeaseVerb::Get,
        }
    }

    /// The TTL that an acquire asks for.
    const fn requested_ttl(&self) -> Option<Ttl> {
        match self {
            Self::Lease(LeaseCommand::Acquire(command)) => Some(command.ttl),
            Self::Lock(command) => Some(command.ttl),
            Self::Lease(_) | Self::Holders(_) | Self::Reserved(_) | Self::Ping => None,
        }
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            Self::Lease(command) => command.encode(out),
            Self::Lock(command) => command.encode(out),
            Self::Holders(command) => command.encode_holders(out),
            Self::Reserved(name) => encode_request(&[Reservation::COMMAND.as_bytes(), name.as_bytes()], out),
            Self::Ping => encode_request(&["PING"], out),
        }
    }
}

impl From<LeaseCommand> for Command {
    fn from(command: LeaseCommand) -> Self {
        Self::Lease(command)
    }
}

/// What makes the command at the moment when it can leave; `None` withdraws it.
type Prepare = Box<dyn FnOnce() -> Option<Command> + Send>;

/// One request.
pub(crate) struct Request {
    pub(crate) verb: LeaseVerb,
    /// How long to wait for the answer, the way to a connection included.
    pub(crate) patience: Duration,
    prepare: Prepare,
}

impl Request {
    /// A request whose command is made now.
    pub(crate) fn new(command: impl Into<Command>, patience: Duration) -> Self {
        let command = command.into();
        Self::prepared(command.verb(), patience, move || Some(command))
    }

    /// A request whose command is made when it leaves, so that what is no longer wanted by then is not sent.
    pub(crate) fn prepared(
        verb: LeaseVerb,
        patience: Duration,
        prepare: impl FnOnce() -> Option<Command> + Send + 'static,
    ) -> Self {
        Self {
            verb,
            patience,
            prepare: Box::new(prepare),
        }
    }

    /// The command. Call this when it leaves, and not before.
    pub(crate) fn into_command(self) -> Option<Command> {
        (self.prepare)()
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("verb", &self.verb)
            .field("patience", &self.patience)
            .finish_non_exhaustive()
    }
}

/// An answer, and when its request left.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) reply: Reply,
    /// Just before the first byte of the request left.
    pub(crate) sent: Moment,
}

/// The answer to one request, to be awaited.
pub(crate) type Call<'a> = BoxFuture<'a, Result<Answered, CallError>>;

/// A way to the store. Dropping a call gives it up: a waiting acquire's connection is closed.
pub(crate) trait Transport: fmt::Debug + Send + Sync {
    /// Sends one request and waits for its answer.
    fn call(&self, lane: Lane, request: Request) -> Call<'_>;

    /// Whether a request on [`Lane::RenewalCopy`] can overtake the original.
    fn takes_copies(&self) -> bool {
        false
    }
}
