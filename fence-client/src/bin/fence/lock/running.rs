//! The command while it runs: ends it at the loss, passes signals on, and lets nothing of it outlive the lease.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::{Lost, MultiLease};
use futures_util::future::OptionFuture;
use lease_process::signals::Signals;
use rustix::process::{Signal, kill_current_process_group};
use tokio::signal::unix::Signal as Stream;
use tokio::time::{Sleep, sleep};

use super::LockArgs;
use super::group::Group;
use super::terminal::Terminal;

/// Waits until no process of the command is left, and returns its exit code, or the loss that it was killed for.
/// `children` receives SIGCHLD.
pub(super) async fn supervise(
    mut group: Group,
    lease: &MultiLease,
    mut signals: Signals,
    mut children: Stream,
    args: &LockArgs,
) -> io::Result<Result<u8, Lost>> {
    let terminal = Terminal::open();
    if let Some(terminal) = &terminal {
        terminal.hand_to(group.id());
    }
    // It may have read from the terminal before that was its own.
    on_child(terminal.as_ref(), &group, lease);
    // Set once the command was asked to stop.
    let mut kill_at: Option<Pin<Box<Sleep>>> = None;
    let mut status: Option<ExitStatus> = None;
    let lost = loop {
        let has_ended = status.is_some();
        let may_warn = !args.term_before.is_zero() && kill_at.is_none() && !has_ended;
        // First the command's exit status, then `None` once its whole group is gone.
        let exited = async {
            if has_ended {
                group.gone().await;
                return None;
            }
            Some(group.ended().await)
        };
        let stop_signal = tokio::select! {
            biased;
            reason = lease.lost() => {
                group.signal(Signal::KILL);
                break Some(reason);
            }
            signal = signals.next() => signal,
            () = nearly_lost(lease, args.term_before), if may_warn => Signal::TERM,
            _ = children.recv() => {
                on_child(terminal.as_ref(), &group, lease);
                continue;
            }
            Some(()) = OptionFuture::from(kill_at.as_mut()) => {
                kill_at = None;
                group.signal(Signal::KILL);
                continue;
            }
            exited = exited => {
                let Some(exited) = exited else { break None };
                status = Some(exited?);
                // What it left behind would go on without the lease.
                Signal::TERM
            }
        };
        group.signal(stop_signal);
        // A stopped process handles no signal until it is continued.
        group.signal(Signal::CONT);
        kill_at.get_or_insert_with(|| Box::pin(sleep(args.kill_after)));
    };
    if status.is_none() {
        group.ended().await?;
        group.gone().await;
    }
    if let Some(terminal) = &terminal {
        terminal.take_back(group.id());
    }
    Ok(lost.map_or(Ok(status.map_or(0, code_of)), Err))
}

/// A command that is stopped at its terminal stops this process too, as the shell expects. So nobody renews the lease
/// meanwhile, and it is looked at before the command goes on.
fn on_child(terminal: Option<&Terminal>, group: &Group, lease: &MultiLease) {
    let Some(terminal) = terminal else {
        return;
    };
    let Some(signal) = group.stopped_by() else {
        return;
    };
    let wants_terminal = [Signal::TTIN.as_raw(), Signal::TTOU.as_raw()].contains(&signal);
    if !(wants_terminal && terminal.hand_to(group.id())) {
        terminal.take_back(group.id());
        if let Err(error) = kill_current_process_group(Signal::TSTP) {
            tracing::error!(%error, "cannot suspend fence along with the command");
        }
        // Here it stands until somebody continues it.
        if lease.check().is_err() {
            return;
        }
        terminal.hand_to(group.id());
    }
    group.signal(Signal::CONT);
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
