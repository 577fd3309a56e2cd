//! The terminal belongs to one process group at a time: to the command while it runs, so that it can be typed to.

use std::fs::File;

use nix::sys::signal::{SigSet, Signal};
use rustix::process::Pid;
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::processes::own_group;

/// The terminal of this process.
#[derive(Debug)]
pub(super) struct Terminal(File);

impl Terminal {
    /// `None` where there is none, as under cron.
    pub(super) fn open() -> Option<Self> {
        let tty = File::options().read(true).write(true).open("/dev/tty");
        tty.ok().map(Self)
    }

    /// Gives it to another group if it is ours; whether that group has it now.
    pub(super) fn hand_to(&self, group: Pid) -> bool {
        own_group().is_some_and(|own| self.pass(own, group))
    }

    /// Takes it from a group that has it.
    pub(super) fn take_back(&self, group: Pid) {
        if let Some(own) = own_group() {
            self.pass(group, own);
        }
    }

    fn pass(&self, from: Pid, to: Pid) -> bool {
        match tcgetpgrp(&self.0) {
            Ok(has) if has == from => {}
            other => return other == Ok(to),
        }
        // Who does not have the terminal is stopped for taking it, unless it blocks that signal.
        let mut blocked = SigSet::empty();
        blocked.add(Signal::SIGTTOU);
        let was_blocked = blocked.thread_block().is_ok();
        let passed = tcsetpgrp(&self.0, to);
        if was_blocked && let Err(error) = blocked.thread_unblock() {
            tracing::error!(%error, "cannot unblock SIGTTOU");
        }
        if let Err(error) = &passed {
            tracing::debug!(%error, "cannot change the foreground process group");
        }
        passed.is_ok()
    }
}
