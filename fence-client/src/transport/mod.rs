//! Carries requests to the store and replies back, over TCP or to a store in the same process.
//!
//! A transport makes one attempt per request, and leaves retries to [`crate::transport::caller`]. It reports
//! when the request was sent, because lease deadlines count from that moment. Its errors distinguish a
//! request that was never sent from one that may have been applied.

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

/// Selects the connection that carries a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Short requests, which are pipelined on one connection.
    Control,
    /// Renewals, which other requests must not delay.
    Renewal,
    /// A copy of an unanswered renewal, on a new connection to the leader.
    RenewalCopy,
    /// Waiting acquires. Each occupies its connection until the reply arrives.
    Wait,
}

/// A command for the store.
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

    /// The TTL of the command, if it is an acquire.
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

/// Builds the command just before it is sent. Returning `None` withdraws the request.
type Prepare = Box<dyn FnOnce() -> Option<Command> + Send>;

/// One attempt to send a command.
#[derive(derive_more::Debug)]
pub(crate) struct Request {
    pub(crate) verb: LeaseVerb,
    /// The timeout of the attempt, including the time to connect.
    pub(crate) patience: Duration,
    #[debug(skip)]
    prepare: Prepare,
}

impl Request {
    /// Creates a request for a fixed command.
    pub(crate) fn new(command: impl Into<Command>, patience: Duration) -> Self {
        let command = command.into();
        Self::prepared(command.verb(), patience, move || Some(command))
    }

    /// Creates a request whose command is built just before it is sent, so that it can omit work that has
    /// become obsolete.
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

    /// Builds the command. A transport must not call this until it is ready to send.
    pub(crate) fn into_command(self) -> Option<Command> {
        (self.prepare)()
    }
}

/// A reply, and the time at which its request was sent.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) reply: Reply,
    /// Read before the first byte of the request was written.
    pub(crate) sent: Moment,
}

/// The future reply to one request.
pub(crate) type Call<'a> = BoxFuture<'a, Result<Answered, CallError>>;

/// Sends requests to the store. Dropping a call abandons it, and closes the connection of a waiting acquire.
pub(crate) trait Transport: fmt::Debug + Send + Sync {
    /// Sends one request and waits for its reply.
    fn call(&self, lane: Lane, request: Request) -> Call<'_>;

    /// Whether a request on [`Lane::RenewalCopy`] can overtake the original.
    fn takes_copies(&self) -> bool {
        false
    }
}
