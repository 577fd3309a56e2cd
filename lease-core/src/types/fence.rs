use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::{FenceToken, LeaseName};

/// The lease name and token that a writer presents to a protected resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[display("{resource}#{token}")]
pub struct Fence {
    /// The exact name of the lease that issued the token. Tokens for different names are not comparable.
    pub resource: LeaseName,
    /// The token of the grant.
    pub token: FenceToken,
}

impl Fence {
    /// The fence of `token` on `resource`.
    #[must_use]
    pub const fn new(resource: LeaseName, token: FenceToken) -> Self {
        Self { resource, token }
    }
}
