//! On a terminal, the command stays in the process group of `fence`, so the shell and the keys treat both as one job.
//!
//! Without `/proc`, only a group identifies the job. The command then has its own, which borrows the terminal.

use std::fs::File;

use nix::sys::signal::{SIGTTOU, SigSet};
use rustix::process::{Pid, Signal, kill_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::process::ARE_VISIBLE;
use super::processes::own_group;

/// The terminal of this process.
#[derive(Debug)]
pub(super) struct Terminal(File);

impl Terminal {
    /// `None` where there is none, as under cron.
    pub(super) fn open() -> Option<Self> {
        File::open("/dev/tty").ok().map(Self)
    }

    /// The group of `fence`, if the command can stay in it.
    pub(super) fn shared_group(&self) -> Option<Pid> {
        own_group().filter(|_| *ARE_VISIBLE)
    }

    /// Whether a key sends this signal to `fence`, and so to the command too.
    pub(super) fn is_key(&self, signal: Signal) -> bool {
        [Signal::INT, Signal::QUIT].contains(&signal)
            && self.shared_group().is_some_and(|group| self.belongs_to(group))
    }

    /// Gives the terminal to a command with a group of its own, if `fence` has it.
    pub(super) fn lend(&self, command: Pid) -> Option<Loan<'_>> {
        let lender = own_group().filter(|own| self.shared_group().is_none() && self.belongs_to(*own))?;
        tcsetpgrp(&self.0, command).ok()?;
        let loan = Loan {
            terminal: self,
            lender,
            borrower: command,
        };
        // It has stopped if it has already tried to read.
        loan.resume();
        Some(loan)
    }

    fn belongs_to(&self, group: Pid) -> bool {
        tcgetpgrp(&self.0) == Ok(group)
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
        // A process in the background may take the terminal only while it blocks SIGTTOU.
        if self.terminal.belongs_to(self.borrower) && SigSet::from(SIGTTOU).thread_block().is_ok() {
            let _ = tcsetpgrp(&self.terminal.0, self.lender);
        }
    }
}
