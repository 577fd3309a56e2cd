//! The program `lease-store`. It parses the arguments, handles signals, and prints one line when it is ready.

mod admin_client;
mod allocator;
mod backup;
mod certs;
mod cluster;
mod config_file;
mod data_dir;
mod duration;
mod limits;
mod logging;
mod settings;
mod tls_settings;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Args, CommandFactory as _, Parser, Subcommand};
use clap_complete::Shell;
use futures_util::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::backup::{BackupArgs, RestoreArgs, VerifyArgs};
use self::certs::CertsArgs;
use self::cluster::{ClusterArgs, Shown};
use self::settings::{Resolved, Settings};
use crate::cluster::formation::Creation;
use crate::{Server, ServerError};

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
    /// Create a store, or show or change its membership and leadership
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
    /// TOML configuration file. Flags and environment variables override the file. With one, an empty data directory
    /// waits for `cluster init`
    #[arg(long, env = "LEASE_STORE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory to use unless another setting names one; for service definitions and images
    #[arg(long, env = "LEASE_STORE_DEFAULT_DATA_DIR", value_name = "DIR")]
    default_data_dir: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
}

impl ServeArgs {
    /// Resolves the settings and serves until the server stops.
    fn run(self) -> Result<()> {
        let file = self.config.as_deref().map(config_file::read).transpose()?;
        let file = file.unwrap_or_default();
        let mut settings = self.settings.over(file.clone())?;
        data_dir::choose(&mut settings, file.data_dir.as_deref(), self.default_data_dir)?;
        let resolved = settings.resolve()?;
        // A node with a settings file is a service, which may start unattended on a missing mount.
        let creation = match self.config {
            Some(_) => Creation::Awaited,
            None => Creation::Automatic,
        };
        Ok(runtime(resolved.workers)?.block_on(serve(resolved, creation))?)
    }
}

/// Runs the program with the arguments of the process.
#[must_use]
pub fn run() -> ExitCode {
    let cli = Cli::parse();
    logging::begin();
    let args = match cli.command {
        Some(Command::Serve(args)) => *args,
        Some(Command::Cluster(args)) => return finish(block_on(cluster::run(args))),
        Some(Command::Backup(args)) => return show(block_on(backup::back_up(&args))),
        Some(Command::Verify(args)) => return show(backup::check(&args)),
        Some(Command::Restore(args)) => return show(block_on(backup::start_anew(args))),
        Some(Command::Certs(args)) => return show(certs::make(&args)),
        Some(Command::Completions { shell }) => return show(completions(shell)),
        None => cli.serve,
    };
    let _serving = lease_process::serve();
    allocator::purge_in_background();
    if let Err(error) = args.run() {
        tracing::error!("{error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn completions(shell: Shell) -> Result<Shown> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "lease-store", &mut script);
    // For bash, clap_complete 4.6 spells a program's hyphen in two ways, and no subcommand completes.
    let output = String::from_utf8(script)?.replace("lease__subcmd__store", "lease__store");
    Ok(Shown { output, note: None })
}

fn block_on<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    runtime(1)?.block_on(command)
}

fn show(done: Result<Shown>) -> ExitCode {
    finish(done.map(|shown| (shown, ExitCode::SUCCESS)))
}

/// Prints a command's result to standard output, and its note or error to standard error.
fn finish(done: Result<(Shown, ExitCode)>) -> ExitCode {
    let printed = done.and_then(
        |(shown, code)| match io::stdout().write_all(shown.output.as_bytes()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(error).context("the command succeeded, but its output could not be written")
            }
            _ => Ok((shown.note, code)),
        },
    );
    let (note, code) = match printed {
        Ok(printed) => printed,
        Err(error) => (Some(format!("lease-store: {error:#}")), ExitCode::FAILURE),
    };
    if let Some(note) = note {
        let _ = writeln!(io::stderr(), "{note}");
    }
    code
}

fn runtime(workers: u16) -> Result<tokio::runtime::Runtime> {
    let mut builder = match workers {
        1 => tokio::runtime::Builder::new_current_thread(),
        _ => tokio::runtime::Builder::new_multi_thread(),
    };
    builder.worker_threads(usize::from(workers)).enable_all();
    builder.build().context("cannot start the runtime")
}

async fn serve(resolved: Resolved, creation: Creation) -> Result<(), ServerError> {
    if resolved.in_memory {
        tracing::warn!("--memory: all leases, tokens and request ids are lost on restart");
    }
    // Install the handlers before serving, so that no signal is missed.
    let mut stop = std::pin::pin!(stop_signal());
    let mut hangup = listen(SignalKind::hangup());
    let server = tokio::select! {
        biased;
        // A cluster node may wait a long time for its peers, and an empty one for `cluster init`.
        name = &mut stop => {
            tracing::info!(signal = name, "stopping during startup");
            return Ok(());
        }
        server = Server::start_with(resolved.config, creation) => server?,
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
                // Shut down as cleanly as possible, but report the original failure.
                let _ = server.shutdown().await;
                return Err(failed);
            }
            name = &mut stop => {
                tracing::info!(signal = name, "stopping");
                return server.shutdown().await;
            }
            Some(_) = OptionFuture::from(hangup.as_mut().map(Signal::recv)) => server.reload(),
        }
    }
}

/// Installs the handlers for SIGINT and SIGTERM at once. The future returns the name of the first signal.
fn stop_signal() -> impl Future<Output = &'static str> {
    let mut interrupt = listen(SignalKind::interrupt());
    let mut terminate = listen(SignalKind::terminate());
    async move {
        tokio::select! {
            biased;
            Some(_) = OptionFuture::from(interrupt.as_mut().map(Signal::recv)) => "SIGINT",
            Some(_) = OptionFuture::from(terminate.as_mut().map(Signal::recv)) => "SIGTERM",
            else => std::future::pending().await,
        }
    }
}

fn listen(kind: SignalKind) -> Option<Signal> {
    signal(kind)
        .inspect_err(|error| tracing::warn!(%error, "cannot install a signal handler"))
        .ok()
}
