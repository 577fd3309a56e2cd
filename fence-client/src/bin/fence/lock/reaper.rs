//! The reaper: a second `fence` process between `fence lock` and its command, which kills the job if `fence` dies or is
//! frozen.
//!
//! It has a process group of its own, so a SIGKILL to `fence`'s group spares it. On Linux it adopts the job's orphans,
//! so every process of the job stays its descendant. If it dies, `fence` adopts the job and kills it.
//!
//! It inherits two pipes. The *lifeline* carries `fence`'s orders, and closes when `fence` is done or dead. The other
//! carries the reports.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::signal::{SIGCHLD, SigSet};
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::process::{Pid, WaitOptions, wait};
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinHandle;

use super::messages::{Inbox, Order, Report, send};

const NAME: &str = "fence";
/// The reaper's first argument. The pipes' descriptors and the command follow.
pub(super) const FLAG: &str = "--reaper";

/// `fence`'s handle to its reaper. Dropping it kills the job.
#[derive(Debug)]
pub(super) struct Reaper {
    pub(super) id: Pid,
    exit: JoinHandle<io::Result<()>>,
    lifeline: Option<io::PipeWriter>,
    reports: Inbox,
}

/// The reaper's last reports.
#[derive(Debug, Default)]
pub(super) struct Finished {
    /// It has killed the job at the deadline, and [`Reaper::report`] has not returned that.
    pub(super) has_expired: bool,
    pub(super) survivors: Vec<String>,
}

impl Reaper {
    /// Starts a reaper that runs `command`, in the environment that `prepare` sets, at [`Order::Start`].
    pub(super) fn start(command: &[OsString], prepare: impl FnOnce(&mut Command)) -> io::Result<Self> {
        // This comes first. If SIGCHLD stayed ignored, the system would discard the reaper's exit status.
        let children = signal(SignalKind::child())?;
        // The reaper inherits the mask.
        SigSet::from(SIGCHLD).thread_unblock()?;
        adopt_orphans()?;
        let (their_lifeline, lifeline) = io::pipe()?;
        // A frozen reaper must not block the renewals.
        ioctl_fionbio(&lifeline, true)?;
        let (reports, their_reports) = io::pipe()?;
        let reports = pipe::Receiver::from_owned_fd(reports.into())?;
        // This path works even if an upgrade has replaced the program during a wait.
        let mut reaper = if cfg!(target_os = "linux") {
            Command::new("/proc/self/exe")
        } else {
            Command::new(std::env::current_exe()?)
        };
        reaper.arg0(NAME).arg(FLAG).process_group(0);
        let inherited: [OwnedFd; 2] = [their_lifeline.into(), their_reports.into()];
        for end in &inherited {
            fcntl_setfd(end, FdFlags::empty())?;
            reaper.arg(end.as_raw_fd().to_string());
        }
        prepare(reaper.args(command));
        let id = Pid::from_child(&reaper.spawn()?);
        #[expect(clippy::disallowed_methods, reason = "`finish` joins it")]
        let exit = tokio::spawn(watch(id, children));
        Ok(Self {
            id,
            exit,
            lifeline: Some(lifeline),
            reports: Inbox::new(reports),
        })
    }

    pub(super) fn order(&self, order: &Order) {
        if let Some(lifeline) = &self.lifeline {
            send(lifeline, order);
        }
    }

    /// Waits for the next report. Fails if the reaper has died, once this process has adopted the job.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn report(&mut self) -> io::Result<Report> {
        let Some(report) = self.reports.next().await else {
            self.finish().await?;
            return Err(died());
        };
        Ok(report)
    }

    /// Lets the reaper kill what is left of the job and exit. Fails if it has died earlier.
    pub(super) async fn finish(&mut self) -> io::Result<Finished> {
        self.lifeline = None;
        let mut finished = Finished::default();
        while let Some(report) = self.reports.next().await {
            match report {
                Report::Expired => finished.has_expired = true,
                Report::Survivors(names) => finished.survivors = names,
                Report::Started(_) | Report::NotStarted(_) | Report::Status(_) => {}
            }
        }
        (&mut self.exit).await??;
        Ok(finished)
    }
}

/// Reaps this process's children until the reaper has exited. Fails if it has died.
async fn watch(reaper: Pid, mut children: Signal) -> io::Result<()> {
    let status = loop {
        match wait(WaitOptions::NOHANG)? {
            Some((child, status)) if child == reaper => break status,
            Some(_) => {}
            None => children.recv().await.unwrap_or_default(),
        }
    };
    if status.exit_status() == Some(0) {
        return Ok(());
    }
    Err(died())
}

/// Makes this process the parent of its orphaned descendants, where the system allows that.
pub(super) fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    Ok(())
}

pub(super) fn died() -> io::Error {
    io::Error::other("the command's parent process, `fence --reaper`, has died, so the job was killed")
}

/// Whether `process` is the reaper of some `fence lock`.
pub(super) fn is_reaper(process: Pid) -> bool {
    let arguments = std::fs::read(format!("/proc/{}/cmdline", process.as_raw_nonzero()));
    arguments.is_ok_and(|arguments| arguments.starts_with(format!("{NAME}\0{FLAG}\0").as_bytes()))
}
