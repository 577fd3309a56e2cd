//! Authentication and authorization.
//!
//! `file` and `rules` parse the users file, `password` reads the password file, and `reloader` reloads both. `accounts` is
//! the state that connections share, `user` checks permissions, and `audit` logs forced releases and denials.

mod accounts;
pub(crate) mod audit;
mod file;
mod password;
mod reloader;
mod rules;
mod user;

pub(crate) use accounts::{Accounts, Login};
pub use file::UsersError;
pub use password::PasswordError;
pub(crate) use reloader::UsersReloader;
pub(crate) use user::{Group, User};
