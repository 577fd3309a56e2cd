//! Tests of `raft/` as a whole, with a small counting state machine.

mod bent_logs;
mod bent_messages;
mod bent_records;
mod cluster;
pub(super) mod counter;
mod durability;
mod golden;
mod history;
mod peer_messages;
mod peer_snapshots;
mod proposals;
mod snapshots;
pub(super) mod storage_suite;
mod trio;
