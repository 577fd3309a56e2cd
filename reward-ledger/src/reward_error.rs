use thiserror::Error;

use crate::core::ConflictSubject;
use crate::error::{StorageFailure, StoreError};
use crate::types::InvalidField;

pub(crate) const INNER_WRITE: &str = "a write on the ledger was called inside one of its transactions, and would commit by itself, so the \
     transaction fails; call it on tx.rewards(), on rewards.join(tx) in a checkout, or after the transaction";

/// A call of [`Rewards`](crate::Rewards) was refused or failed. It is safe to repeat the call after any error.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RewardError {
    /// An argument is invalid, or the call was made inside a transaction or a lease that rules it out.
    #[error("{problem}")]
    Invalid {
        /// The argument and the rule that it breaks.
        problem: String,
    },
    /// The player cannot pay a cost.
    #[error("insufficient balance of {item:?}")]
    InsufficientBalance {
        /// The first item of which the player has too little.
        item: String,
    },
    /// The event id or source key was already used for something else.
    #[error("{problem}")]
    Conflict {
        /// The id that was reused.
        subject: ConflictSubject,
        /// What differs.
        problem: String,
    },
    /// The event of a spend was voided, before or after the spend.
    #[error("{problem}")]
    Voided {
        /// A message with the void's reason.
        problem: String,
    },
    /// The wallet function rejected an entry, a balance would exceed 64 bits, or a deferred constraint refused a commit.
    #[error("{problem}")]
    Rejected {
        /// The cause.
        problem: String,
    },
    /// The call needs balances that this ledger does not have, or the ledger has no destination for its entries yet.
    #[error("{problem}")]
    NoBalances {
        /// The cause and the remedy.
        problem: String,
    },
    /// A partial refund came before its purchase. Nothing was stored, so let the seller send it again.
    #[error("{problem}")]
    NotGranted {
        /// A message with the source key.
        problem: String,
    },
    /// The ledger has seen a higher token for the lease. A retry needs a new lease.
    ///
    /// If every new lease is refused too, another store, such as a test node, has used this ledger. Then run
    /// `lease-store cluster raise-token-floor` with the higher token.
    #[error("{problem}")]
    StaleToken {
        /// A message with both tokens.
        problem: String,
    },
    /// Another PostgreSQL transaction kept a lock that the call needs.
    #[error("{problem}")]
    Blocked {
        /// The cause.
        problem: String,
    },
    /// The lease of the player or the order could not be acquired, usually because it was held for the whole wait.
    #[cfg(feature = "leases")]
    #[error("cannot acquire the lease")]
    Lease(#[source] Box<fence_client::AcquireError>),
    /// The lease store has been unreachable for the client's operation timeout.
    #[error("the lease store is unavailable; grants and spends fail until it is back")]
    LeaseStoreUnavailable,
    /// A checkout's call failed in your `price` or `record`, or after it had called the gateway. The buyer may have been
    /// charged. If the error [is retryable](Self::is_retryable), a repeated call or `finish_abandoned` continues the payment.
    /// Otherwise `record` has written beside its transaction, and must be corrected first.
    #[error("the payment is not finished, and the buyer may have been charged")]
    PaymentUnfinished(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The ledger's backend failed. `source()` has the cause. The error of a closed or stopped ledger is retryable,
    /// because the call can succeed after a restart.
    #[error(transparent)]
    Store(StoreError),
}

impl RewardError {
    /// Returns whether the same call can succeed later, without a change to the balance or the configuration. That may take a
    /// restart of the process, and after [`RewardError::StaleToken`] it takes a new lease.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Invalid { .. }
            | Self::InsufficientBalance { .. }
            | Self::Conflict { .. }
            | Self::Voided { .. }
            | Self::Rejected { .. }
            | Self::NoBalances { .. } => false,
            Self::NotGranted { .. }
            | Self::StaleToken { .. }
            | Self::Blocked { .. }
            | Self::LeaseStoreUnavailable => true,
            // A write beside the transaction is refused again until `record` changes.
            Self::PaymentUnfinished(cause) => {
                !matches!(cause.downcast_ref(), Some(Self::Invalid { problem }) if problem == INNER_WRITE)
            }
            #[cfg(feature = "leases")]
            Self::Lease(error) => error.is_retryable(),
            Self::Store(error) => error.is_retryable(),
        }
    }

    /// Returns whether the call may have been applied despite the error. If so, repeat it, provided that the error
    /// [is retryable](Self::is_retryable).
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        matches!(self, Self::PaymentUnfinished(_))
            || matches!(self, Self::Store(error) if error.may_have_applied())
    }

    /// Returns the status with which the ledger's HTTP service reports this error.
    ///
    /// ```
    /// assert_eq!(reward_ledger::RewardError::LeaseStoreUnavailable.http_status(), 503);
    /// ```
    #[must_use]
    pub const fn http_status(&self) -> u16 {
        match self {
            Self::Invalid { .. } => 400,
            Self::InsufficientBalance { .. }
            | Self::NoBalances { .. }
            | Self::NotGranted { .. }
            | Self::StaleToken { .. } => 409,
            Self::Conflict { .. } | Self::Voided { .. } | Self::Rejected { .. } => 422,
            Self::Blocked { .. }
            | Self::LeaseStoreUnavailable
            | Self::PaymentUnfinished(_)
            | Self::Store(_) => 503,
            #[cfg(feature = "leases")]
            Self::Lease(_) => 503,
        }
    }

    /// The variant's name, for counting.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::Invalid { .. } => "Invalid",
            Self::InsufficientBalance { .. } => "InsufficientBalance",
            Self::Conflict { .. } => "Conflict",
            Self::Voided { .. } => "Voided",
            Self::Rejected { .. } => "Rejected",
            Self::NoBalances { .. } => "NoBalances",
            Self::NotGranted { .. } => "NotGranted",
            Self::StaleToken { .. } => "StaleToken",
            Self::Blocked { .. } => "Blocked",
            #[cfg(feature = "leases")]
            Self::Lease(_) => "Lease",
            Self::LeaseStoreUnavailable => "LeaseStoreUnavailable",
            Self::PaymentUnfinished(_) => "PaymentUnfinished",
            Self::Store(_) => "Store",
        }
    }

    /// `remedy` is for a caller that runs under the lease which the call needs.
    #[cfg(feature = "leases")]
    pub(crate) fn not_acquired(error: fence_client::AcquireError, remedy: &str) -> Self {
        let fence_client::AcquireError::WaitsForItself { name } = error else {
            return Self::Lease(Box::new(error));
        };
        let problem = format!("this call would wait for the lease {name}, under which it runs; {remedy}");
        Self::Invalid { problem }
    }

    pub(crate) fn invalid(cause: impl std::error::Error) -> Self {
        let problem = lease_core::error_chain(&cause);
        Self::Invalid { problem }
    }
}

impl From<InvalidField> for RewardError {
    fn from(invalid: InvalidField) -> Self {
        Self::invalid(invalid)
    }
}

impl From<StoreError> for RewardError {
    fn from(error: StoreError) -> Self {
        if let StoreError::Field(invalid) = error {
            return invalid.into();
        }
        match error.public_failure() {
            Some(StorageFailure::SpendNotVoided { problem }) => Self::Rejected {
                problem: problem.clone(),
            },
            Some(StorageFailure::NoDestination { problem }) => Self::NoBalances {
                problem: problem.clone(),
            },
            Some(_) | None => Self::Store(error),
        }
    }
}
