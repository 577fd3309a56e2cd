//! A running command, and everything that it starts.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};

use fence_client::Lease;
use lease_core::limits::LOCK_NAMES_MAX;
use rustix::process::{Pid, Signal};

use super::processes::Processes;
use super::reaper::Reaper;

#[derive(Debug)]
pub(super) struct Job {
    /// The id of the command, and of its process group.
    pub(super) command: Pid,
    pub(super) processes: Processes,
    reaper: Reaper,
    is_finished: bool,
}

/// An error or a panic must not leave the job running without a lease, even if the reaper has died.
impl Drop for Job {
    fn drop(&mut self) {
        if !self.is_finished {
            self.processes.signal(Signal::KILL);
        }
    }
}

#[derive(Debug)]
pub(super) enum StartError {
    NotStarted(io::Error),
    /// The command may have run.
    ReaperDied(io::Error),
}

impl Job {
    /// Starts `command` in a new process group, with the leases in its environment.
    pub(super) async fn start(command: &[OsString], leases: &[Lease]) -> Result<Self, StartError> {
        let mut reaper = Reaper::start(command, |reaper| export(leases, reaper)).map_err(|error| {
            StartError::NotStarted(io::Error::other(format!(
                "fence cannot start its second process (check that /proc is mounted): {error}"
            )))
        })?;
        let report = reaper.report().await.map_err(StartError::ReaperDied)?;
        let Some(command) = Pid::from_raw(report.max(0)) else {
            reaper.finish().await.map_err(StartError::ReaperDied)?;
            return Err(StartError::NotStarted(io::Error::from_raw_os_error(-report)));
        };
        Ok(Self {
            command,
            processes: Processes::new(reaper.id, command),
            reaper,
            is_finished: false,
        })
    }

    /// Waits until the command itself stops or ends.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn status(&mut self) -> io::Result<ExitStatus> {
        self.reaper.report().await.map(ExitStatus::from_raw)
    }

    /// Ends the reaper, once the job's processes are gone.
    pub(super) async fn finish(mut self) -> io::Result<()> {
        self.is_finished = true;
        self.reaper.finish().await
    }
}

fn export(leases: &[Lease], command: &mut Command) {
    let numbered = leases
        .iter()
        .zip(1..)
        .map(|(lease, number)| (lease, format!("_{number}")));
    for (lease, suffix) in numbered.chain(leases.first().map(|lease| (lease, String::new()))) {
        command.env(format!("FENCE_TOKEN{suffix}"), lease.token().to_string());
        command.env(
            format!("LEASE_NAME{suffix}"),
            OsStr::from_bytes(lease.name().as_bytes()),
        );
    }
    // An enclosing `fence lock` may have had more names.
    for number in leases.len() + 1..=LOCK_NAMES_MAX {
        command.env_remove(format!("FENCE_TOKEN_{number}"));
        command.env_remove(format!("LEASE_NAME_{number}"));
    }
}
