//! The server binary: arguments, signals, one line when it serves.

mod admin_client;
mod allocator;
mod backup;
mod certs;
mod cluster;
mod config_file;
mod duration;
mod limits;
mod logging;
mod settings;
mod tls_settings;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::string::FromUtf8Error;
use std::time::Duration;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use clap_complete::Shell;
use lease_store::{Server, ServerError};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};

use self::backup::{BackupArgs, RestoreArgs, VerifyArgs};
use self::certs::CertsArgs;
use self::cluster::{ClusterArgs, Shown};
use self::config_file::ConfigFileError;
use self::settings::{Keeps, Resolved, Settings, SettingsError};

/// How long a failed node may take to shut down.
const FAILED_EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A Redis-compatible lease server with linearizable fencing tokens.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: ServeArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the server until SIGINT or SIGTERM (the default command)
    Serve(Box<ServeArgs>),
    /// Show or change cluster membership and leadership
    Cluster(ClusterArgs),
    /// Save a backup from any running node
    Backup(BackupArgs),
    /// Verify a backup and summarize its contents
    Verify(VerifyArgs),
    /// Create a data directory from a backup or from a surviving node's data directory
    Restore(RestoreArgs),
    /// Generate a CA and node certificates
    Certs(CertsArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// TOML configuration file. Flags and environment variables override the file
    #[arg(long, env = "LEASE_STORE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
}

/// Why the server does not start with what it was told.
#[derive(Debug, Error)]
enum SetupError {
    #[error(transparent)]
    File(#[from] ConfigFileError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("cannot start the runtime")]
    Runtime(#[source] io::Error),
}

impl ServeArgs {
    /// The options and the environment first, then the file, then the defaults.
    fn resolve(self) -> Result<Resolved, SetupError> {
        let file = match &self.config {
            Some(path) => config_file::read(path)?,
            None => Settings::default(),
        };
        Ok(self.settings.over(file)?.resolve()?)
    }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    logging::begin();
    let args = match cli.command {
        Some(Command::Serve(args)) => *args,
        Some(Command::Cluster(args)) => return run(cluster::run(args)),
        Some(Command::Backup(args)) => return run(backup::back_up(&args)),
        Some(Command::Verify(args)) => return show(backup::check(&args)),
        Some(Command::Restore(args)) => return run(backup::start_anew(args)),
        Some(Command::Certs(args)) => return show(certs::make(&args)),
        Some(Command::Completions { shell }) => return show(completions(shell)),
        None => cli.serve,
    };
    let _serving = lease_process::serve();
    allocator::purge_in_background();
    let set_up = args.resolve().and_then(|resolved| {
        let runtime = runtime(resolved.workers).map_err(SetupError::Runtime)?;
        Ok((resolved, runtime))
    });
    let served = match set_up {
        Ok((resolved, runtime)) => runtime.block_on(serve(resolved)),
        Err(error) => {
            tracing::error!("{}", lease_core::error_chain(&error));
            return ExitCode::FAILURE;
        }
    };
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{}", lease_core::error_chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn completions(shell: Shell) -> Result<Shown, FromUtf8Error> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "lease-store", &mut script);
    // For bash, clap_complete 4.6 spells a program's hyphen in two ways, and no subcommand completes.
    let output = String::from_utf8(script)?.replace("lease__subcmd__store", "lease__store");
    Ok(Shown { output, note: None })
}

fn run<E: std::error::Error>(command: impl Future<Output = Result<Shown, E>>) -> ExitCode {
    match runtime(1) {
        Ok(runtime) => show(runtime.block_on(command)),
        Err(error) => show(Err(SetupError::Runtime(error))),
    }
}

/// Shows what a command gave: its result on standard output, the rest beside it.
fn show<E: std::error::Error>(done: Result<Shown, E>) -> ExitCode {
    let printed = done
        .map_err(|error| lease_core::error_chain(&error))
        .and_then(
            |Shown { output, note }| match io::stdout().write_all(output.as_bytes()) {
                Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(format!(
                    "the command succeeded, but its output could not be written: {error}"
                )),
                _ => Ok(note),
            },
        );
    let (note, code) = match printed {
        Ok(note) => (note, ExitCode::SUCCESS),
        Err(error) => (Some(format!("lease-store: {error}")), ExitCode::FAILURE),
    };
    if let Some(note) = note {
        let _ = writeln!(io::stderr(), "{note}");
    }
    code
}

fn runtime(workers: u16) -> io::Result<tokio::runtime::Runtime> {
    if workers == 1 {
        return tokio::runtime::Builder::new_current_thread().enable_all().build();
    }
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(usize::from(workers))
        .enable_all()
        .build()
}

async fn serve(resolved: Resolved) -> Result<(), ServerError> {
    if resolved.keeps == Keeps::Nothing {
        tracing::warn!("--memory: all leases, tokens and request ids are lost on restart");
    }
    // Before anything serves, so that no signal finds nobody listening.
    let mut signals = Signals::new();
    let mut hangup = listen(SignalKind::hangup());
    let server = tokio::select! {
        biased;
        // A node of a cluster may wait for the others for long.
        name = signals.next() => {
            tracing::info!(signal = name, "stopping during startup");
            return Ok(());
        }
        server = Server::start(resolved.config) => server?,
    };
    if let Err(error) = lease_process::output::print(server.ready().to_string()) {
        tracing::warn!(%error, "cannot print the ready line");
    }
    loop {
        tokio::select! {
            biased;
            failed = server.failed() => {
                tracing::error!("{}", lease_core::error_chain(&failed));
                lease_process::panics::exit_within(FAILED_EXIT_TIMEOUT);
                // What can still be answered and closed is; the failure is what counts.
                let _ = server.shutdown().await;
                return Err(failed);
            }
            name = signals.next() => {
                tracing::info!(signal = name, "stopping");
                return server.shutdown().await;
            }
            () = received(hangup.as_mut()) => server.reload(),
        }
    }
}

/// SIGINT and SIGTERM.
struct Signals {
    interrupt: Option<tokio::signal::unix::Signal>,
    terminate: Option<tokio::signal::unix::Signal>,
}

impl Signals {
    fn new() -> Self {
        Self {
            interrupt: listen(SignalKind::interrupt()),
            terminate: listen(SignalKind::terminate()),
        }
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            () = received(self.interrupt.as_mut()) => "SIGINT",
            () = received(self.terminate.as_mut()) => "SIGTERM",
        }
    }
}

fn listen(kind: SignalKind) -> Option<tokio::signal::unix::Signal> {
    signal(kind)
        .inspect_err(|error| tracing::warn!(%error, "cannot install a signal handler"))
        .ok()
}

async fn received(signal: Option<&mut tokio::signal::unix::Signal>) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => std::future::pending().await,
    }
}
