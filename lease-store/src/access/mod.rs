//! Authentication and authorization.
//!
//! `file` and `rules` parse the users file, `password` reads the password file, and `keeper` reloads both. `accounts` is
//! the state that connections share, `user` checks permissions, and `audit` logs forced releases and denials.

mod accounts;
pub(crate) mod audit;
mod file;
mod keeper;
mod password;
mod rules;
mod user;

pub(crate) use accounts::{Accounts, Login};
pub use file::UsersError;
pub(crate) use keeper::UsersKeeper;
pub use password::PasswordError;
pub(crate) use user::{Group, User};
