//! What Linux's `/proc` shows of a process and its children. Other systems show no process.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Pid, getpid};

/// The ids in the `/proc` of another PID namespace mean other processes here.
pub(super) static ARE_VISIBLE: LazyLock<bool> = LazyLock::new(|| {
    let own_id = getpid().as_raw_nonzero().to_string();
    fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own_id.as_str())
});

/// A kernel without `CONFIG_PROC_CHILDREN` names only each process's parent.
static CHILDREN_ARE_LISTED: LazyLock<bool> =
    LazyLock::new(|| Path::new("/proc/thread-self/children").exists());

#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{name} ({})", id.as_raw_nonzero())]
pub(super) struct Process {
    pub(super) id: Pid,
    /// `None` if the group's leader is in an enclosing PID namespace. The same holds for the session.
    pub(super) group: Option<Pid>,
    pub(super) session: Option<Pid>,
    /// It has exited, and its parent has not reaped it.
    pub(super) is_zombie: bool,
    parent: Option<Pid>,
    name: String,
}

impl Process {
    /// Reads `ID (NAME) STATE PARENT GROUP SESSION ..`, where the name may contain any bytes.
    ///
    /// Source: proc_pid_stat(5), which numbers the fields from 1.
    pub(super) fn read(id: Pid) -> Option<Self> {
        let stat = fs::read(format!("/proc/{}/stat", id.as_raw_nonzero())).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        let fields = Vec::from_iter(fields.split_whitespace());
        let number = |field: usize| fields.get(field - 3)?.parse::<i32>().ok();
        let id_in = |field: usize| Pid::from_raw(number(field)?.max(0));
        let (state, threads) = (*fields.first()?, number(20)?);
        Some(Self {
            id,
            parent: id_in(4),
            group: id_in(5),
            session: id_in(6),
            // The state is that of the first thread, which others can outlive.
            is_zombie: ["Z", "X"].contains(&state) && threads <= 1,
            name: name.escape_debug().to_string(),
        })
    }
}

pub(super) fn names(processes: &[Process]) -> Vec<String> {
    processes.iter().map(ToString::to_string).collect()
}

/// The children of a process. The list is not atomic: it can miss one while another exits.
pub(super) fn children(parent: Pid) -> Vec<Process> {
    if !*ARE_VISIBLE {
        Vec::new()
    } else if *CHILDREN_ARE_LISTED {
        listed_children(parent)
    } else {
        children_among_all(parent)
    }
}

fn listed_children(parent: Pid) -> Vec<Process> {
    let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero()));
    let threads = threads.into_iter().flatten().flatten();
    let lists = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let ids = Vec::from_iter(lists).join(" ");
    ids.split_whitespace().filter_map(read_by_id).collect()
}

fn children_among_all(parent: Pid) -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| read_by_id(entry.file_name().to_str()?))
        .filter(|process| process.parent == Some(parent))
        .collect()
}

fn read_by_id(id: &str) -> Option<Process> {
    Process::read(Pid::from_raw(id.parse().ok()?)?)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_child_is_found_with_or_without_the_kernels_list() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        for found in [children(getpid()), children_among_all(getpid())] {
            let ids = Vec::from_iter(found.iter().map(|process| process.id));
            assert_eq!(ids, [Pid::from_child(&child)]);
        }
        assert!(child.wait().unwrap().success());
    }
}
