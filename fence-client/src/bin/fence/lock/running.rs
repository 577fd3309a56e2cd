//! The command while it runs: ends it at the loss, passes signals on, and lets nothing of it outlive the lease.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use std::time::Duration;

use fence_client::{Lease, LossReason, MultiLease};
use futures_util::FutureExt as _;
use futures_util::future::{OptionFuture, select_all};
use lease_core::Fence;
use lease_process::signals::Signals;
use rustix::process::Signal;
use serde_json::json;
use tokio::task::yield_now;
use tokio::time::{Sleep, sleep};

use super::LockArgs;
use super::exit::Exit;
use super::job::Job;
use super::messages::Report;
use super::process::{Process, names};
use super::reaper::Finished;
use super::terminal::Terminal;
use crate::output::Output;

/// The rest of a job is named only if it outlasts the command by this much, so that a short wait causes no mail from cron.
const NAME_AFTER: Duration = Duration::from_secs(1);

type Timer = Option<Pin<Box<Sleep>>>;

/// How a job has ended.
#[derive(Debug)]
pub(super) enum Ended {
    Exited(Exit),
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
    pub(super) terminal: Option<&'a Terminal>,
    pub(super) args: &'a LockArgs,
    pub(super) output: Output,
}

/// How far a job is from its end.
#[derive(Debug, Default)]
struct Progress {
    /// Set once the command has ended.
    exit: Option<Exit>,
    /// Each termination signal is sent only once, because a supervisor such as `timeout` repeats it.
    sent: Vec<Signal>,
    /// A termination signal that came after the command's end, but before the report of that end.
    overtaking: Option<Signal>,
    name_at: Timer,
    kill_at: Timer,
}

impl Progress {
    fn kill_within(&mut self, time: Duration) {
        self.kill_at.get_or_insert_with(|| Box::pin(sleep(time)));
    }

    /// A job has not succeeded if a signal ends what the command left running.
    fn cut_short(&mut self, signal: Signal) {
        if self.exit == Some(Exit::SUCCESS) {
            self.exit = Some(Exit::Signal(signal.as_raw()));
        }
    }
}

impl Supervisor<'_> {
    /// Waits until no process of the job is left, or the lease is lost.
    pub(super) async fn supervise(mut self, mut job: Job) -> io::Result<Ended> {
        let ended = self.end(&mut job).await;
        if ended.is_err() {
            job.kill_orphans().await;
        }
        if let Some(terminal) = self.terminal {
            terminal.reclaim();
        }
        ended
    }

    /// Fails if the reaper dies.
    async fn end(&mut self, job: &mut Job) -> io::Result<Ended> {
        let exit = self.follow(job).await?;
        if exit.is_none() {
            // This takes effect at once, even on a busy host, and leaves no orphan before the sessions are added.
            job.processes.signal_group(Signal::STOP);
            job.kill().await;
        }
        let Finished {
            has_expired,
            survivors,
        } = job.finish().await?;
        // After a freeze, `fence` can find the job gone before it learns that the reaper has killed it.
        if let Some(exit) = exit.filter(|_| !has_expired) {
            return Ok(Ended::Exited(exit));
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

    /// Returns once the whole job is gone, or `None` at a loss.
    async fn follow(&mut self, job: &mut Job) -> io::Result<Option<Exit>> {
        let (lease, args) = (self.lease, self.args);
        let mut loan = self.terminal.and_then(|terminal| terminal.lend(job.command));
        let mut progress = Progress::default();
        loop {
            let has_ended = progress.exit.is_some();
            let may_warn = !args.term_before.is_zero() && !progress.sent.contains(&Signal::TERM);
            let report = async {
                match has_ended {
                    true => job.report_unless_gone().await,
                    false => Some(job.report().await),
                }
            };
            tokio::select! {
                biased;
                _ = lease.lost() => return Ok(None),
                () = renewed(lease) => job.extend(lease),
                signal = self.signals.next() => self.on_signal(signal, job, &mut progress),
                signal = self.user_signals.next(), if !has_ended => job.signal_command(signal),
                report = report => match report.transpose()? {
                    Some(Report::Status(raw)) => {
                        let status = ExitStatus::from_raw(raw);
                        if status.stopped_signal().is_none() {
                            loan = None;
                            self.on_exit(Exit::of(status), job, &mut progress).await;
                        } else if let Some(loan) = &loan {
                            loan.resume();
                        }
                    }
                    // The reaper's deadline has passed.
                    Some(_) => return Ok(None),
                    None => return Ok(progress.exit),
                },
                () = nearly_lost(lease, args.term_before), if may_warn => {
                    self.name(&job.processes.list(), "terminating", "the lease is about to end; sending SIGTERM to the job");
                    progress.cut_short(Signal::TERM);
                    self.stop(Signal::TERM, job, &mut progress);
                }
                Some(()) = OptionFuture::from(progress.name_at.as_mut()) => {
                    progress.name_at = None;
                    self.name(&job.processes.list(), "waiting", "keeping the lease for what the command left running");
                }
                Some(()) = OptionFuture::from(progress.kill_at.as_mut()) => self.kill(job, &mut progress).await,
            }
        }
    }

    async fn on_exit(&mut self, exit: Exit, job: &mut Job, progress: &mut Progress) {
        // A Ctrl-C that has ended the command must not also end the wait. The runtime may not have seen it yet.
        yield_now().await;
        while let Some(signal) = self.signals.next().now_or_never() {
            self.on_signal(signal, job, progress);
        }
        progress.exit = Some(exit);
        progress.name_at = Some(Box::pin(sleep(NAME_AFTER)));
        if exit != Exit::SUCCESS {
            progress.kill_within(self.args.kill_after);
        }
        if let Some(signal) = progress.overtaking {
            self.on_signal(signal, job, progress);
        }
    }

    fn on_signal(&self, signal: Signal, job: &mut Job, progress: &mut Progress) {
        if progress.exit.is_some() {
            // A script's background processes ignore SIGINT and SIGQUIT.
            if !progress.sent.contains(&Signal::TERM) {
                let words = "sending SIGTERM to what the command left running";
                self.name(&job.processes.list(), "terminating", words);
                progress.cut_short(signal);
                self.stop(Signal::TERM, job, progress);
            }
        } else if is_reload(signal, self.terminal) {
            job.signal_command(signal);
        } else if self
            .terminal
            .is_some_and(|terminal| terminal.is_key(signal, job.command))
        {
            // The command has received it too, and may carry on.
            job.add_sessions();
        } else if job.outlives_its_command() {
            job.add_sessions();
            progress.overtaking = Some(signal);
        } else if !progress.sent.contains(&signal) {
            self.stop(signal, job, progress);
        }
    }

    fn stop(&self, signal: Signal, job: &mut Job, progress: &mut Progress) {
        job.signal(signal);
        progress.sent.push(signal);
        progress.kill_within(self.args.kill_after);
    }

    async fn kill(&self, job: &mut Job, progress: &mut Progress) {
        progress.kill_at = None;
        progress.cut_short(Signal::KILL);
        let words = "--kill-after has passed; sending SIGKILL to the job";
        self.name(&job.processes.list(), "killing", words);
        let survivors = job.kill().await;
        if !survivors.is_empty() {
            let words = "keeping the lease for what this user may not signal";
            self.name(&survivors, "survivors", words);
        }
    }

    /// Writes a note that lists these processes. Without `/proc`, the list is empty.
    fn name(&self, processes: &[Process], key: &str, words: &str) {
        let names = names(processes);
        let separator = if names.is_empty() { "" } else { ": " };
        let words = format!("{words}{separator}{}", names.join(", "));
        self.output.note(&words, &json!({key: names}));
    }
}

/// Without a terminal that could hang up, SIGHUP asks a service to reload its settings.
pub(super) fn is_reload(signal: Signal, terminal: Option<&Terminal>) -> bool {
    signal == Signal::HUP && terminal.is_none()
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
