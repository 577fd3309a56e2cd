//! A reply, and the grant to release if the reply cannot be written.

use lease_core::FenceToken;
use lease_core::machine::LeaseKey;
use lease_core::wire::Reply;

use crate::api::service::CallError;

#[derive(Debug)]
pub(super) struct Answer {
    pub(super) reply: Reply,
    /// A grant that only this caller can use, and that it cannot recover by retrying, because it sent no request id.
    pub(super) unclaimed: Option<Unclaimed>,
}

/// A grant to release if its caller disconnects before the reply is written.
pub(super) type Unclaimed = (LeaseKey, FenceToken);

impl From<Result<Reply, CallError>> for Answer {
    fn from(result: Result<Reply, CallError>) -> Self {
        result.unwrap_or_else(|error| error.to_reply()).into()
    }
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self {
            reply,
            unclaimed: None,
        }
    }
}
