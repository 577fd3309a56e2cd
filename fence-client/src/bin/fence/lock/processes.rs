//! The processes of a job: the command's process group, and the reaper's other descendants in this session.
//!
//! `timeout` and `set -m` start a new group in the session, so they are part of the job. A daemon starts a new session,
//! so it is not. Without Linux's `/proc`, only the command's group is known.

use std::fs;
use std::time::Duration;

use nix::unistd::{getpgrp, getsid};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, test_kill_process_group, waitpid,
};
use tokio::time::sleep;

use super::reaper::is_reaper;

/// Only a process's parent is notified of its exit, so the job is polled.
const POLL_EVERY: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct Processes {
    reaper: Pid,
    /// The command's group, until it is empty and its id can be reused.
    group: Option<Pid>,
}

impl Processes {
    pub(super) const fn new(reaper: Pid, command: Pid) -> Self {
        Self {
            reaper,
            group: Some(command),
        }
    }

    /// Signals the whole job.
    pub(super) fn signal(&self, signal: Signal) {
        if let Some(error) = self.send(signal) {
            tracing::error!(%error, ?signal, "cannot signal a process of the command");
        }
    }

    /// Stops the processes that a terminal's Ctrl-Z does not reach.
    pub(super) fn stop_other_groups(&self) {
        for process in self.in_other_groups(Signal::STOP) {
            let _ = kill_process(process, Signal::STOP);
        }
    }

    /// Sends SIGKILL until no process is left, because one may fork between a search and the signal.
    pub(super) async fn kill(&mut self) {
        while !self.are_gone() {
            self.send(Signal::KILL);
            sleep(POLL_EVERY).await;
        }
    }

    /// Waits until no process is left.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn gone(&mut self) {
        while !self.are_gone() {
            sleep(POLL_EVERY).await;
        }
    }

    pub(super) fn forget_empty_group(&mut self) {
        self.group = self.group.filter(|group| test_kill_process_group(*group).is_ok());
    }

    fn are_gone(&mut self) -> bool {
        self.forget_empty_group();
        // A search is not atomic, and can miss a process whose parent exits meanwhile. The next one finds it.
        self.group.is_none() && (0..2).all(|_| self.in_other_groups(Signal::KILL).is_empty())
    }

    /// Returns an error other than that a process has exited.
    fn send(&self, signal: Signal) -> Option<Errno> {
        let others = self.in_other_groups(signal).into_iter();
        let group = self.group.map(|group| kill_process_group(group, signal));
        let results = Vec::from_iter(others.map(|process| kill_process(process, signal)).chain(group));
        let mut errors = results.into_iter().filter_map(Result::err);
        errors.find(|error| *error != Errno::SRCH)
    }

    /// The processes outside the command's group that get `signal`. A nested `fence lock` stops, continues and signals its own
    /// job, so only SIGKILL goes beyond its reaper.
    fn in_other_groups(&self, signal: Signal) -> Vec<Pid> {
        let (in_group, mut unrelated): (Vec<_>, Vec<_>) = session()
            .into_iter()
            .partition(|process| Some(process.group) == self.group);
        let mut parents = Vec::from_iter(in_group.iter().map(|process| process.id).chain([self.reaper]));
        let mut found = Vec::new();
        while let Some(parent) = parents.pop() {
            for child in unrelated.extract_if(.., |process| process.parent == parent) {
                if signal == Signal::KILL || !is_reaper(child.id) {
                    parents.push(child.id);
                }
                found.push(child.id);
            }
        }
        found
    }
}

/// The processes of a job that `fence` has adopted, because their reaper has died.
///
/// They cannot be told from the orphan of an inherited child, if that orphan is in a new group.
#[derive(Debug)]
pub(super) struct Orphans {
    /// The groups that are not part of the job: `fence`'s own, and those of the children that it inherited through `exec`.
    other_groups: Vec<Pid>,
}

impl Orphans {
    pub(super) fn from_now_on() -> Self {
        // A child that starts a group later gives it its own id.
        let inherited = children().flat_map(|child| [child.group, child.id]);
        Self {
            other_groups: inherited.chain(own_group()).collect(),
        }
    }

    /// Kills and reaps one generation at a time. A process's children are adopted before it can be reaped.
    pub(super) async fn kill(&self) {
        loop {
            let orphans =
                Vec::from_iter(children().filter(|child| !self.other_groups.contains(&child.group)));
            if orphans.is_empty() {
                return;
            }
            for orphan in orphans {
                let _ = kill_process(orphan.id, Signal::KILL);
                let _ = waitpid(Some(orphan.id), WaitOptions::NOHANG);
            }
            sleep(POLL_EVERY).await;
        }
    }
}

struct Process {
    id: Pid,
    parent: Pid,
    group: Pid,
}

impl Process {
    /// Reads `ID (NAME) STATE PARENT GROUP ..`, where the name may contain any bytes.
    fn read(id: i32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(1);
        let mut ids = fields.map(|field| Pid::from_raw(field.parse().ok()?));
        Some(Self {
            id: Pid::from_raw(id)?,
            parent: ids.next()??,
            group: ids.next()??,
        })
    }
}

/// This process's group, unless that belongs to an enclosing PID namespace.
pub(super) fn own_group() -> Option<Pid> {
    Pid::from_raw(getpgrp().as_raw())
}

/// This process's children in its session.
fn children() -> impl Iterator<Item = Process> {
    session().into_iter().filter(|process| process.parent == getpid())
}

/// The processes of this session.
fn session() -> Vec<Process> {
    // The ids in the `/proc` of another PID namespace mean other processes here.
    let own_id = getpid().as_raw_nonzero().to_string();
    if !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own_id.as_str()) {
        return Vec::new();
    }
    let own_session = getsid(None);
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|id| getsid(Some(nix::unistd::Pid::from_raw(*id))) == own_session)
        .filter_map(Process::read)
        .collect()
}
