//! The stored data of every release opens whole.

mod first_release;
pub(crate) mod later_releases;
mod payment_attempts;
mod settings;
mod shop;
