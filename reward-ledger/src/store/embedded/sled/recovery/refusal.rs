//! Why a database is not used, and the error that the caller gets if nothing replaces it.

use std::path::Path;

use crate::error::{OpenError, StorageFailure};
use crate::store::embedded::sled::damage::is_damage;
use crate::store::embedded::sled::directory::{ACCEPT_LOSS, files};

#[derive(Debug)]
pub(super) enum Refusal {
    /// The index may replace it.
    Damaged(StorageFailure),
    Failed(StorageFailure),
    Final(OpenError),
}

impl From<StorageFailure> for Refusal {
    fn from(failure: StorageFailure) -> Self {
        match is_damage(&failure) {
            true => Self::Damaged(failure),
            false => Self::Failed(failure),
        }
    }
}

impl Refusal {
    pub(super) fn into_error(self, dir: &Path) -> OpenError {
        match self {
            Self::Damaged(defect) if dir.join(ACCEPT_LOSS).exists() => OpenError::NothingRemains {
                dir: dir.to_owned(),
                source: defect.into(),
            },
            Self::Damaged(defect) => OpenError::Corrupt {
                dir: dir.to_owned(),
                source: defect.into(),
            },
            Self::Failed(StorageFailure::Files { action, source }) => files(dir, action)(source),
            Self::Failed(failure) => files(dir, "recover the ledger")(failure),
            Self::Final(error) => error,
        }
    }
}
