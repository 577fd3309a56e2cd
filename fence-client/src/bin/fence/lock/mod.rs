//! `fence lock`: a command that never outlives its lease.
//!
//! The lease lasts until the job has ended. `fence` kills only after a loss, a termination signal or a failed command, and
//! reports every kill. At a loss the whole job is killed, before the store can grant the lease again. Only the token
//! stops a daemon, or a write that is already in flight.

mod exit;
mod job;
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
use lease_process::output::Writer;
use lease_process::signals::Signals;
use rustix::process::Signal;
use serde_json::json;

use self::exit::Exit;
use self::job::{Job, StartError};
pub(crate) use self::reaping::run_if_reaper;
use self::running::{Ended, Supervisor, is_reload};
use self::terminal::Terminal;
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
CMD receives FENCE_TOKEN and LEASE_NAME in its environment. Pass the token with each read and write, so that the resource
can reject stale writes. They describe the first name; FENCE_TOKEN_1, LEASE_NAME_1 and so on describe each name in order.

The lease is held until CMD and every process that it started have exited, except daemons. A daemon has started a new
session, and its parent has exited. If CMD fails, the rest of the job is killed after --kill-after.

Each termination signal is forwarded to the whole job once. SIGUSR1, SIGUSR2 and, without a terminal, SIGHUP go only to
CMD. Signals that are ignored at startup, as under nohup, stay ignored. If fence is killed, the job is killed too. If it
is frozen, the job is killed before the lease expires.

Exit codes:
  CMD's exit code, or 128 + N if signal N ended CMD, or the rest of the job after CMD succeeded
    2  the command line is invalid
   75  the lease is held by another owner
  124  the lease was lost, and CMD was killed
  125  fence failed, for example to reach the store
  126  CMD cannot be run
  127  CMD was not found";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
#[expect(clippy::struct_excessive_bools, reason = "they are command-line flags")]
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
    /// Send SIGKILL if the job is still running this long after a termination signal, or after CMD has failed
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = crate::duration)]
    kill_after: Duration,
    /// Maximum time that CMD may hold the lease
    #[arg(long, value_name = "TIME", value_parser = crate::duration)]
    max_hold: Option<Duration>,
    /// Keep the lease for at least this long after acquiring it, so that a job scheduled on several hosts runs once.
    /// fence still exits as soon as the job ends
    #[arg(long, default_value = "0s", value_name = "TIME", value_parser = crate::duration)]
    min_hold: Duration,
    /// Print no message if the lease is held by another owner. The exit code is still 75
    #[arg(long)]
    quiet: bool,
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
pub(crate) async fn lock(store: &Store, args: LockArgs, writer: Option<Writer>) -> ExitCode {
    match run(store, args).await {
        Ok(exit) => {
            // This writes the queued notes, which a death by SIGINT would lose.
            drop(writer);
            exit.carry_out()
        }
        Err(error) => fail(&error, FENCE_FAILED),
    }
}

/// Waits for a termination signal. The other signals are dropped, because no command runs yet.
async fn interrupted(
    signals: &mut Signals,
    user_signals: &mut Signals,
    terminal: Option<&Terminal>,
) -> Signal {
    loop {
        tokio::select! {
            signal = signals.next() => if !is_reload(signal, terminal) {
                return signal;
            },
            _ = user_signals.next() => {}
        }
    }
}

async fn run(store: &Store, args: LockArgs) -> Result<Exit, Failure> {
    let output = store.output();
    args.check()?;
    let client = store.client()?;
    let terminal = Terminal::open();
    let (mut signals, mut user_signals) = (Signals::listen()?, Signals::listen_to(&USER_SIGNALS)?);
    let request = args.request(&client)?;
    let acquired = tokio::select! {
        biased;
        signal = interrupted(&mut signals, &mut user_signals, terminal.as_ref()) => {
            client.settle(SETTLE).await;
            return Ok(Exit::Signal(signal.as_raw()));
        }
        acquired = request.acquire_all() => acquired,
    };
    let lease = match acquired {
        Ok(lease) => lease,
        Err(AcquireError::Held { holder }) => {
            if !args.quiet {
                say_held(output, &client, &args.names, &holder).await;
            }
            return Ok(Exit::Code(HELD));
        }
        Err(error) => return Err(error.into()),
    };
    let supervisor = Supervisor {
        lease: &lease,
        signals,
        user_signals,
        terminal: terminal.as_ref(),
        args: &args,
        output,
    };
    let group = terminal.as_ref().and_then(Terminal::shared_group);
    let ended = match Job::start(&args.command, &lease, group).await {
        Ok(job) => supervisor.supervise(job).await,
        Err(StartError::ReaperDied(error)) => Err(error),
        Err(StartError::NotStarted(error)) => {
            let program = args.command.first().map(|program| program.to_string_lossy());
            let words = format!("cannot run {}: {error}", program.unwrap_or_default());
            output.note(&words, &json!({"error": error.to_string()}));
            release_unused(&client, lease).await;
            let not_found = error.kind() == io::ErrorKind::NotFound;
            return Ok(Exit::Code(if not_found { NOT_FOUND } else { CANNOT_RUN }));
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
        Ok(Ended::Exited(exit)) => {
            give_back(&client, &lease, output).await;
            Ok(exit)
        }
        Ok(Ended::Lost {
            fence,
            reason,
            survivors,
        }) => {
            say_lost(output, &fence, &reason, &survivors);
            drop(lease);
            client.settle(SETTLE).await;
            Ok(Exit::Code(LOST))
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
