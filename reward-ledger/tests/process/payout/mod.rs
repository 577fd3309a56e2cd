//! The command `payout`.

mod events;
mod rules;
mod sheet_ids;
pub(crate) mod sheets;
mod stores;
mod unfenced;
pub(crate) mod wallet;
