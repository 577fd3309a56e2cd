//! What a request is answered, and what must be undone if the answer cannot be written.

use lease_core::FenceToken;
use lease_core::machine::LeaseKey;
use lease_core::wire::Reply;

use crate::api::service::CallError;

/// One answer.
#[derive(Debug)]
pub(super) struct Answer {
    /// As it is sent.
    pub(super) reply: Reply,
    /// A grant that only this caller can use, and that has no request id under which it could ask again.
    pub(super) unclaimed: Option<Unclaimed>,
}

/// A grant to release if its caller is gone before the answer could be written to it.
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
