//! On a terminal, the command stays in the process group of `fence`, so the shell and the keys treat both as one job.
//!
//! Without `/proc`, only a group identifies the job. The command then has its own, which borrows the terminal.

use std::fs::File;

use nix::sys::signal::{SIGTTOU, SigSet};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::process::{ARE_VISIBLE, Process};
use super::processes::own_group;

/// The terminal of this process.
#[derive(Debug)]
pub(super) struct Terminal {
    device: File,
    first_foreground: Option<Pid>,
}

impl Terminal {
    /// `None` where there is none, as under cron.
    pub(super) fn open() -> Option<Self> {
        let device = File::open("/dev/tty").ok()?;
        Some(Self {
            first_foreground: tcgetpgrp(&device).ok(),
            device,
        })
    }

    /// The group of `fence`, if the command can stay in it.
    pub(super) fn shared_group(&self) -> Option<Pid> {
        own_group().filter(|_| *ARE_VISIBLE)
    }

    /// Whether a key sends this signal to `fence`, and to the command too.
    pub(super) fn is_key(&self, signal: Signal, command: Pid) -> bool {
        // If the key has ended the calling script, the shell may already have taken the terminal back.
        let has_keys = |group: &Pid| self.first_foreground == Some(*group) || self.belongs_to(*group);
        // `timeout` leaves the group.
        let has_command = |group| Process::read(command).is_none_or(|it| it.group == Some(group));
        [Signal::INT, Signal::QUIT].contains(&signal)
            && self.shared_group().filter(has_keys).is_some_and(has_command)
    }

    /// Takes the terminal back from a group that no longer exists, such as that of an interactive shell that was killed.
    pub(super) fn reclaim(&self) {
        let is_gone = |group| test_kill_process_group(group) == Err(Errno::SRCH);
        if let Some(own) = own_group().filter(|own| self.first_foreground == Some(*own))
            && tcgetpgrp(&self.device).is_ok_and(is_gone)
        {
            self.give_to(own);
        }
    }

    /// Gives the terminal to a command with a group of its own, if `fence` has it.
    pub(super) fn lend(&self, command: Pid) -> Option<Loan<'_>> {
        let lender = own_group().filter(|own| self.shared_group().is_none() && self.belongs_to(*own))?;
        tcsetpgrp(&self.device, command).ok()?;
        let loan = Loan {
            terminal: self,
            lender,
            borrower: command,
        };
        // It has stopped if it has already tried to read.
        loan.resume();
        Some(loan)
    }

    fn give_to(&self, group: Pid) {
        // A process in the background may take the terminal only while it blocks SIGTTOU.
        if SigSet::from(SIGTTOU).thread_block().is_ok() {
            let _ = tcsetpgrp(&self.device, group);
        }
    }

    fn belongs_to(&self, group: Pid) -> bool {
        tcgetpgrp(&self.device) == Ok(group)
    }
}

/// Takes the terminal back when it is dropped.
#[derive(Debug)]
pub(super) struct Loan<'a> {
    terminal: &'a Terminal,
    lender: Pid,
    borrower: Pid,
}

impl Loan<'_> {
    /// Continues the command's group, which the shell does not know.
    pub(super) fn resume(&self) {
        let _ = kill_process_group(self.borrower, Signal::CONT);
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        if self.terminal.belongs_to(self.borrower) {
            self.terminal.give_to(self.lender);
        }
    }
}
