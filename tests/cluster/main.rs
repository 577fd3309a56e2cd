//! Three nodes as in production: separate processes on loopback with real sockets and files, which are killed and
//! paused.
//!
//! Each file covers one subject, and each test forms its own cluster. Under load, the clients' whole history is
//! checked.
#![expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "in a test, a panic is the failure of the test, and any other reply is one"
)]
#![expect(
    clippy::print_stdout,
    reason = "the times that were measured, with --nocapture"
)]

mod addresses;
mod admission;
mod callers;
mod channels;
mod client;
mod collections;
mod crash_points;
mod crowd;
mod cuts;
mod disks;
mod dns;
mod elections;
mod embedded;
mod firewalls;
mod formation;
mod forwarding;
mod handover;
mod health;
mod init;
mod kills;
mod late_writes;
mod latency;
mod ledger_files;
mod ledger_health;
mod libraries;
mod limits;
mod links;
mod lists;
mod log_output;
mod main_job;
mod members;
mod namespace;
mod one_machine;
mod pause;
mod pipelines;
mod quorum;
mod readiness;
mod recovery;
mod restore;
mod rolling;
mod runbooks;
mod scale;
mod scripts;
mod sentinel;
mod sick_node;
mod silent_connections;
mod sizing;
mod slips;
mod stale;
mod survivor;
mod tls;
mod waits;
mod watch;
