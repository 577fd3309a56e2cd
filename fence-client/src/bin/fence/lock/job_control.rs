//! Makes `fence` and its job act on a terminal as one job of the shell.

use std::future::pending;
use std::io;
use std::time::Duration;

use fence_client::MultiLease;
use nix::sys::signal::SIGTSTP;
use rustix::process::{Signal, kill_current_process_group};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::job::Job;
use super::terminal::{Terminal, is_in_a_pipeline};

/// The signals that stop a process which uses the terminal from the background.
const WANTS_TERMINAL: [Signal; 2] = [Signal::TTIN, Signal::TTOU];
/// The reaper is notified only of the command's own stops. Under `timeout`, only the command's child stops.
const FIND_STOPS_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct JobControl {
    terminal: Option<Terminal>,
    searches: Interval,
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
        if let Some(terminal) = terminal.as_ref().filter(|_| !is_in_a_pipeline()) {
            terminal.hand_to(job.command);
        }
        let mut searches = interval(FIND_STOPS_EVERY);
        searches.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self { terminal, searches })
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

    pub(super) fn on_event(&self, event: Event, job: &Job) {
        let Some(terminal) = &self.terminal else {
            return;
        };
        match event {
            // If the command stops, `on_stop` follows.
            Event::SuspendKey => job.processes.signal_group(Signal::TSTP),
            Event::PipelineWantsTerminal => {
                if terminal.take_back(job.command) {
                    let _ = kill_current_process_group(Signal::CONT);
                }
            }
            Event::TimeToFindStops => {
                if !terminal.belongs_to(job.command)
                    && waits_for_terminal(job)
                    && terminal.hand_to(job.command)
                {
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
        let wish = WANTS_TERMINAL.into_iter().find(|wish| wish.as_raw() == signal);
        if !(wish.is_some() && terminal.hand_to(job.command)) {
            let gets_terminal = wish.is_some() || terminal.belongs_to(job.command) || !is_in_a_pipeline();
            job.processes.signal_other_groups(Signal::STOP);
            terminal.take_back(job.command);
            // An enclosing `fence` or shell learns the cause from the signal.
            terminal.suspend(wish.unwrap_or(Signal::TSTP));
            if lease.check().is_err() {
                return;
            }
            if gets_terminal {
                terminal.hand_to(job.command);
            }
        }
        job.processes.signal(Signal::CONT);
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
