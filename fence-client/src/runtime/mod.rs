//! Time, randomness, backoff and task spawning.

pub(crate) mod backoff;
pub(crate) mod clock;
pub(crate) mod random;
pub(crate) mod tasks;
