//! A running command, and everything that it starts.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;
use std::time::Duration;

use fence_client::{Lease, MultiLease, host_time};
use lease_core::limits::LOCK_NAMES_MAX;
use rustix::process::{Pid, Signal, kill_process};

use super::messages::{Order, Report, to_raw};
use super::process::Process;
use super::processes::{Bystanders, Processes};
use super::reaper::{Finished, Reaper, died};

#[derive(Debug)]
pub(super) struct Job {
    pub(super) command: Pid,
    pub(super) processes: Processes,
    bystanders: Bystanders,
    reaper: Reaper,
    is_finished: bool,
}

/// An error or a panic must not leave the job running without a lease, even if the reaper has died.
impl Drop for Job {
    fn drop(&mut self) {
        if !self.is_finished {
            self.signal(Signal::KILL);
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
    /// Starts `command` in `group`, or else in a new process group, with the leases in its environment.
    pub(super) async fn start(
        command: &[OsString],
        lease: &MultiLease,
        group: Option<Pid>,
    ) -> Result<Self, StartError> {
        let bystanders = Bystanders::find(group);
        let mut reaper =
            Reaper::start(command, |reaper| export(lease.leases(), reaper)).map_err(|error| {
                StartError::NotStarted(io::Error::other(format!(
                    "fence cannot start its second process (check that /proc is mounted): {error}"
                )))
            })?;
        reaper.order(&Order::Start {
            group: group.map(to_raw),
            deadline: deadline_of(lease),
        });
        let mut processes = Processes::new(reaper.id);
        let command = match reaper.report().await {
            Ok(Report::Started(id)) => Pid::from_raw(id),
            Ok(Report::NotStarted(errno)) => {
                reaper.finish().await.map_err(StartError::ReaperDied)?;
                return Err(StartError::NotStarted(io::Error::from_raw_os_error(errno)));
            }
            Ok(_) | Err(_) => None,
        };
        let Some(command) = command else {
            processes.kill_orphans(&bystanders).await;
            return Err(StartError::ReaperDied(died()));
        };
        processes.group = group.is_none().then_some(command);
        Ok(Self {
            command,
            processes,
            bystanders,
            reaper,
            is_finished: false,
        })
    }

    /// Gives the reaper the deadline of the last renewal.
    pub(super) fn extend(&self, lease: &MultiLease) {
        self.reaper.order(&Order::Deadline(deadline_of(lease)));
    }

    /// Whether the command has ended, and other processes of the job have not.
    pub(super) fn outlives_its_command(&self) -> bool {
        let running = self.processes.list();
        !running.is_empty() && running.iter().all(|process| process.id != self.command)
    }

    /// Sends a signal that is meant to end the job.
    pub(super) fn signal(&mut self, signal: Signal) {
        self.add_sessions();
        self.processes.signal(signal);
        // A stopped process handles no signal until it is continued.
        self.processes.signal(Signal::CONT);
    }

    /// Sends a signal to the command alone, which may die of it.
    pub(super) fn signal_command(&mut self, signal: Signal) {
        self.add_sessions();
        // It may have just exited.
        let _ = kill_process(self.command, signal);
    }

    /// Kills the job, and returns the processes that this user may not signal.
    pub(super) async fn kill(&mut self) -> Vec<Process> {
        self.add_sessions();
        self.processes.kill().await
    }

    /// Keeps the processes that a signal orphans in the job. The reaper must know them too, in case `fence` dies.
    pub(super) fn add_sessions(&mut self) {
        self.processes.add_sessions();
        let sessions = self.processes.sessions.iter().flatten().copied().map(to_raw);
        self.reaper.order(&Order::Sessions(sessions.collect()));
    }

    /// Waits for the reaper's next report.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn report(&mut self) -> io::Result<Report> {
        self.reaper.report().await
    }

    /// Like [`Job::report`], but returns `None` once no process of the job is left.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn report_unless_gone(&mut self) -> Option<io::Result<Report>> {
        tokio::select! {
            biased;
            report = self.reaper.report() => Some(report),
            () = self.processes.gone() => None,
        }
    }

    /// Ends the reaper and what is left of the job.
    pub(super) async fn finish(&mut self) -> io::Result<Finished> {
        self.is_finished = true;
        self.reaper.finish().await
    }

    /// Kills the job in place of a reaper that has died.
    pub(super) async fn kill_orphans(&mut self) {
        self.is_finished = true;
        self.processes.kill_orphans(&self.bystanders).await;
    }
}

fn deadline_of(lease: &MultiLease) -> Duration {
    // In this order, a pause between the two readings can only make the deadline earlier.
    let now = host_time();
    now + lease.remaining()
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
