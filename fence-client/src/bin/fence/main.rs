//! `fence`: the command-line client, for shell scripts and operators.

mod acquire;
mod by_token;
mod connecting;
mod force;
mod get;
mod held;
mod history;
mod list;
mod lock;
mod output;
mod watch;

use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory as _, Parser, Subcommand};
use clap_complete::Shell;
use lease_process::output::{Log, Writer};
use tracing_subscriber::EnvFilter;

use crate::connecting::Store;
use crate::output::Failure;

/// Errors, what a wait is held up by, and servers of another cluster.
const DEFAULT_LOG: &str =
    "error,fence_client::lease::acquire=warn,fence_client::transport::tcp::cluster_id=warn";

/// What help says of the whole.
const AFTER_HELP: &str = "\
Exit codes (for lock, see `fence lock --help`):
  0  success
  1  the request failed, or its outcome is unknown
  2  invalid arguments
  3  the lease is held by another owner, has ended or is not held

FENCE_LOG sets the log filter for stderr, for example warn or fence_client=debug.";

/// Command-line client for lease-store
#[derive(Debug, Parser)]
#[command(name = "fence", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    store: Store,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a command while holding a lease, and kill it if the lease is lost
    Lock(lock::LockArgs),
    /// Acquire a lease and print its fencing token; extend it with `fence renew`
    Acquire(acquire::AcquireArgs),
    /// Extend a lease by its token
    Renew(by_token::RenewArgs),
    /// Release a lease by its token
    Release(by_token::ReleaseArgs),
    /// Show a lease's owner, token and age
    Get(get::GetArgs),
    /// List held leases
    List(list::ListArgs),
    /// Release another owner's lease
    Force(force::ForceArgs),
    /// Show a lease's recent events, newest first
    History(history::HistoryArgs),
    /// Stream lease events
    Watch(watch::WatchArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    humantime::parse_duration(text).map_err(|_| "expected a duration with a unit, such as 500ms, 30s or 2h")
}

/// Parses the arguments. Usage errors quote the offending argument, so they are produced from a copy without URLs.
fn parse() -> Cli {
    Cli::try_parse().unwrap_or_else(|error| {
        let redacted =
            std::env::args_os().map(|argument| match argument.to_string_lossy().split_once("://") {
                Some((scheme, _)) => format!("{scheme}://<redacted>").into(),
                None => argument.clone(),
            });
        Cli::try_parse_from(redacted).err().unwrap_or(error).exit()
    })
}

/// Moves writes to standard error off this thread, which must always be free to renew the lease and kill the command.
fn write_in_background() -> Writer {
    std::panic::set_hook(Box::new(|panic| {
        let _ = Log::Queued.write(format!("fence: {panic}\n").as_bytes());
    }));
    lease_process::output::start()
}

fn main() -> ExitCode {
    if let Some(code) = lock::run_if_reaper() {
        return code;
    }
    let cli = parse();
    let is_lock = matches!(cli.command, Command::Lock(_));
    let writer = is_lock.then(write_in_background);
    cli.store.warn_of_unused_options();
    let filter = EnvFilter::try_from_env("FENCE_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_LOG));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| Log::Queued)
        .with_ansi(std::io::stderr().is_terminal())
        .init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(carry_out(&cli.store, cli.command, writer)),
        Err(error) => Err(error.into()),
    };
    ended.unwrap_or_else(|error| output::fail(&error, 1))
}

async fn carry_out(store: &Store, command: Command, writer: Option<Writer>) -> Result<ExitCode, Failure> {
    match command {
        Command::Lock(args) => Ok(lock::lock(store, args, writer).await),
        Command::Acquire(args) => acquire::acquire(store, args).await,
        Command::Renew(args) => by_token::renew(store, args).await,
        Command::Release(args) => by_token::release(store, args).await,
        Command::Get(args) => get::get(store, args).await,
        Command::List(args) => list::list(store, args).await,
        Command::Force(args) => force::force(store, args).await,
        Command::History(args) => history::history(store, args).await,
        Command::Watch(args) => watch::watch(store, args).await,
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "fence", &mut std::io::stdout().lock());
            Ok(ExitCode::SUCCESS)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Cli;

    #[test]
    fn every_command_explains_itself_and_all_its_arguments() {
        let mut command = Cli::command();
        // Adds help and version; panics where the definition does not hold together.
        command.build();
        for inner in command.get_subcommands() {
            let name = inner.get_name();
            assert!(inner.get_about().is_some(), "{name} says nothing of itself");
            for argument in inner.get_arguments() {
                let id = argument.get_id();
                assert!(argument.get_help().is_some(), "{name} says nothing of {id}");
            }
            let servers = inner
                .get_arguments()
                .any(|argument| argument.get_id() == "servers");
            assert!(
                servers || ["completions", "help"].contains(&name),
                "{name} cannot be told where the store is"
            );
        }
    }
}
