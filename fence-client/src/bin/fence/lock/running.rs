//! The command while it runs: ends it at the loss, passes signals on, and lets nothing of it outlive the lease.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::{Lost, MultiLease};
use futures_util::future::OptionFuture;
use lease_process::signals::Signals;
use rustix::process::{Signal, kill_current_process_group, kill_process};
use tokio::time::{Sleep, sleep};

use super::LockArgs;
use super::job::Job;
use super::terminal::Terminal;

/// Waits until no process of the job is left, and returns the command's exit code, or the loss that it was killed for.
pub(super) async fn supervise(
    mut job: Job,
    lease: &MultiLease,
    mut signals: Signals,
    mut user_signals: Signals,
    args: &LockArgs,
) -> io::Result<Result<u8, Lost>> {
    let terminal = Terminal::open();
    if let Some(terminal) = &terminal {
        terminal.hand_to(job.command);
    }
    // Set once the command was asked to stop.
    let mut kill_at: Option<Pin<Box<Sleep>>> = None;
    let mut status: Option<ExitStatus> = None;
    let lost = loop {
        let has_ended = status.is_some();
        let may_warn = !args.term_before.is_zero() && kill_at.is_none() && !has_ended;
        // The command's stops and its exit status, then `None` once the whole job is gone.
        let changed = async {
            if has_ended {
                job.processes.gone().await;
                return None;
            }
            Some(job.status().await)
        };
        let stop_signal = tokio::select! {
            biased;
            reason = lease.lost() => {
                kill(&mut job).await;
                break Ok(Some(reason));
            }
            signal = signals.next() => signal,
            signal = user_signals.next(), if !has_ended => {
                // It may have just exited.
                let _ = kill_process(job.command, signal);
                continue;
            }
            () = nearly_lost(lease, args.term_before), if may_warn => Signal::TERM,
            Some(()) = OptionFuture::from(kill_at.as_mut()) => {
                kill_at = None;
                kill(&mut job).await;
                continue;
            }
            changed = changed => {
                let changed = match changed {
                    Some(Ok(changed)) => changed,
                    Some(Err(error)) => break Err(error),
                    None => break Ok(None),
                };
                if let Some(signal) = changed.stopped_signal() {
                    on_stop(signal, terminal.as_ref(), &job, lease);
                    continue;
                }
                status = Some(changed);
                // What it left behind would go on without the lease.
                Signal::TERM
            }
        };
        job.processes.signal(stop_signal);
        // A stopped process handles no signal until it is continued.
        job.processes.signal(Signal::CONT);
        kill_at.get_or_insert_with(|| Box::pin(sleep(args.kill_after)));
    };
    if let Some(terminal) = &terminal {
        terminal.take_back(job.command);
    }
    let lost = lost?;
    job.finish().await?;
    Ok(lost.map_or(Ok(status.map_or(0, code_of)), Err))
}

async fn kill(job: &mut Job) {
    // This logs a process that cannot be killed, which the repeats do not.
    job.processes.signal(Signal::KILL);
    job.processes.kill().await;
}

/// A command that is stopped at its terminal stops this process too, as the shell expects. Nothing renews the lease
/// meanwhile, so the whole job stops, and the lease is checked before it continues.
fn on_stop(signal: i32, terminal: Option<&Terminal>, job: &Job, lease: &MultiLease) {
    let Some(terminal) = terminal else {
        return;
    };
    let wants_terminal = [Signal::TTIN.as_raw(), Signal::TTOU.as_raw()].contains(&signal);
    if !(wants_terminal && terminal.hand_to(job.command)) {
        job.processes.stop_other_groups();
        terminal.take_back(job.command);
        if let Err(error) = kill_current_process_group(Signal::TSTP) {
            tracing::error!(%error, "cannot suspend fence along with the command");
        }
        // The process is paused here until it gets SIGCONT.
        if lease.check().is_err() {
            return;
        }
        terminal.hand_to(job.command);
    }
    job.processes.signal(Signal::CONT);
}

/// Waits until the lease has at most `left` left, which renewals put off.
async fn nearly_lost(lease: &MultiLease, left: Duration) {
    loop {
        let more = lease.remaining().saturating_sub(left);
        if more.is_zero() {
            return;
        }
        sleep(more).await;
    }
}

fn code_of(status: ExitStatus) -> u8 {
    match (status.code(), status.signal()) {
        (Some(code), _) => u8::try_from(code).unwrap_or(u8::MAX),
        (None, Some(signal)) => exit_code(signal),
        (None, None) => u8::MAX,
    }
}

/// The exit code that a shell reports for a command killed by `signal`.
pub(super) fn exit_code(signal: i32) -> u8 {
    u8::try_from(signal).map_or(u8::MAX, |signal| signal.saturating_add(128))
}
