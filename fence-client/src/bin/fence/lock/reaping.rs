//! The reaper's own side: it starts the command, reaps the job, and kills it at the deadline or when `fence` is gone.

use std::ffi::{OsStr, OsString};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::time::Duration;

use fence_client::host_time;
use lease_process::signals::Signals;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, setpgid, setsid, wait};
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::USER_SIGNALS;
use super::messages::{Inbox, Order, Report, send, to_raw};
use super::process::names;
use super::processes::Processes;
use super::reaper::{FLAG, adopt_orphans};
use crate::output::{fail, write_note};

/// Timers are paused while the host is suspended, so the clock is read at least this often.
const READ_CLOCK_EVERY: Duration = Duration::from_millis(100);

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
        runtime.block_on(reap(program, arguments, lifeline, &reports))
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

/// Starts the command in `group`, or else in a new group.
fn start(program: &OsStr, arguments: &[OsString], group: Option<Pid>) -> io::Result<Pid> {
    let spawn = |command: &mut Command| {
        command
            .args(arguments)
            .process_group(group.map_or(0, to_raw))
            .spawn()
    };
    let child = match spawn(&mut Command::new(program)) {
        // As under `execvp`, a shell runs a script that has no `#!` line.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => spawn(
            Command::new("/bin/sh")
                .args(["-c", r#"exec "$0" "$@""#])
                .arg(program),
        ),
        spawned => spawned,
    }?;
    if group.is_some() {
        // The system ignores Ctrl-Z where no shell could resume the group, as under `ssh -t`. It would take a parent in
        // another group of the session for that shell. The leader of a group cannot start a session.
        let _ = setpgid(None, group).and_then(|()| setsid());
    }
    Ok(Pid::from_child(&child))
}

async fn reap(program: &OsStr, arguments: &[OsString], lifeline: File, reports: &File) -> io::Result<()> {
    // A supervisor may signal every process of a service, which the reaper must survive.
    let _handled = (Signals::listen()?, Signals::listen_to(&USER_SIGNALS)?);
    let mut children = signal(SignalKind::child())?;
    let mut orders = Inbox::new(pipe::Receiver::from_file(lifeline)?);
    adopt_orphans()?;
    let Some(Order::Start { group, mut deadline }) = orders.next().await else {
        return Ok(());
    };
    let mut processes = Processes::new(getpid());
    let command = match start(program, arguments, group.and_then(Pid::from_raw)) {
        Ok(command) => command,
        Err(error) => {
            let errno = error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error());
            send(reports, &Report::NotStarted(errno));
            return Ok(());
        }
    };
    send(reports, &Report::Started(to_raw(command)));
    let reap_children = || {
        while let Ok(Some((child, status))) = wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
            if child == command {
                send(reports, &Report::Status(status.as_raw()));
            }
        }
    };
    processes.group = group.is_none().then_some(command);
    let is_abandoned = loop {
        tokio::select! {
            // If this process was paused, a later deadline may be waiting.
            biased;
            order = orders.next() => match order {
                Some(Order::Deadline(next)) => deadline = deadline.max(next),
                Some(Order::Sessions(ids)) => processes.sessions.extend(ids.into_iter().map(Pid::from_raw)),
                Some(Order::Start { .. }) | None => break true,
            },
            () = wait_until(deadline) => {
                send(reports, &Report::Expired);
                processes.signal_group(Signal::STOP);
                break false;
            }
            _ = children.recv() => reap_children(),
        }
        processes.forget_empty_group();
    };
    // `fence` reports a kill at the deadline, and closes the lifeline early only if it dies.
    let mut unreported = if is_abandoned {
        processes.list()
    } else {
        Vec::new()
    };
    let survivors = loop {
        tokio::select! {
            _ = children.recv() => reap_children(),
            survivors = processes.kill() => break survivors,
        }
    };
    reap_children();
    send(reports, &Report::Survivors(names(&survivors)));
    unreported.retain(|process| survivors.iter().all(|survivor| survivor.id != process.id));
    if !unreported.is_empty() {
        let killed = names(&unreported).join(", ");
        write_note(&format!(
            "fence: fence lock has died, so its job was killed: {killed}\n"
        ));
    }
    Ok(())
}

/// Always sleeps first, so that the runtime has seen every order that was sent before the deadline.
async fn wait_until(deadline: Duration) {
    loop {
        let left = deadline.saturating_sub(host_time());
        sleep(left.clamp(Duration::from_millis(1), READ_CLOCK_EVERY)).await;
        if left.is_zero() {
            return;
        }
    }
}
