use std::borrow::Cow;

use super::arguments::{Arguments, decimal};
use crate::types::{LeaseName, Metadata, OwnerId, RequestId, Ttl};
use crate::wire::CommandError;

/// `LEASE.ACQUIRE name owner ttl-ms [WAIT ms] [REQ id] [META bytes]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquireCommand {
    /// The lease.
    pub name: LeaseName,
    /// The requester's owner id.
    pub owner: OwnerId,
    /// The TTL, measured from the grant.
    pub ttl: Ttl,
    /// How long to wait in the queue if the lease is held, in milliseconds. 0 returns immediately.
    pub wait_ms: u64,
    /// The request id. A retry with the same id returns the same token.
    pub request: Option<RequestId>,
    /// Metadata that other clients can read.
    pub metadata: Option<Metadata>,
}

impl AcquireCommand {
    pub(super) fn read(arguments: &mut Arguments<'_>) -> Result<Self, CommandError> {
        let (name, owner, ttl) = (arguments.name()?, arguments.owner()?, arguments.ttl()?);
        let (mut wait_ms, mut request, mut metadata) = (0, None, None);
        arguments.options(&["WAIT", "REQ", "META"], |arguments, option| {
            match option {
                "WAIT" => wait_ms = arguments.wait_ms()?,
                "REQ" => request = Some(arguments.request_id()?),
                _ => metadata = Some(arguments.metadata()?),
            }
            Ok(())
        })?;
        Ok(Self {
            name,
            owner,
            ttl,
            wait_ms,
            request,
            metadata,
        })
    }

    pub(super) fn write<'a>(&'a self, out: &mut Vec<Cow<'a, [u8]>>) {
        out.push(self.name.as_bytes().into());
        out.push(self.owner.as_bytes().into());
        out.push(decimal(self.ttl.as_millis()));
        if self.wait_ms > 0 {
            out.extend([b"WAIT".as_slice().into(), decimal(self.wait_ms)]);
        }
        if let Some(request) = &self.request {
            out.extend([b"REQ".as_slice().into(), request.as_bytes().into()]);
        }
        if let Some(metadata) = &self.metadata {
            out.extend([b"META".as_slice().into(), metadata.as_bytes().into()]);
        }
    }
}
