use serde::{Deserialize, Serialize};

use super::LeaseName;
use super::invalid::{InvalidValue, check_range};
use crate::limits::LOCK_NAMES_MAX;

/// The names that one request acquires together: 1 to [`LOCK_NAMES_MAX`], all different.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<LeaseName>", into = "Vec<LeaseName>")]
pub struct LeaseNames {
    first: LeaseName,
    others: Vec<LeaseName>,
}

impl LeaseNames {
    /// The first name.
    #[must_use]
    pub const fn first(&self) -> &LeaseName {
        &self.first
    }

    /// The names after the first.
    #[must_use]
    pub fn others(&self) -> &[LeaseName] {
        &self.others
    }

    /// All names, in the order given.
    pub fn iter(&self) -> impl Iterator<Item = &LeaseName> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl From<LeaseName> for LeaseNames {
    fn from(first: LeaseName) -> Self {
        let others = Vec::new();
        Self { first, others }
    }
}

impl TryFrom<Vec<LeaseName>> for LeaseNames {
    type Error = InvalidValue;

    fn try_from(mut others: Vec<LeaseName>) -> Result<Self, InvalidValue> {
        check_range("number of names", 1, LOCK_NAMES_MAX as u64, others.len() as u64)?;
        let mut numbered = others.iter().enumerate();
        if let Some(at) = numbered.position(|(at, name)| others.iter().take(at).any(|seen| seen == name)) {
            let position = at.saturating_add(1);
            return Err(InvalidValue::RepeatedName { position });
        }
        let first = others.remove(0);
        Ok(Self { first, others })
    }
}

impl From<LeaseNames> for Vec<LeaseName> {
    fn from(names: LeaseNames) -> Self {
        std::iter::once(names.first).chain(names.others).collect()
    }
}
