//! The processes of a job: every descendant of the reaper, except a daemon.
//!
//! A *daemon* is a process that the reaper has adopted and that is in none of the job's sessions, with its descendants.
//! At first the job has only the session of `fence`. `su -c JOB` starts another and waits for `JOB`, which a signal to
//! `su` can orphan. The sessions of the job's processes are therefore added before each signal.
//!
//! Without Linux's `/proc`, the job is the command's process group.

use std::collections::HashSet;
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

/// Only a process's parent is notified of its exit, so the job is polled. The pause grows during a long wait.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Processes {
    reaper: Pid,
    /// The command's own group, if it has one, until that is empty and its id can be reused.
    pub(super) group: Option<Pid>,
    /// The job's sessions.
    pub(super) sessions: HashSet<Option<Pid>>,
    /// The reaper's children that are not the job. They are fixed when killing begins, so that no process escapes it.
    spared: Option<Vec<Pid>>,
}

impl Processes {
    pub(super) fn new(reaper: Pid) -> Self {
        let own_session = getsid(None).ok().and_then(|own| Pid::from_raw(own.as_raw()));
        Self {
            reaper,
            group: None,
            sessions: HashSet::from([own_session]),
            spared: None,
        }
    }

    /// Adds the sessions of the job's processes. Zombies count, because Ctrl-C can end the shell of `su` before this call.
    pub(super) fn add_sessions(&mut self) {
        let processes = descendants(self.children_of_the_reaper(), |_| true);
        self.sessions
            .extend(processes.iter().map(|process| process.session));
    }

    /// The job's processes that have not exited.
    pub(super) fn list(&self) -> Vec<Process> {
        let mut processes = descendants(self.children_of_the_reaper(), |_| true);
        processes.retain(|process| !process.is_zombie);
        processes
    }

    /// Signals the whole job. A nested `fence lock` signals its own job, so only SIGKILL reaches that.
    pub(super) fn signal(&self, signal: Signal) {
        let is_reached = |process: &Process| signal == Signal::KILL || !is_reaper(process.id);
        let processes = descendants(self.children_of_the_reaper(), is_reached);
        // Parents come first, or a script could see its child die and start its next step.
        self.signal_group(signal);
        for process in processes {
            if self.group.is_none() || process.group != self.group {
                let _ = kill_process(process.id, signal);
            }
        }
    }

    /// Signals the command's own group, if it has one. Unlike a list, a group cannot miss a new process.
    pub(super) fn signal_group(&self, signal: Signal) {
        if let Some(group) = self.group {
            // It may have just become empty.
            let _ = kill_process_group(group, signal);
        }
    }

    /// Sends SIGKILL until no process is left, because one may fork between a search and the signal. Returns the
    /// processes that this user may not signal.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn kill(&mut self) -> Vec<Process> {
        if self.spared.is_none() {
            self.add_sessions();
            self.spare(|_| false);
        }
        loop {
            self.forget_empty_group();
            self.signal(Signal::KILL);
            if self.has_none(may_be_signalled) {
                return self.list();
            }
            sleep(PAUSE_MIN).await;
        }
    }

    /// Kills the job after the reaper has died, and `fence` has adopted its children.
    pub(super) async fn kill_orphans(&mut self, bystanders: &Bystanders) {
        self.reaper = getpid();
        self.spare(|child| bystanders.include(child));
        self.kill().await;
        for child in self.children_of_the_reaper() {
            let _ = waitpid(Some(child.id), WaitOptions::NOHANG);
        }
    }

    /// Fixes the spared children: the daemons and the bystanders.
    fn spare(&mut self, is_bystander: impl Fn(&Process) -> bool) {
        let is_spared = |child: &Process| !self.sessions.contains(&child.session) || is_bystander(child);
        let spared = children(self.reaper).into_iter().filter(is_spared);
        self.spared = Some(spared.map(|child| child.id).collect());
    }

    /// Waits until no process is left.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn gone(&mut self) {
        let mut pause = PAUSE_MIN;
        while !self.has_none(|_| true) {
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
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
        children.retain(|child| match &self.spared {
            Some(spared) => !spared.contains(&child.id),
            None => self.sessions.contains(&child.session),
        });
        children
    }
}

/// The children that `fence` has inherited through `exec`, and their orphans.
///
/// Such an orphan cannot be told from the job if it is in a new group, or in the one that the command shares.
#[derive(Debug)]
pub(super) struct Bystanders {
    ids: Vec<Pid>,
    groups: Vec<Option<Pid>>,
}

impl Bystanders {
    /// Call this before the reaper starts.
    pub(super) fn find(shared_group: Option<Pid>) -> Self {
        let inherited = children(getpid());
        // A child that starts a group later gives it its own id.
        let groups = inherited.iter().flat_map(|child| [child.group, Some(child.id)]);
        let groups = groups.chain([own_group()]);
        Self {
            ids: inherited.iter().map(|child| child.id).collect(),
            groups: groups
                .filter(|group| group.is_none() || *group != shared_group)
                .collect(),
        }
    }

    fn include(&self, child: &Process) -> bool {
        self.ids.contains(&child.id) || self.groups.contains(&child.group)
    }
}

/// These processes and their descendants, parents first, without the subtrees whose root fails `is_entered`.
fn descendants(mut unvisited: Vec<Process>, is_entered: impl Fn(&Process) -> bool) -> Vec<Process> {
    let mut found = Vec::new();
    while let Some(process) = unvisited.pop() {
        if is_entered(&process) {
            unvisited.extend(children(process.id));
            found.push(process);
        }
    }
    found
}

fn may_be_signalled(process: &Process) -> bool {
    test_kill_process(process.id) != Err(Errno::PERM)
}

/// This process's group, unless that belongs to an enclosing PID namespace.
pub(super) fn own_group() -> Option<Pid> {
    Pid::from_raw(getpgrp().as_raw())
}
