//! The lines that `fence` and its reaper send each other, through a pipe in each direction.

use std::io;
use std::time::Duration;

use rustix::process::Pid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::net::unix::pipe;

/// From `fence` to the reaper.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    /// Start the command in this process group, or else in a new one. This is the first order.
    Start { group: Option<i32>, deadline: Duration },
    /// Kill the job at this [host time](fence_client::host_time), unless a later deadline arrives first.
    Deadline(Duration),
    /// These sessions belong to the job. A signal to the job follows.
    Sessions(Vec<i32>),
}

/// From the reaper to `fence`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// The command's process id.
    Started(i32),
    /// The `errno` of the attempt to start the command.
    NotStarted(i32),
    /// The wait status of the command, which has stopped or ended.
    Status(i32),
    /// The deadline has passed, and the reaper is killing the job.
    Expired,
    /// The job is killed, except for these processes, which the user may not signal. This is the last report.
    Survivors(Vec<String>),
}

pub(super) fn to_raw(process: Pid) -> i32 {
    process.as_raw_nonzero().get()
}

/// A message that cannot be sent is dropped, because its receiver is dead or frozen.
pub(super) fn send(mut pipe: impl io::Write, message: &impl Serialize) {
    if let Ok(line) = serde_json::to_string(message) {
        let _ = pipe.write_all(format!("{line}\n").as_bytes());
    }
}

/// The receiving end of a pipe.
#[derive(Debug)]
pub(super) struct Inbox(Lines<BufReader<pipe::Receiver>>);

impl Inbox {
    pub(super) fn new(pipe: pipe::Receiver) -> Self {
        Self(BufReader::new(pipe).lines())
    }

    /// Returns `None` once the sender has closed the pipe or died.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Option<T> {
        let line = self.0.next_line().await.ok()??;
        serde_json::from_str(&line).ok()
    }
}
