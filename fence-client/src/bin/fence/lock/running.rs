//! The command while it runs: ends it at the loss, passes signals on, and lets nothing of it outlive the lease.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::{Lost, MultiLease};
use futures_util::future::OptionFuture;
use rustix::process::{Signal, kill_current_process_group};
use tokio::signal::unix::Signal as Stream;
use tokio::time::{Sleep, sleep};

use super::group::Group;
use super::signals::{Signals, exit_code};
use super::terminal::Terminal;

/// How a command ended.
#[derive(Debug)]
pub(super) enum Stopped {
    /// It and all its processes ended under the lease; the code to end with.
    Ended(u8),
    /// It was killed, since the lease was lost.
    Lost(Lost),
}

/// A command under a lease.
#[derive(Debug)]
pub(super) struct Running {
    group: Group,
    signals: Signals,
    /// Children that stop, among others.
    children: Stream,
    terminal: Option<Terminal>,
    term_before: Duration,
    kill_after: Duration,
    /// Set once it was asked to stop.
    kill_at: Option<Pin<Box<Sleep>>>,
    /// Once the command itself has ended.
    status: Option<ExitStatus>,
}

impl Running {
    /// Cannot fail: nobody would end the command.
    pub(super) fn new(
        group: Group,
        signals: Signals,
        children: Stream,
        term_before: Duration,
        kill_after: Duration,
    ) -> Self {
        let terminal = Terminal::open();
        if let Some(terminal) = &terminal {
            terminal.hand_to(group.id());
        }
        Self {
            group,
            signals,
            children,
            terminal,
            term_before,
            kill_after,
            kill_at: None,
            status: None,
        }
    }

    /// Waits until nothing of the command is left.
    pub(super) async fn until_it_ends(mut self, lease: &MultiLease) -> io::Result<Stopped> {
        // It may have read from the terminal before that was its own.
        self.on_child(lease);
        let lost = loop {
            let has_ended = self.status.is_some();
            let may_warn = !self.term_before.is_zero() && self.kill_at.is_none() && !has_ended;
            // First the command's exit status, then `None` once its whole group is gone.
            let exited = async {
                if has_ended {
                    self.group.gone().await;
                    return None;
                }
                Some(self.group.ended().await)
            };
            tokio::select! {
                biased;
                reason = lease.lost() => {
                    self.group.signal(Signal::KILL);
                    break Some(reason);
                }
                signal = self.signals.next() => self.ask_to_stop(signal),
                () = nearly_lost(lease, self.term_before), if may_warn => self.ask_to_stop(Signal::TERM),
                _ = self.children.recv() => self.on_child(lease),
                Some(()) = OptionFuture::from(self.kill_at.as_mut()) => {
                    self.kill_at = None;
                    self.group.signal(Signal::KILL);
                }
                status = exited => {
                    let Some(status) = status else { break None };
                    self.status = Some(status?);
                    // What it left behind would go on without the lease.
                    self.ask_to_stop(Signal::TERM);
                }
            }
        };
        if self.status.is_none() {
            self.status = Some(self.group.ended().await?);
            self.group.gone().await;
        }
        if let Some(terminal) = &self.terminal {
            terminal.take_back(self.group.id());
        }
        Ok(match lost {
            Some(reason) => Stopped::Lost(reason),
            None => Stopped::Ended(self.status.map_or(0, code_of)),
        })
    }

    /// Sends a signal that can be answered, and a time by which it must have worked.
    fn ask_to_stop(&mut self, signal: Signal) {
        self.group.signal(signal);
        // It may be stopped, and then hears nothing.
        self.group.signal(Signal::CONT);
        if self.kill_at.is_none() {
            self.kill_at = Some(Box::pin(sleep(self.kill_after)));
        }
    }

    /// A command that is stopped at its terminal stops this process too, as the shell expects. So nobody renews the lease
    /// meanwhile, and it is looked at before the command goes on.
    fn on_child(&self, lease: &MultiLease) {
        let Some(terminal) = &self.terminal else {
            return;
        };
        let Some(signal) = self.group.stopped_by() else {
            return;
        };
        let wants_terminal = [Signal::TTIN, Signal::TTOU]
            .iter()
            .any(|wants| wants.as_raw() == signal);
        if !(wants_terminal && terminal.hand_to(self.group.id())) {
            terminal.take_back(self.group.id());
            if let Err(error) = kill_current_process_group(Signal::TSTP) {
                tracing::error!(%error, "cannot suspend fence along with the command");
            }
            // Here it stands until somebody continues it.
            if lease.check().is_err() {
                return;
            }
            terminal.hand_to(self.group.id());
        }
        self.group.signal(Signal::CONT);
    }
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
