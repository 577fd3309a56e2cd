//! A library that is loaded before libc (`LD_PRELOAD`) and fails the disk, or steps the clock, of one process on demand.
//!
//! `FAULTS_UNDER` names a directory: files elsewhere are left alone. `FAULTS_ORDER` names a file with the faults that
//! are in force, one a line (`sync EIO`, `sync hangs`, `write ENOSPC`, `clock -3600`); it is read at every call, so a test turns a
//! fault on by writing the file and off by removing it. Without both variables nothing is changed. With `FAULTS_UNSYNCED` set as
//! well, what is written and not synced is noted, and `power cut` takes it and ends the process; under `sync lies` nothing counts
//! as synced. With `FAULTS_CONFIRM` set, each fault that takes effect says so on the standard error.
//! `power cut at NAME` waits for a crash point ([`points`]); `spare N` lets the first N calls pass that would meet a fault.
//! `report writes` confirms the offset and length of each write to the Raft log.
//!
//! [`orders`] says what shall fail, [`calls`] and [`clock`] stand in front of libc, [`unsynced`] can take back. Linux only;
//! elsewhere the library is empty.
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
