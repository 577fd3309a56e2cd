//! An `LD_PRELOAD` library that injects disk, clock and DNS faults into one process on demand.
//!
//! It does nothing unless the first two of these variables are set:
//!
//! - `FAULTS_UNDER` names a directory. Files elsewhere are unaffected.
//! - `FAULTS_ORDER` names a file with the active *directives*, one per line, such as `sync EIO`, `sync hangs`,
//!   `write ENOSPC` or `clock -3600`. The file is read at every call, so a test starts a fault by writing it, and ends
//!   the fault by removing it.
//! - `FAULTS_UNSYNCED` tracks unsynced writes. The directive `power cut` then undoes them and ends the process.
//! - `FAULTS_CONFIRM` logs each fault that takes effect to standard error.
//!
//! `power cut at NAME` waits for a crash point ([`points`]). `spare N` exempts the first N calls that a fault would
//! affect. `report writes` logs the offset and length of each write to the Raft log. Under `sync lies`, a sync succeeds
//! without reaching the disk, and no write counts as synced.
//!
//! [`orders`] parses the directives, [`calls`] and [`clock`] wrap libc, and [`unsynced`] undoes writes. On systems
//! other than Linux, the library is empty.
#![cfg_attr(
    target_os = "linux",
    expect(
        unsafe_code,
        reason = "a library that stands in front of libc is C: the one place of this repository that needs it"
    )
)]

#[cfg(target_os = "linux")]
mod calls;
#[cfg(target_os = "linux")]
mod clock;
#[cfg(target_os = "linux")]
mod dns;
#[cfg(target_os = "linux")]
mod orders;
#[cfg(target_os = "linux")]
mod points;
#[cfg(target_os = "linux")]
mod unsynced;
