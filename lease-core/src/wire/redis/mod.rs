//! The syntax of Redis commands on keys: their names, arguments and patterns.

mod arguments;
mod function;
mod glob;
mod table;
mod verb;

pub use arguments::{Context, read_integer, shown, syntax_error};
pub(crate) use arguments::{When, invalid_expire, read_timeout};
pub(crate) use function::Function;
pub use glob::{matches, read_pattern, searched_bytes};
pub(crate) use table::{Handler, Shape};
pub use table::{Keys, Spec};
pub use verb::{Arity, KeyVerb, wrong_arity};
