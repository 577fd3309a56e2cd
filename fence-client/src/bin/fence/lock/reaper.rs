//! The reaper: a second `fence` process between `fence lock` and its command, which kills the job if `fence` dies.
//!
//! It has a process group of its own, so a SIGKILL to `fence`'s group spares it. On Linux it adopts the job's orphans,
//! so every process of the job stays its descendant. If it dies, `fence` adopts the job and kills it.
//!
//! It inherits two pipes. `fence` never writes to the *lifeline*, which closes when `fence` is done or dead. The
//! *reports* are numbers, one on each line: the command's process id or its negated `errno`, then each wait status.

use std::ffi::{OsStr, OsString};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use lease_process::signals::Signals;
use nix::sys::signal::{SIGCHLD, SigSet};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::process::{Pid, WaitOptions, getpid, wait};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, Lines};
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinHandle;

use super::USER_SIGNALS;
use super::processes::{Orphans, Processes};
use crate::output::fail;

const NAME: &str = "fence";
/// The reaper's first argument. The pipes' descriptors and the command follow.
const FLAG: &str = "--reaper";

/// `fence`'s handle to its reaper. Dropping it kills the job.
#[derive(Debug)]
pub(super) struct Reaper {
    pub(super) id: Pid,
    exit: JoinHandle<io::Result<()>>,
    lifeline: Option<io::PipeWriter>,
    reports: Lines<BufReader<pipe::Receiver>>,
}

impl Reaper {
    /// Starts a reaper that runs `command`, in the environment that `prepare` sets.
    pub(super) fn start(command: &[OsString], prepare: impl FnOnce(&mut Command)) -> io::Result<Self> {
        // This comes first. If SIGCHLD stayed ignored, the system would discard the reaper's exit status.
        let children = signal(SignalKind::child())?;
        // The reaper inherits the mask.
        SigSet::from(SIGCHLD).thread_unblock()?;
        adopt_orphans()?;
        let orphans = Orphans::from_now_on();
        let (their_lifeline, lifeline) = io::pipe()?;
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
        let exit = tokio::spawn(watch(id, children, orphans));
        Ok(Self {
            id,
            exit,
            lifeline: Some(lifeline),
            reports: BufReader::new(reports).lines(),
        })
    }

    /// Waits for the next report. Fails if the reaper has died, once its job is killed.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn report(&mut self) -> io::Result<i32> {
        let line = self.reports.next_line().await?;
        let Some(number) = line.and_then(|line| line.parse().ok()) else {
            self.finish().await?;
            return Err(died());
        };
        Ok(number)
    }

    /// Lets the reaper exit. Fails if it has died earlier.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        self.lifeline = None;
        (&mut self.exit).await?
    }
}

/// Reaps this process's children until the reaper has exited, and kills the job of a reaper that has died.
async fn watch(reaper: Pid, mut children: Signal, orphans: Orphans) -> io::Result<()> {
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
    orphans.kill().await;
    Err(died())
}

/// Makes this process the parent of its orphaned descendants, where the system allows that.
fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;
    Ok(())
}

fn died() -> io::Error {
    io::Error::other("the command's parent process, `fence --reaper`, has died")
}

/// Whether `process` is the reaper of some `fence lock`.
pub(super) fn is_reaper(process: Pid) -> bool {
    let arguments = std::fs::read(format!("/proc/{}/cmdline", process.as_raw_nonzero()));
    arguments.is_ok_and(|arguments| arguments.starts_with(format!("{NAME}\0{FLAG}\0").as_bytes()))
}

/// Does the reaper's work, if this process was started as one.
pub(crate) fn run_if_reaper() -> Option<ExitCode> {
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    let [flag, lifeline, reports, program, arguments @ ..] = arguments.as_slice() else {
        return None;
    };
    if flag != FLAG {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime.and_then(|runtime| {
        let lifeline = inherit(lifeline, File::options().read(true))?;
        let reports = inherit(reports, File::options().write(true))?;
        runtime.block_on(reap(Command::new(program).args(arguments), lifeline, &reports))
    });
    Some(ended.map_or_else(|error| fail(&error.into(), 1), |()| ExitCode::SUCCESS))
}

/// Replaces an inherited descriptor with one that the command does not inherit.
fn inherit(descriptor: &OsStr, options: &OpenOptions) -> io::Result<File> {
    let descriptor: RawFd = descriptor.to_string_lossy().parse().map_err(io::Error::other)?;
    let directory = if cfg!(target_os = "linux") {
        "/proc/self/fd"
    } else {
        "/dev/fd"
    };
    let file = options.open(format!("{directory}/{descriptor}"))?;
    nix::unistd::close(descriptor)?;
    Ok(file)
}

async fn reap(command: &mut Command, lifeline: File, mut reports: &File) -> io::Result<()> {
    // A supervisor may signal every process of a service, which the reaper must survive.
    let _handled = (Signals::listen()?, Signals::listen_to(&USER_SIGNALS)?);
    let mut children = signal(SignalKind::child())?;
    let mut lifeline = pipe::Receiver::from_file(lifeline)?;
    adopt_orphans()?;
    // A report fails only if `fence` is gone, which the lifeline shows too.
    let mut report = |number: i32| drop(reports.write_all(format!("{number}\n").as_bytes()));
    let command = match command.process_group(0).spawn() {
        Ok(child) => Pid::from_child(&child),
        Err(error) => {
            report(-error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error()));
            return Ok(());
        }
    };
    report(command.as_raw_nonzero().get());
    let mut reap_children = || {
        while let Ok(Some((child, status))) = wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
            if child == command {
                report(status.as_raw());
            }
        }
    };
    let mut processes = Processes::new(getpid(), command);
    loop {
        tokio::select! {
            _ = children.recv() => reap_children(),
            _ = lifeline.read_u8() => break,
        }
        processes.forget_empty_group();
    }
    loop {
        tokio::select! {
            _ = children.recv() => reap_children(),
            () = processes.kill() => return Ok(()),
        }
    }
}
