//! Makes `fence` and its job act on a terminal as one job of the shell.

use std::future::pending;
use std::io;
use std::time::Duration;

use fence_client::MultiLease;
use nix::sys::signal::SIGTSTP;
use rustix::process::{Signal, kill_current_process_group};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::job::Job;
use super::terminal::{Terminal, is_shared};

/// The signals that stop a process which uses the terminal from the background.
const WANTS_TERMINAL: [Signal; 2] = [Signal::TTIN, Signal::TTOU];
/// The reaper is notified only of the command's own stops. Under `timeout`, only the command's child stops.
const FIND_STOPS_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct JobControl {
    terminal: Option<Terminal>,
    searches: Interval,
    /// A Ctrl-Z was passed on, and the command has not stopped yet.
    is_suspending: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Event {
    /// Ctrl-Z, while `fence`'s group has the terminal.
    SuspendKey,
    /// Another process of `fence`'s group, such as a pager, has used the terminal.
    PipelineWantsTerminal,
    TimeToFindStops,
}

impl JobControl {
    pub(super) fn start(job: &Job) -> io::Result<Self> {
        let terminal = Terminal::open()?;
        if let Some(terminal) = terminal.as_ref().filter(|_| !is_shared()) {
            terminal.hand_to(job.command);
        }
        let mut searches = interval(FIND_STOPS_EVERY);
        searches.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self {
            terminal,
            searches,
            is_suspending: false,
        })
    }

    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        let Some(terminal) = &mut self.terminal else {
            return pending().await;
        };
        tokio::select! {
            Some(signal) = terminal.stop_signal() => match signal == SIGTSTP {
                true => Event::SuspendKey,
                false => Event::PipelineWantsTerminal,
            },
            _ = self.searches.tick() => Event::TimeToFindStops,
        }
    }

    pub(super) fn on_event(&mut self, event: Event, job: &Job) {
        let Some(terminal) = &self.terminal else {
            return;
        };
        match event {
            // If the command stops, `on_stop` follows.
            Event::SuspendKey => {
                self.is_suspending = true;
                job.processes.signal_group(Signal::TSTP);
            }
            Event::PipelineWantsTerminal => {
                if terminal.take_back(job.command) {
                    let _ = kill_current_process_group(Signal::CONT);
                }
            }
            Event::TimeToFindStops => {
                if terminal.is_ours() && waits_for_terminal(job) && terminal.hand_to(job.command) {
                    job.processes.signal_group(Signal::CONT);
                }
            }
        }
    }

    /// A command that is stopped at its terminal stops this process too, as the shell expects. Nothing renews the lease
    /// meanwhile, so the whole job stops, and the lease is checked before it continues.
    pub(super) fn on_stop(&mut self, signal: i32, job: &Job, lease: &MultiLease) {
        let Some(terminal) = &mut self.terminal else {
            return;
        };
        let is_by_key = std::mem::take(&mut self.is_suspending);
        // `su` and `sudo` pass on their child's stop as SIGSTOP. Without the terminal or Ctrl-Z, the child has asked for it.
        let is_relayed = signal == Signal::STOP.as_raw() && !is_by_key && terminal.is_ours();
        let wish = WANTS_TERMINAL.into_iter().find(|wish| wish.as_raw() == signal);
        let wish = wish.or(is_relayed.then_some(Signal::TTIN));
        if !(wish.is_some() && terminal.hand_to(job.command)) {
            let gets_terminal = wish.is_some() || terminal.belongs_to(job.command) || !is_shared();
            job.processes.signal_other_groups(Signal::STOP);
            terminal.take_back(job.command);
            if is_by_key {
                terminal.suspend();
            } else {
                // An enclosing `fence` or shell learns the cause from the signal.
                terminal.suspend_group(wish.unwrap_or(Signal::TSTP));
            }
            if lease.check().is_err() {
                return;
            }
            if gets_terminal {
                terminal.hand_to(job.command);
            }
        }
        job.processes.signal(Signal::CONT);
    }

    /// Whether a signal is one that the terminal's keys send, while they reach `fence` instead of the job.
    pub(super) fn is_key(&self, signal: Signal) -> bool {
        [Signal::INT, Signal::QUIT].contains(&signal) && self.terminal.as_ref().is_some_and(Terminal::is_ours)
    }

    pub(super) fn finish(self, job: &Job) {
        if let Some(terminal) = &self.terminal {
            terminal.take_back(job.command);
        }
    }
}

fn waits_for_terminal(job: &Job) -> bool {
    let processes = job.processes.list().into_iter();
    processes
        .filter(|process| process.group == Some(job.command))
        .filter_map(|process| process.stopped_by)
        .any(|signal| WANTS_TERMINAL.contains(&signal))
}
