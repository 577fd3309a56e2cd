//! `fence lock`: a command that never outlives its lease.
//!
//! The command runs in a process group of its own, with the lease's name and token in its environment. At a loss the
//! whole job is killed, before the store can grant the lease again. Only the token stops a daemon, or a write
//! that is already in flight.

mod job;
mod job_control;
mod messages;
mod process;
mod processes;
mod reaper;
mod reaping;
mod running;
mod terminal;

use std::ffi::OsString;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use fence_client::{
    AcquireError, FenceClient, Lease, LeaseRequest, LossReason, MultiLease, ReleaseError, SeveralNames,
};
use futures_util::future::join_all;
use lease_core::Fence;
use lease_process::signals::Signals;
use rustix::process::Signal;
use serde_json::json;

use self::job::{Job, StartError};
pub(crate) use self::reaping::run_if_reaper;
use self::running::{Ended, Supervisor, exit_code};
pub(crate) use self::terminal::{block_stop_signals, without_stop_signals};
use crate::acquire::Wanted;
use crate::connecting::Store;
use crate::held::say_held;
use crate::output::{Failure, Output, Usage, fail};

/// As sysexits.h has it: a failure that passes.
const HELD: u8 = 75;
/// What timeout(1) says of a command whose time was over.
const LOST: u8 = 124;
/// As timeout(1) and the shells have them.
const FENCE_FAILED: u8 = 125;
const CANNOT_RUN: u8 = 126;
const NOT_FOUND: u8 = 127;

/// Forwarded to the command without asking it to stop.
const USER_SIGNALS: [Signal; 2] = [Signal::USR1, Signal::USR2];

/// How long an acquire that was interrupted may take to be given up in the store.
const SETTLE: Duration = Duration::from_secs(1);

const AFTER_HELP: &str = "\
CMD receives FENCE_TOKEN and LEASE_NAME in its environment. Pass the token with each write, so that the resource can
reject stale writes. They describe the first name; FENCE_TOKEN_1, LEASE_NAME_1 and so on describe each name in order.

The lease is held until CMD and every process that it started have exited, except daemons. A daemon has started a new
session, and its parent has exited. Termination signals are forwarded to the whole job, and SIGUSR1 and SIGUSR2 to CMD.
Signals that are ignored at startup, as under nohup, stay ignored. If fence is killed, the job is killed too. If it is
frozen, the job is killed before the lease expires.

Exit codes:
  CMD's exit code, or 128 + N if it was killed by signal N
    2  the command line is invalid
   75  the lease is held by another owner
  124  the lease was lost, and CMD was killed
  125  fence failed, for example to reach the store
  126  CMD cannot be run
  127  CMD was not found";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct LockArgs {
    /// Lease name, or up to 64 names to acquire together
    #[arg(required = true, value_name = "NAME")]
    names: Vec<OsString>,
    /// Share the lease with other --shared holders, and exclude only exclusive ones
    #[arg(long, conflicts_with = "limit")]
    shared: bool,
    /// Use the name as a semaphore with this many permits
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    /// Permits to take [default: 1]
    #[arg(long, value_name = "K", requires = "limit")]
    permits: Option<u32>,
    /// Time to live after each renewal, such as 500ms, 10s or 2m
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = crate::duration)]
    ttl: Duration,
    #[command(flatten)]
    wanted: Wanted,
    /// Send SIGTERM to CMD when renewals fail and this much time is left; at most half of --ttl
    #[arg(long, default_value = "0s", value_name = "TIME", value_parser = crate::duration)]
    term_before: Duration,
    /// Send SIGKILL if CMD is still running this long after a termination signal
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = crate::duration)]
    kill_after: Duration,
    /// Maximum time that CMD may hold the lease
    #[arg(long, value_name = "TIME", value_parser = crate::duration)]
    max_hold: Option<Duration>,
    /// Keep the lease for at least this long after acquiring it, so that a job scheduled on several hosts runs once.
    /// fence still exits as soon as CMD does
    #[arg(long, default_value = "0s", value_name = "TIME", value_parser = crate::duration)]
    min_hold: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<OsString>,
}

impl LockArgs {
    fn request(&self, client: &FenceClient) -> Result<LeaseRequest<SeveralNames>, Failure> {
        let names = self.names.iter().map(|name| name.as_encoded_bytes());
        let mut request = self
            .wanted
            .apply(client.leases(names).ttl(self.ttl).minimum_hold(self.min_hold))?;
        if let Some(hold) = self.max_hold {
            request = request.maximum_hold(hold);
        }
        Ok(match self.limit {
            Some(limit) => request.semaphore(limit, self.permits.unwrap_or(1)),
            None if self.shared => request.shared(),
            None => request,
        })
    }

    fn check(&self) -> Result<(), Usage> {
        if self.term_before > self.ttl / 2 {
            let text =
                "--term-before must be at most half of --ttl, because renewal starts after a third of it";
            return Err(Usage(text.into()));
        }
        if self.max_hold.is_some_and(|max| self.min_hold > max) {
            return Err(Usage("--min-hold must not exceed --max-hold".into()));
        }
        Ok(())
    }
}

/// Has exit codes of its own, since all small ones may be the command's.
pub(crate) async fn lock(store: &Store, args: LockArgs) -> ExitCode {
    run(store, args)
        .await
        .unwrap_or_else(|error| fail(&error, FENCE_FAILED))
}

async fn run(store: &Store, args: LockArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    args.check()?;
    let client = store.client()?;
    let mut signals = Signals::listen()?;
    let request = args.request(&client)?;
    let acquired = tokio::select! {
        biased;
        signal = signals.next() => {
            client.settle(SETTLE).await;
            return Ok(ExitCode::from(exit_code(signal.as_raw())));
        }
        acquired = request.acquire_all() => acquired,
    };
    let lease = match acquired {
        Ok(lease) => lease,
        Err(AcquireError::Held { holder }) => {
            say_held(output, &client, &args.names, &holder).await;
            return Ok(ExitCode::from(HELD));
        }
        Err(error) => return Err(error.into()),
    };
    let supervisor = Supervisor {
        lease: &lease,
        signals,
        user_signals: Signals::listen_to(&USER_SIGNALS)?,
        args: &args,
        output,
    };
    let ended = match Job::start(&args.command, &lease).await {
        Ok(job) => supervisor.supervise(job).await,
        Err(StartError::ReaperDied(error)) => Err(error),
        Err(StartError::NotStarted(error)) => {
            let program = args.command.first().map(|program| program.to_string_lossy());
            let words = format!("cannot run {}: {error}", program.unwrap_or_default());
            output.note(&words, &json!({"error": error.to_string()}));
            release_unused(&client, lease).await;
            let not_found = error.kind() == io::ErrorKind::NotFound;
            return Ok(ExitCode::from(if not_found { NOT_FOUND } else { CANNOT_RUN }));
        }
    };
    match ended {
        Err(error) => {
            // Part of the job may still be running, so the leases are left to expire.
            for lease in lease.into_leases() {
                let _ = lease.into_fence();
            }
            Err(error.into())
        }
        Ok(Ended::Exited(code)) => {
            give_back(&client, &lease, output).await;
            Ok(ExitCode::from(code))
        }
        Ok(Ended::Lost {
            fence,
            reason,
            survivors,
        }) => {
            say_lost(output, &fence, &reason, &survivors);
            drop(lease);
            client.settle(SETTLE).await;
            Ok(ExitCode::from(LOST))
        }
    }
}

fn say_lost(output: Output, fence: &Fence, reason: &LossReason, survivors: &[String]) {
    let effect = match survivors {
        [] => "the command was killed".to_owned(),
        _ => format!(
            "part of the job survives, because this user may not signal it: {}. Run `sudo fence lock` instead of `fence lock -- sudo`",
            survivors.join(", ")
        ),
    };
    let json = json!({
        "lost": true,
        "name": fence.resource.to_string(),
        "token": fence.token.get(),
        "reason": reason.to_string(),
        "survivors": survivors,
    });
    output.note(&format!("{fence} was lost: {reason}; {effect}"), &json);
}

/// Releases by token, because a command that never started has no minimum hold. After a failure, the leases expire.
async fn release_unused(client: &FenceClient, leases: MultiLease) {
    let fences = Vec::from_iter(leases.into_leases().into_iter().flat_map(Lease::into_fence));
    join_all(fences.iter().map(|fence| client.release(fence))).await;
}

/// The command is over, so its own code counts; a lease that cannot be released ends by itself.
async fn give_back(client: &FenceClient, lease: &MultiLease, output: Output) {
    let Err(error) = lease.release().await else {
        return;
    };
    let what = if matches!(error, ReleaseError::Lost { .. }) {
        "the lease ended before the command exited"
    } else {
        "the lease could not be released and will expire after its TTL"
    };
    let causes = lease_core::error_chain(&error);
    output.note(
        &format!("{what}: {causes}"),
        &json!({"released": false, "reason": causes}),
    );
    client.settle(SETTLE).await;
}
