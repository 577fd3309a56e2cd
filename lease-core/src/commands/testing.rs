//! What the state machine's tests need to build a logged call. The machine itself never reads the command table.

pub(crate) use crate::wire::redis::{Context, Spec};
