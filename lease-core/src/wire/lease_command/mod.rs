//! The `LEASE.*` requests as data: the client writes them, the server reads them.
//!
//! These are promises to clients. What the log holds is another type; the server converts by hand.

mod acquire;
mod arguments;
mod list;
mod lock;
mod renew;

use std::borrow::Cow;

use bytes::BytesMut;

pub use acquire::AcquireCommand;
pub use list::ListCommand;
pub use lock::LockCommand;
pub use renew::{RenewCommand, RenewManyCommand};

use super::{CommandError, LeaseVerb, Request, encode_request};
use crate::limits::{HISTORY_COUNT_MAX, REASON_BYTES_MAX};
use crate::types::{FenceToken, LeaseName, OwnerId, RequestId, SharedBytes};
use arguments::{Arguments, as_value, bounded, decimal};

/// A validated `LEASE.*` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseCommand {
    /// `LEASE.ACQUIRE`
    Acquire(AcquireCommand),
    /// `LEASE.RENEW`
    Renew(RenewCommand),
    /// `LEASE.MRENEW`
    RenewMany(RenewManyCommand),
    /// `LEASE.RELEASE`
    Release {
        /// The lease.
        name: LeaseName,
        /// The token of the grant to release.
        token: FenceToken,
    },
    /// `LEASE.CANCEL`
    Cancel {
        /// The lease.
        name: LeaseName,
        /// The owner id in the original request.
        owner: OwnerId,
        /// The request to cancel.
        request: RequestId,
    },
    /// `LEASE.GET`
    Get {
        /// The lease name, which may be a key created by `SET`.
        name: LeaseName,
    },
    /// `LEASE.LIST`
    List(ListCommand),
    /// `LEASE.TOKEN`
    Token {
        /// The lease.
        name: LeaseName,
        /// The expected owner: the value that `SET` stored.
        owner: OwnerId,
    },
    /// `LEASE.FORCE`
    Force {
        /// The lease.
        name: LeaseName,
        /// The operator-supplied reason, which may be empty. At most [`REASON_BYTES_MAX`] bytes.
        reason: SharedBytes,
        /// The token to revoke. `None` matches any grant.
        token: Option<FenceToken>,
    },
    /// `LEASE.HISTORY`
    History {
        /// The lease.
        name: LeaseName,
        /// Maximum number of events to return, 1 to [`HISTORY_COUNT_MAX`]. `None` uses the server default.
        count: Option<u64>,
    },
    /// `LEASE.LEADER`
    Leader,
}

impl LeaseCommand {
    /// Returns the names that the command accesses. A listing accesses all names with its prefix.
    #[must_use]
    pub fn names(&self) -> Vec<&LeaseName> {
        match self {
            Self::Acquire(AcquireCommand { name, .. })
            | Self::Renew(RenewCommand { name, .. })
            | Self::Release { name, .. }
            | Self::Cancel { name, .. }
            | Self::Get { name }
            | Self::Token { name, .. }
            | Self::Force { name, .. }
            | Self::History { name, .. } => vec![name],
            Self::RenewMany(RenewManyCommand { leases }) => leases.iter().map(|(name, _)| name).collect(),
            Self::List(_) | Self::Leader => Vec::new(),
        }
    }

    /// Parses the arguments of a `verb` request.
    ///
    /// # Errors
    /// [`CommandError`] if the arguments are invalid. Nothing was applied.
    pub fn parse(verb: LeaseVerb, request: &Request) -> Result<Self, CommandError> {
        let mut arguments = Arguments::of(verb, request);
        let command = match verb {
            LeaseVerb::Acquire => Self::Acquire(AcquireCommand::read(&mut arguments)?),
            LeaseVerb::Renew => Self::Renew(RenewCommand::read(&mut arguments)?),
            LeaseVerb::RenewMany => Self::RenewMany(RenewManyCommand::read(&mut arguments)?),
            LeaseVerb::Release => Self::Release {
                name: arguments.name()?,
                token: arguments.token()?,
            },
            LeaseVerb::Cancel => Self::Cancel {
                name: arguments.name()?,
                owner: arguments.owner()?,
                request: arguments
                    .option("REQ", Arguments::request_id)?
                    .ok_or(CommandError::WrongArity { verb })?,
            },
            LeaseVerb::Get => Self::Get {
                name: arguments.key()?,
            },
            LeaseVerb::List => Self::List(ListCommand::read(&mut arguments)?),
            LeaseVerb::Token => Self::Token {
                name: arguments.name()?,
                owner: arguments.owner()?,
            },
            LeaseVerb::Force => Self::Force {
                name: arguments.name()?,
                reason: bounded("reason", arguments.next().unwrap_or_default(), REASON_BYTES_MAX)
                    .map_err(as_value)?,
                token: arguments.option("TOKEN", Arguments::token)?,
            },
            LeaseVerb::History => Self::History {
                name: arguments.name()?,
                count: arguments.option("COUNT", |value| value.number("COUNT", 1, HISTORY_COUNT_MAX))?,
            },
            LeaseVerb::Leader => Self::Leader,
        };
        arguments.end()?;
        Ok(command)
    }

    /// The command's name.
    #[must_use]
    pub const fn verb(&self) -> LeaseVerb {
        match self {
            Self::Acquire(_) => LeaseVerb::Acquire,
            Self::Renew(_) => LeaseVerb::Renew,
            Self::RenewMany(_) => LeaseVerb::RenewMany,
            Self::Release { .. } => LeaseVerb::Release,
            Self::Cancel { .. } => LeaseVerb::Cancel,
            Self::Get { .. } => LeaseVerb::Get,
            Self::List(_) => LeaseVerb::List,
            Self::Token { .. } => LeaseVerb::Token,
            Self::Force { .. } => LeaseVerb::Force,
            Self::History { .. } => LeaseVerb::History,
            Self::Leader => LeaseVerb::Leader,
        }
    }

    /// Returns the request's arguments, starting with the command name.
    #[must_use]
    pub fn to_arguments(&self) -> Vec<Cow<'_, [u8]>> {
        let mut out = vec![Cow::Borrowed(self.verb().name().as_bytes())];
        match self {
            Self::Acquire(acquire) => acquire.write(&mut out),
            Self::Renew(renew) => renew.write(&mut out),
            Self::RenewMany(renewals) => renewals.write(&mut out),
            Self::Release { name, token } => out.extend([name.as_bytes().into(), decimal(token.get())]),
            Self::Cancel { name, owner, request } => out.extend([
                name.as_bytes().into(),
                owner.as_bytes().into(),
                b"REQ".as_slice().into(),
                request.as_bytes().into(),
            ]),
            Self::Get { name } => out.push(name.as_bytes().into()),
            Self::List(list) => list.write(&mut out),
            Self::Token { name, owner } => out.extend([name.as_bytes().into(), owner.as_bytes().into()]),
            Self::Force { name, reason, token } => {
                out.push(name.as_bytes().into());
                if !reason.is_empty() || token.is_some() {
                    out.push(reason.as_slice().into());
                }
                if let Some(token) = token {
                    out.extend([b"TOKEN".as_slice().into(), decimal(token.get())]);
                }
            }
            Self::History { name, count } => {
                out.push(name.as_bytes().into());
                if let Some(count) = count {
                    out.extend([b"COUNT".as_slice().into(), decimal(*count)]);
                }
            }
            Self::Leader => {}
        }
        out
    }

    /// Appends the request in wire format.
    pub fn encode(&self, out: &mut BytesMut) {
        encode_request(&self.to_arguments(), out);
    }
}
