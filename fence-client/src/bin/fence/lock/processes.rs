//! The processes of a job: every descendant of the reaper, except a daemon.
//!
//! A *daemon* is a process of another session that the reaper has adopted, with its descendants. `su -c JOB` starts a
//! session too, but waits for `JOB`, so the reaper adopts that only once `su` is killed. The daemons are therefore fixed
//! before the first signal. Without Linux's `/proc`, the job is the command's process group.

use std::time::Duration;

use nix::unistd::{getpgrp, getsid};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, test_kill_process,
    test_kill_process_group, waitpid,
};
use tokio::time::sleep;

use super::process::{ARE_VISIBLE, Process, children};
use super::reaper::is_reaper;

/// Only a process's parent is notified of its exit, so the job is polled.
const POLL_EVERY: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct Processes {
    reaper: Pid,
    /// The command's group, until it is empty and its id can be reused.
    group: Option<Pid>,
    /// The reaper's children that are daemons, once they are fixed.
    daemons: Option<Vec<Pid>>,
}

impl Processes {
    pub(super) const fn new(reaper: Pid, command: Pid) -> Self {
        Self {
            reaper,
            group: Some(command),
            daemons: None,
        }
    }

    /// Returns the daemons. The first call fixes them, so that no later orphan leaves the job.
    pub(super) fn fix_daemons(&mut self) -> &[Pid] {
        self.daemons.get_or_insert_with(|| {
            let adopted = children(self.reaper).into_iter().filter(is_in_another_session);
            adopted.map(|daemon| daemon.id).collect()
        })
    }

    /// Takes the daemons that `fence` has fixed, unless they are fixed already.
    pub(super) fn accept_daemons(&mut self, daemons: Vec<Pid>) {
        self.daemons.get_or_insert(daemons);
    }

    /// The job's processes that have not exited.
    pub(super) fn list(&self) -> Vec<Process> {
        descendants(self.children_of_the_reaper(), |_| true)
    }

    /// Signals the whole job. A nested `fence lock` stops, continues and signals its own job, so only SIGKILL reaches that.
    pub(super) fn signal(&self, signal: Signal) {
        self.signal_other_groups(signal);
        self.signal_group(signal);
    }

    /// Signals the command's group, as a terminal does. Unlike a list, a group cannot miss a new process.
    pub(super) fn signal_group(&self, signal: Signal) {
        if let Some(group) = self.group {
            // It may have just become empty.
            let _ = kill_process_group(group, signal);
        }
    }

    /// Signals the processes that a terminal's keys do not reach.
    pub(super) fn signal_other_groups(&self, signal: Signal) {
        let is_reached = |process: &Process| signal == Signal::KILL || !is_reaper(process.id);
        for process in descendants(self.children_of_the_reaper(), is_reached) {
            if self.group.is_none() || process.group != self.group {
                let _ = kill_process(process.id, signal);
            }
        }
    }

    /// Sends SIGKILL until no process is left, because one may fork between a search and the signal. Returns the
    /// processes that this user may not signal.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn kill(&mut self) -> Vec<Process> {
        self.fix_daemons();
        loop {
            self.forget_empty_group();
            self.signal(Signal::KILL);
            if self.has_none(may_be_signalled) {
                return self.list();
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// Waits until no process is left.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn gone(&mut self) {
        while !self.has_none(|_| true) {
            sleep(POLL_EVERY).await;
        }
    }

    pub(super) fn forget_empty_group(&mut self) {
        self.group = self.group.filter(|group| test_kill_process_group(*group).is_ok());
    }

    fn has_none(&mut self, counts: impl Fn(&Process) -> bool) -> bool {
        self.forget_empty_group();
        if !*ARE_VISIBLE {
            return self.group.is_none();
        }
        // A search is not atomic, and can miss a process whose parent exits meanwhile. The next one finds it.
        (0..2).all(|_| !self.list().iter().any(&counts))
    }

    fn children_of_the_reaper(&self) -> Vec<Process> {
        let mut children = children(self.reaper);
        children.retain(|child| match &self.daemons {
            Some(daemons) => !daemons.contains(&child.id),
            None => !is_in_another_session(child),
        });
        children
    }
}

/// The processes of a job that `fence` has adopted, because their reaper has died.
///
/// They cannot be told from the orphan of an inherited child, if that orphan is in a new group.
#[derive(Debug)]
pub(super) struct Orphans {
    /// The groups that are not part of the job: `fence`'s own, and those of the children that it inherited through `exec`.
    other_groups: Vec<Option<Pid>>,
}

impl Orphans {
    pub(super) fn from_now_on() -> Self {
        // A child that starts a group later gives it its own id.
        let inherited = children(getpid()).into_iter();
        let groups = inherited.flat_map(|child| [child.group, Some(child.id)]);
        Self {
            other_groups: groups.chain([own_group()]).collect(),
        }
    }

    /// Kills them as their reaper would have, with `fence` in its place.
    pub(super) async fn kill(&self) {
        let is_spared =
            |child: &Process| is_in_another_session(child) || self.other_groups.contains(&child.group);
        let spared = children(getpid()).into_iter().filter(is_spared);
        let mut job = Processes {
            reaper: getpid(),
            group: None,
            daemons: Some(spared.map(|child| child.id).collect()),
        };
        job.kill().await;
        for child in job.children_of_the_reaper() {
            let _ = waitpid(Some(child.id), WaitOptions::NOHANG);
        }
    }
}

/// These processes and their descendants, without zombies, and without the subtrees whose root fails `is_entered`.
fn descendants(mut unvisited: Vec<Process>, is_entered: impl Fn(&Process) -> bool) -> Vec<Process> {
    let mut found = Vec::new();
    while let Some(process) = unvisited.pop() {
        if !process.is_zombie && is_entered(&process) {
            unvisited.extend(children(process.id));
            found.push(process);
        }
    }
    found
}

fn may_be_signalled(process: &Process) -> bool {
    test_kill_process(process.id) != Err(Errno::PERM)
}

fn is_in_another_session(process: &Process) -> bool {
    getsid(None).is_ok_and(|own| process.session != Pid::from_raw(own.as_raw()))
}

/// This process's group, unless that belongs to an enclosing PID namespace.
pub(super) fn own_group() -> Option<Pid> {
    Pid::from_raw(getpgrp().as_raw())
}
