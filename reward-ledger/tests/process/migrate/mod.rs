//! The command `migrate`.

pub(crate) mod locks;
mod older_schemas;
pub(crate) mod options;
mod repairs;
mod retired_functions;
