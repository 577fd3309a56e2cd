//! Why a run cannot go on, and whose fault that is.

use std::io;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The product broke a promise.
    Product(String),
    /// The harness, or its machine, could not do its part. That says nothing about the product.
    Harness(String),
    /// Somebody asked for the end.
    Interrupted,
}

pub(super) type Result<T = ()> = std::result::Result<T, Failure>;

impl From<io::Error> for Failure {
    #[track_caller]
    fn from(error: io::Error) -> Self {
        Self::Harness(format!("{error}, at {}", std::panic::Location::caller()))
    }
}

/// Does `work`, and takes a panic in it for a failure of the harness: the product runs in other processes.
pub(super) fn catching<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(Failure::Harness("it panicked, as told above".to_owned())))
}
