//! The embedded API. [`store`] defines the handle, and the other modules add its methods.

pub(crate) mod backup;
pub(crate) mod members;
pub(crate) mod readiness;
pub(crate) mod service;
pub(crate) mod start;
pub(crate) mod store;
