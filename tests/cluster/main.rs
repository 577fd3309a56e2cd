//! Three nodes as a team runs them: processes of their own on loopback, real sockets and files, killed and stopped.
//!
//! One file a subject; each test forms a cluster of its own. What clients saw under load is checked as a whole history.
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
mod kills;
mod late_writes;
mod latency;
mod ledger_files;
mod ledger_health;
mod libraries;
mod limits;
mod links;
mod log_output;
mod main_job;
mod members;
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
