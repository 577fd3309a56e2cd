//! The command line `reward-ledger`: arguments, one call of the ledger, words for people or JSON for programs.
//!
//! Exit codes: 0 done (also a replay), 1 it could not be done, 2 bad arguments, 3 refused by the ledger (stale, conflict, not
//! found), 4 an audit found violations.

mod archive;
mod audit;
mod backend;
mod claims;
mod fences;
mod opening;
mod outbox;
mod output;
mod payout;
mod publishing;
mod remote;
mod reversals;
mod secrets;
mod serve;
mod sheet;
mod support;
mod watched;

use std::error::Error;
use std::io::IsTerminal as _;
use std::path::Path;
use std::process::ExitCode;

use clap::builder::BoolishValueParser;
use clap::{Args, CommandFactory as _, Parser, Subcommand};
use clap_complete::Shell;
use serde::Serialize;
use serde_json::json;
use tracing_subscriber::EnvFilter;

use self::backend::Backend;
use self::opening::{Intent, StoreArgs};
use self::output::{say_error, say_progress};
use crate::types::{InvalidField, PlayerId};

/// What help says of the whole.
const AFTER_HELP: &str = "\
Exit codes:
  0  success, including a replayed claim
  1  error
  2  invalid arguments
  3  refused by the ledger: stale token, conflict or not found
  4  an audit found violations

REWARD_LEDGER_LOG sets the filter for logs on standard error, such as warn or reward_ledger=debug.";

/// A ledger of rewards that refuses stale fencing tokens.
#[derive(Debug, Parser)]
#[command(name = "reward-ledger", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Where the ledger is, and how answers are written.
#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    store: StoreArgs,
    /// Print JSON instead of text
    #[arg(long, env = "REWARD_LEDGER_JSON", value_parser = BoolishValueParser::new())]
    json: bool,
}

impl Common {
    /// Writes one answer.
    fn say(&self, words: &str, json: impl Serialize) -> std::io::Result<()> {
        lease_process::output::print(match self.json {
            true => json!(json).to_string(),
            false => words.to_owned(),
        })
    }

    /// Writes the last answer of a command.
    fn end(&self, ended: Ended, words: &str, json: impl Serialize) -> Result<Ended, Failure> {
        self.say(words, json)?;
        Ok(ended)
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Serve the ledger over HTTP until SIGINT or SIGTERM
    Serve(Box<serve::ServeArgs>),
    /// Grant a reward at most once
    Claim(claims::ClaimArgs),
    /// Show a player's claim with its delivery and reversal
    Get(claims::GetArgs),
    /// List the claims that match all filters
    Find(support::FindArgs),
    /// Show a player's totals by item, net of reversals
    Totals(support::TotalsArgs),
    /// Reverse one claim, or all that match the filters
    Reverse(reversals::ReverseArgs),
    /// Cancel an event or a source key: reverse it if it was granted, and otherwise refuse its claim in future
    Void(reversals::VoidArgs),
    /// Pay the rows of a CSV file, each at most once
    Payout(payout::PayoutArgs),
    /// List payment attempts
    Payments(support::PaymentsArgs),
    /// Check the whole ledger against its invariants
    Audit(audit::AuditArgs),
    /// Resolve dead letters and prune delivered rows
    #[command(subcommand)]
    Outbox(outbox::OutboxCommand),
    /// Export the ledger as JSON lines
    Export(archive::ExportArgs),
    /// Import an export into an empty ledger on any store
    Import(archive::ImportArgs),
    /// Show and reset fences
    #[command(subcommand)]
    Fence(fences::FenceCommand),
    /// Create or upgrade the ledger and exit; on PostgreSQL, run it as the owner of the tables
    Migrate(Common),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
}

/// How a command ended that could be carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ended {
    Done,
    Refused,
    Violated,
}

/// Arguments that the parser of arguments could not judge.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct BadArguments(&'static str);

type Failure = Box<dyn Error + Send + Sync>;

/// Runs the command that the process was started with.
#[must_use]
pub fn run() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        // Help and the version.
        Err(asked) if !asked.use_stderr() => asked.exit(),
        Err(error) => {
            let shown = error.render().to_string();
            say_progress(secrets::hide(&shown, std::env::args()).trim_end());
            return ExitCode::from(2);
        }
    };
    let filter = EnvFilter::try_from_env("REWARD_LEDGER_LOG")
        .unwrap_or_else(|_| EnvFilter::new("warn,reward_ledger=info,lease_tls=info"));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| lease_process::output::Log::Queued)
        .with_ansi(std::io::stderr().is_terminal())
        .init();
    let _serving = matches!(cli.command, Command::Serve(_)).then(lease_process::serve);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(Box::pin(carry_out(cli.command))),
        Err(error) => Err(error.into()),
    };
    match ended {
        Ok(Ended::Done) => ExitCode::SUCCESS,
        Ok(Ended::Refused) => ExitCode::from(3),
        Ok(Ended::Violated) => ExitCode::from(4),
        Err(error) => {
            say_error(&*error);
            match error.is::<BadArguments>() {
                true => ExitCode::from(2),
                false => ExitCode::FAILURE,
            }
        }
    }
}

async fn carry_out(command: Command) -> Result<Ended, Failure> {
    match command {
        Command::Serve(args) => serve::serve(*args).await,
        Command::Claim(args) => claims::claim(args).await,
        Command::Get(args) => claims::get(args).await,
        Command::Find(args) => support::find(args).await,
        Command::Totals(args) => support::totals(args).await,
        Command::Reverse(args) => reversals::reverse(args).await,
        Command::Void(args) => reversals::void(args).await,
        Command::Payout(args) => payout::payout(args).await,
        Command::Payments(args) => support::payments(args).await,
        Command::Audit(args) => audit::audit(args).await,
        Command::Outbox(command) => outbox::outbox(command).await,
        Command::Export(args) => archive::export(args).await,
        Command::Import(args) => archive::import(args).await,
        Command::Fence(command) => fences::fence(command).await,
        Command::Migrate(common) => {
            common.store.open().await?.open().close().await?;
            common.end(
                Ended::Done,
                "the ledger is up to date",
                json!({"up_to_date": true}),
            )
        }
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "reward-ledger", &mut script);
            // For bash, clap_complete 4.6 spells a program's hyphen in two ways, and no subcommand completes.
            let script = String::from_utf8(script)?.replace("reward__subcmd__ledger", "reward__ledger");
            lease_process::output::print(script)?;
            Ok(Ended::Done)
        }
    }
}

/// Parses a player id. Unlike the API, arguments may write a number as `+7` or `007`.
fn player(text: &str) -> Result<PlayerId, InvalidField> {
    PlayerId::parse(text).or_else(|error| text.parse().map(PlayerId::new).map_err(|_| error))
}

/// An error of the system, with the file that it is about.
fn of_file(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| format!("{}: {error}", path.display()).into()
}

/// Opens the ledger, does the work, and closes it.
async fn with_ledger(
    common: &Common,
    intent: Intent,
    work: impl AsyncFnOnce(&Backend) -> Result<Ended, Failure>,
) -> Result<Ended, Failure> {
    let backend = common.store.backend(intent).await?;
    let ended = work(&backend).await;
    let closed = match backend {
        Backend::Local(ledger) => ledger.close().await,
        Backend::Remote(_) => Ok(()),
    };
    let ended = ended?;
    closed?;
    Ok(ended)
}

/// Calls `page` with each cursor that it returns, until it returns none.
async fn each_page<C>(
    mut page: impl AsyncFnMut(Option<C>) -> Result<Option<C>, Failure>,
) -> Result<Ended, Failure> {
    let mut after = page(None).await?;
    while after.is_some() {
        after = page(after).await?;
    }
    Ok(Ended::Done)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Cli;

    /// Every command at every depth, with the words that lead to it.
    fn visit(command: &clap::Command, words: &str, seen: &mut Vec<String>) {
        assert!(command.get_about().is_some(), "{words} says nothing of itself");
        for argument in command.get_arguments() {
            let name = argument.get_id();
            assert!(argument.get_help().is_some(), "{words} says nothing of {name}");
            assert!(!argument.is_hide_set(), "{words} hides {name}");
        }
        for inner in command.get_subcommands() {
            let words = format!("{words} {}", inner.get_name());
            visit(inner, &words, seen);
            if inner.get_subcommands().next().is_none() {
                let named = |name: &str| inner.get_arguments().any(|argument| argument.get_id() == name);
                if !words.contains(" help") && !words.ends_with(" completions") {
                    assert!(
                        named("store") && named("json"),
                        "{words} takes no --store or no --json"
                    );
                    seen.push(words);
                }
            }
        }
    }

    #[test]
    fn every_command_explains_itself_and_all_its_arguments() {
        let mut command = Cli::command();
        // Adds help and version; panics where the definition does not hold together.
        command.build();
        let mut seen = Vec::new();
        visit(&command, "reward-ledger", &mut seen);
        assert_eq!(
            seen,
            [
                "reward-ledger serve",
                "reward-ledger claim",
                "reward-ledger get",
                "reward-ledger find",
                "reward-ledger totals",
                "reward-ledger reverse",
                "reward-ledger void",
                "reward-ledger payout",
                "reward-ledger payments",
                "reward-ledger audit",
                "reward-ledger outbox list",
                "reward-ledger outbox retry",
                "reward-ledger outbox discard",
                "reward-ledger outbox prune",
                "reward-ledger export",
                "reward-ledger import",
                "reward-ledger fence get",
                "reward-ledger fence reset",
                "reward-ledger migrate",
            ]
        );
    }
}
