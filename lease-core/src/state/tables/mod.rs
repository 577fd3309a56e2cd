//! The containers of the state. They keep their own indexes and totals consistent, and decide nothing.

mod deadlines;
mod endings;
mod index;
mod leases;
mod quotas;
mod record;
mod requests;
mod scripts;
mod slab;
mod waits;

pub(crate) use endings::{Endings, Packed};
pub(crate) use leases::Leases;
pub(crate) use quotas::Used;
pub(crate) use record::{Grant, Hold, Record};
pub(crate) use requests::{Request, RequestEnd, RequestKey, RequestState, Requests};
pub(crate) use scripts::ScriptCache;
pub(crate) use slab::{SlabView, Slot};
pub(crate) use waits::{NameSlots, Waiter, Waits};
