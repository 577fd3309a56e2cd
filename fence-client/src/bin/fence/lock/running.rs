//! The command while it runs: ends it at the loss, passes signals on, and lets nothing of it outlive the lease.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::{Lease, LossReason, MultiLease};
use futures_util::future::{OptionFuture, select_all};
use lease_core::Fence;
use lease_process::signals::Signals;
use rustix::process::{Signal, kill_process};
use serde_json::json;
use tokio::time::{Sleep, sleep};

use super::LockArgs;
use super::job::Job;
use super::job_control::JobControl;
use super::messages::Report;
use super::process::Process;
use crate::output::Output;

/// How long the rest of a job may take, once the command has exited, to end or to become a daemon.
const LEAVE_WITHIN: Duration = Duration::from_secs(1);

type Timer = Option<Pin<Box<Sleep>>>;

/// How a job has ended.
#[derive(Debug)]
pub(super) enum Ended {
    /// With the command's exit code.
    Exited(u8),
    /// It was killed, except for the survivors.
    Lost {
        fence: Fence,
        reason: LossReason,
        survivors: Vec<String>,
    },
}

/// What `fence` needs to supervise a job.
#[derive(Debug)]
pub(super) struct Supervisor<'a> {
    pub(super) lease: &'a MultiLease,
    pub(super) signals: Signals,
    pub(super) user_signals: Signals,
    pub(super) args: &'a LockArgs,
    pub(super) output: Output,
}

impl Supervisor<'_> {
    /// Waits until no process of the job is left, or the lease is lost.
    pub(super) async fn supervise(mut self, mut job: Job) -> io::Result<Ended> {
        let mut control = JobControl::start(&job)?;
        let status = self.follow(&mut job, &mut control).await;
        if matches!(status, Ok(None)) {
            // This takes effect at once, even on a busy host, and leaves no orphan before the daemons are fixed.
            job.processes.signal_group(Signal::STOP);
            job.kill().await;
        }
        control.finish(&job);
        let status = status?;
        let survivors = job.finish().await?;
        if let Some(status) = status {
            return Ok(Ended::Exited(code_of(status)));
        }
        let (fence, reason) = match (self.lease.check(), self.lease.leases().first()) {
            (Err(lost), _) => (lost.fence, lost.reason),
            // The renewal was confirmed too late for the reaper.
            (Ok(()), Some(first)) => (first.fence(), LossReason::DeadlinePassed),
            (Ok(()), None) => return Err(io::Error::other("the job had no lease")),
        };
        Ok(Ended::Lost {
            fence,
            reason,
            survivors,
        })
    }

    /// Returns the command's status once the whole job is gone, or `None` at a loss.
    async fn follow(&mut self, job: &mut Job, control: &mut JobControl) -> io::Result<Option<ExitStatus>> {
        let (lease, args) = (self.lease, self.args);
        let (mut leave_by, mut kill_at): (Timer, Timer) = (None, None);
        let (mut status, mut was_signalled) = (None, false);
        loop {
            let has_ended = status.is_some();
            let may_warn = !args.term_before.is_zero() && !was_signalled;
            let report = async {
                match has_ended {
                    true => job.report_unless_gone().await,
                    false => Some(job.report().await),
                }
            };
            let signal = tokio::select! {
                biased;
                _ = lease.lost() => return Ok(None),
                () = renewed(lease) => {
                    job.extend(lease);
                    continue;
                }
                signal = self.signals.next() => signal,
                signal = self.user_signals.next(), if !has_ended => {
                    // It may have just exited.
                    let _ = kill_process(job.command, signal);
                    continue;
                }
                report = report => match report.transpose()? {
                    Some(Report::Status(raw)) => {
                        let changed = ExitStatus::from_raw(raw);
                        if let Some(signal) = changed.stopped_signal() {
                            control.on_stop(signal, job, lease);
                        } else {
                            status = Some(changed);
                            leave_by = Some(Box::pin(sleep(LEAVE_WITHIN)));
                        }
                        continue;
                    }
                    // The reaper's deadline has passed.
                    Some(_) => return Ok(None),
                    None => return Ok(status),
                },
                () = nearly_lost(lease, args.term_before), if may_warn => Signal::TERM,
                Some(()) = OptionFuture::from(leave_by.as_mut()) => {
                    leave_by = None;
                    self.name(&job.processes.list(), "terminating", "sending SIGTERM to what the command left running");
                    Signal::TERM
                }
                Some(()) = OptionFuture::from(kill_at.as_mut()) => {
                    kill_at = None;
                    self.name(&job.kill().await, "survivors", "keeping the lease for what this user may not signal");
                    continue;
                }
                event = control.next() => {
                    control.on_event(event, job);
                    continue;
                }
            };
            // A program may carry on after Ctrl-C.
            if control.is_key(signal) {
                job.interrupt(signal);
                continue;
            }
            job.signal(signal);
            was_signalled = true;
            kill_at.get_or_insert_with(|| Box::pin(sleep(args.kill_after)));
        }
    }

    /// Writes a note that lists these processes, if there are any.
    fn name(&self, processes: &[Process], key: &str, words: &str) {
        let names = Vec::from_iter(processes.iter().map(ToString::to_string));
        if !names.is_empty() {
            let words = format!("{words}: {}", names.join(", "));
            self.output.note(&words, &json!({key: names}));
        }
    }
}

async fn renewed(lease: &MultiLease) {
    select_all(lease.leases().iter().map(Lease::renewed).map(Box::pin)).await;
}

/// Waits until the lease has at most `left` left, which renewals put off.
async fn nearly_lost(lease: &MultiLease, left: Duration) {
    loop {
        let more = lease.remaining().saturating_sub(left);
        if more.is_zero() {
            return;
        }
        sleep(more).await;
    }
}

fn code_of(status: ExitStatus) -> u8 {
    match (status.code(), status.signal()) {
        (Some(code), _) => u8::try_from(code).unwrap_or(u8::MAX),
        (None, Some(signal)) => exit_code(signal),
        (None, None) => u8::MAX,
    }
}

/// The exit code that a shell reports for a command killed by `signal`.
pub(super) fn exit_code(signal: i32) -> u8 {
    u8::try_from(signal).map_or(u8::MAX, |signal| signal.saturating_add(128))
}
