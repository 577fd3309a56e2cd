//! Redis key commands: parsing, translation into state machine commands, and replies.
//!
//! The server and the script engine share this module, so they behave identically. The caller supplies the selected
//! database and the wall-clock time, and decides whether a read must go through the log.
//!
//! Source: behaviour and texts follow redis-server 7.0; `IFEQ`, `IFDEQ`, `DELEX` and `DIGEST` follow Redis 8.4, and
//! `DELIFEQ` Valkey 9.

mod arguments;
mod ask;
mod call;
mod condition;
mod expire;
mod glob;
mod reply;
mod set;
mod table;
mod verb;

pub use arguments::{Context, read_integer, shown, syntax_error};
pub use ask::{Asked, Change, Look, ask, ask_from};
pub use call::Call;
pub(crate) use call::read_timeout;
pub use glob::{matches, read_pattern, searched_bytes};
pub use reply::too_many_values;
pub(crate) use reply::wrong_type;
pub(crate) use table::SADD_TAG;
pub use table::{Keys, Spec};
pub use verb::{Arity, KeyVerb, wrong_arity};

#[cfg(test)]
mod tests;
