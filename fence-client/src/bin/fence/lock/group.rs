//! The command's process group.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::Lease;
use lease_core::limits::LOCK_NAMES_MAX;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process_group, test_kill_process_group, waitid,
};
use tokio::process::{Child, Command};

/// Between two looks whether a group is gone: nobody tells of processes that are not our children.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// A command, and all that it starts and that does not leave its process group.
#[derive(Debug)]
pub(super) struct Group {
    child: Child,
    id: Pid,
    /// From then on its id may be another group's.
    is_gone: bool,
}

/// An error or a panic must not leave the command running without a lease.
impl Drop for Group {
    fn drop(&mut self) {
        if !self.is_gone {
            let _ = kill_process_group(self.id, Signal::KILL);
        }
    }
}

impl Group {
    /// Starts `command` as the first of a new group, with the leases in its environment.
    pub(super) fn start(command: &[OsString], leases: &[Lease]) -> io::Result<Self> {
        let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        // Who loses its parent becomes ours: where process 1 looks after nobody, as in many containers, the dead would stay.
        #[cfg(target_os = "linux")]
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
        let mut command = Command::new(program);
        let numbered = leases
            .iter()
            .zip(1..)
            .map(|(lease, number)| (lease, format!("_{number}")));
        for (lease, suffix) in numbered.chain(leases.first().map(|lease| (lease, String::new()))) {
            command.env(format!("FENCE_TOKEN{suffix}"), lease.token().to_string());
            command.env(
                format!("LEASE_NAME{suffix}"),
                OsStr::from_bytes(lease.name().as_bytes()),
            );
        }
        // An enclosing `fence lock` may have had more names.
        for number in leases.len() + 1..=LOCK_NAMES_MAX {
            command.env_remove(format!("FENCE_TOKEN_{number}"));
            command.env_remove(format!("LEASE_NAME_{number}"));
        }
        let child = command.args(arguments).process_group(0).spawn()?;
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        let id = id.and_then(Pid::from_raw).ok_or(io::ErrorKind::NotFound)?;
        Ok(Self {
            child,
            id,
            is_gone: false,
        })
    }

    pub(super) const fn id(&self) -> Pid {
        self.id
    }

    /// Sends a signal to all of it. That it is gone is no error.
    pub(super) fn signal(&self, signal: Signal) {
        if let Err(error) = kill_process_group(self.id, signal)
            && error != Errno::SRCH
        {
            tracing::error!(%error, ?signal, "cannot signal the command's process group");
        }
    }

    /// Waits until the command itself has ended.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn ended(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Waits until nothing of the group is left. For after the command itself has ended.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn gone(&mut self) {
        loop {
            let dead = || {
                waitid(
                    WaitId::Pgid(Some(self.id)),
                    WaitIdOptions::EXITED | WaitIdOptions::NOHANG,
                )
            };
            while let Ok(Some(_)) = dead() {}
            if test_kill_process_group(self.id).is_err() {
                self.is_gone = true;
                return;
            }
            tokio::time::sleep(LOOK_AGAIN_AFTER).await;
        }
    }

    /// The signal that has stopped the command since this was last asked.
    pub(super) fn stopped_by(&self) -> Option<i32> {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        waitid(WaitId::Pid(self.id), options)
            .ok()
            .flatten()
            .and_then(|status| status.stopping_signal())
    }
}
