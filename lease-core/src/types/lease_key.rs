use serde::{Deserialize, Serialize};

use super::{Database, LeaseName};

/// A name within its database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseKey {
    /// The database.
    pub database: Database,
    /// The lease name.
    pub name: LeaseName,
}

impl LeaseKey {
    /// The key of `name` in `database`.
    #[must_use]
    pub const fn new(database: Database, name: LeaseName) -> Self {
        Self { database, name }
    }
}
