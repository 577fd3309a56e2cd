//! The program `reward-ledger`. Each command parses its arguments, calls the ledger, and prints text or JSON.
//!
//! | Exit code | Meaning |
//! |---|---|
//! | 0 | Success, including a replay |
//! | 1 | The command failed |
//! | 2 | Invalid arguments |
//! | 3 | The ledger refused the request, for example as stale, conflicting or not found |
//! | 4 | An audit found violations, or a reconciliation differences |

mod archive;
mod audit;
mod audit_input;
mod backend;
mod claims;
mod create;
mod fences;
mod grid;
mod history;
mod migrate;
mod moving;
mod opening;
mod operator;
mod other_ledgers;
mod outbox;
mod output;
mod payer;
mod payout;
mod period;
mod publishing;
mod reconcile;
mod remote;
mod report;
mod resolve;
mod reversals;
mod secrets;
mod serve;
mod settings;
mod sheet;
mod spend;
mod support;
#[cfg(feature = "sled")]
mod unwritable;
mod void;
mod watched;

use std::cell::OnceCell;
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
use self::output::{printable, printable_lines, say_error, say_progress};
use crate::types::InvalidField;

/// What help says of the whole.
const AFTER_HELP: &str = "\
Exit codes:
  0  success, including a replayed claim
  1  error
  2  invalid arguments
  3  refused by the ledger: stale token, conflict, insufficient balance or not found; or a reversal is still owed
  4  an audit found violations, reconcile found differences, or migrate --check found problems

REWARD_LEDGER_LOG sets the filter for logs on standard error, such as warn or reward_ledger=debug.";

/// A ledger of rewards that refuses stale fencing tokens.
#[derive(Parser)]
#[command(name = "reward-ledger", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

// A command's own arguments, after those that all commands have. A doc comment would become part of the help.
#[derive(Args)]
struct Invocation<T: Args> {
    #[command(flatten)]
    common: Common,
    #[command(flatten)]
    args: T,
}

impl<T: Args> Invocation<T> {
    /// Runs the command, and closes the ledger that it has opened.
    async fn run(
        self,
        command: impl AsyncFnOnce(T, &Common) -> Result<Ended, Failure>,
    ) -> Result<Ended, Failure> {
        let ended = command(self.args, &self.common).await;
        match self.common.opened.into_inner() {
            Some(Backend::Local(ledger)) => {
                let closed = ledger.close().await;
                ended.and_then(|ended| Ok(closed.map(|()| ended)?))
            }
            Some(Backend::Remote(_)) | None => ended,
        }
    }
}

/// Where the ledger is, and how answers are written.
#[derive(Args)]
struct Common {
    #[command(flatten)]
    store: StoreArgs,
    /// Print JSON instead of text
    #[arg(long, env = "REWARD_LEDGER_JSON", value_parser = BoolishValueParser::new())]
    json: bool,
    #[arg(skip)]
    opened: OnceCell<Backend>,
}

impl Common {
    /// Opens the ledger until the command ends. Later calls return the same one.
    async fn open(&self, intent: Intent) -> Result<&Backend, Failure> {
        if let Some(backend) = self.opened.get() {
            return Ok(backend);
        }
        let backend = self.store.backend(intent).await?;
        Ok(self.opened.get_or_init(|| backend))
    }

    /// Writes one answer.
    fn say(&self, words: &str, json: impl Serialize) -> std::io::Result<()> {
        lease_process::output::print(match self.json {
            true => json!(json).to_string(),
            false => printable_lines(words),
        })
    }

    /// Writes the last answer of a command.
    fn end(&self, ended: Ended, words: &str, json: impl Serialize) -> Result<Ended, Failure> {
        self.say(words, json)?;
        Ok(ended)
    }

    /// Ends a command whose request the ledger has refused.
    fn refuse(&self, detail: &str) -> Result<Ended, Failure> {
        let result = json!({ "outcome": "refused", "detail": detail });
        self.end(Ended::Refused, &format!("refused: {}", printable(detail)), result)
    }
}

#[derive(Subcommand)]
enum Command {
    /// Serve the ledger over HTTP until SIGINT or SIGTERM
    Serve(Box<Invocation<serve::ServeArgs>>),
    /// Grant a reward at most once
    Claim(Invocation<claims::ClaimArgs>),
    /// Show a player's event: each item with its delivery, partial refunds and reversal
    Get(Invocation<claims::GetArgs>),
    /// List the claims that match all filters
    Find(Invocation<support::Filter>),
    /// List what a player has received and paid, newest first, with the balances
    History(Invocation<history::HistoryArgs>),
    /// Show a player's totals by item, net of reversals
    Totals(Invocation<support::TotalsArgs>),
    /// Sum each item's grants, purchases, spends, refunds and reversals in a period
    Report(Invocation<report::ReportArgs>),
    /// Reverse one claim, or all that match the filters
    Reverse(Invocation<reversals::ReverseArgs>),
    /// Take back what an event or a source key has paid, and refuse its claims in future
    Void(Invocation<void::VoidArgs>),
    /// Take an amount from a player's balance at most once
    Spend(Invocation<spend::SpendArgs>),
    /// Pay the rows of a CSV file or an .xlsx workbook, each at most once
    Payout(Invocation<payout::PayoutArgs>),
    /// List payment attempts
    Payments(Invocation<support::PaymentsArgs>),
    /// Decide a payment attempt that needs an operator
    Resolve(Invocation<resolve::ResolveArgs>),
    /// Compare a seller's report of a period with the ledger's purchases and refunds
    Reconcile(Invocation<reconcile::ReconcileArgs>),
    /// Check the whole ledger against its invariants
    Audit(Invocation<audit::AuditArgs>),
    /// Resolve dead letters and prune delivered rows
    #[command(subcommand)]
    Outbox(outbox::OutboxCommand),
    /// Export the ledger as JSON lines
    Export(Invocation<archive::ExportArgs>),
    /// Check that an export is complete and unchanged, without importing it
    Verify(archive::VerifyArgs),
    /// Import an export into a new or empty ledger on any store
    Import(Invocation<archive::ImportArgs>),
    /// Move a sled ledger to an empty PostgreSQL database, as its owner, and seal the source; safe to repeat
    Move(Invocation<moving::MoveArgs>),
    /// Show and reset fences
    #[command(subcommand)]
    Fence(fences::FenceCommand),
    /// Show or change the settings that are stored in the ledger
    Settings(Invocation<settings::SettingsArgs>),
    /// Create a new ledger on sled; fails if there is one
    Create(Invocation<create::CreateArgs>),
    /// Create or upgrade a ledger on PostgreSQL, as the owner of its tables
    #[command(mut_arg("store", migrate::optional_store))]
    Migrate(Invocation<migrate::MigrateArgs>),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
}

/// The exit code of a command that had no error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ended {
    Done = 0,
    Refused = 3,
    Violated = 4,
}

/// Invalid arguments that the argument parser cannot detect.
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
        Ok(ended) => ExitCode::from(ended as u8),
        Err(error) => {
            match remote::service_failure(&error) {
                Some(_) => say_error(&*Failure::from(error.to_string())),
                None => say_error(&*error),
            }
            match is_about_arguments(&error) {
                true => ExitCode::from(2),
                false if reversals::is_spend_not_voided(&error) => ExitCode::from(Ended::Refused as u8),
                false => ExitCode::FAILURE,
            }
        }
    }
}

/// Values from files and stores are validated behind other errors, so these types can only come from arguments.
fn is_about_arguments(error: &Failure) -> bool {
    error.is::<BadArguments>()
        || error.is::<lease_core::InvalidValue>()
        || error.is::<InvalidField>()
        || error.is::<crate::types::InvalidTime>()
        || error.is::<crate::InvalidClaim>()
        || error.is::<crate::InvalidEventId>()
        || matches!(error.downcast_ref(), Some(crate::ClaimError::MissingValue { .. }))
        || matches!(error.downcast_ref(), Some(crate::RewardError::Invalid { .. }))
}

async fn carry_out(command: Command) -> Result<Ended, Failure> {
    match command {
        Command::Serve(it) => it.run(serve::serve).await,
        Command::Claim(it) => it.run(claims::claim).await,
        Command::Get(it) => it.run(claims::get).await,
        Command::Find(it) => it.run(support::find).await,
        Command::History(it) => it.run(history::history).await,
        Command::Totals(it) => it.run(support::totals).await,
        Command::Report(it) => it.run(report::report).await,
        Command::Reverse(it) => it.run(reversals::reverse).await,
        Command::Void(it) => it.run(void::void).await,
        Command::Spend(it) => it.run(spend::spend).await,
        Command::Payout(it) => it.run(payout::payout).await,
        Command::Payments(it) => it.run(support::payments).await,
        Command::Resolve(it) => it.run(resolve::resolve).await,
        Command::Reconcile(it) => it.run(reconcile::reconcile).await,
        Command::Audit(it) => it.run(audit::audit).await,
        Command::Outbox(command) => outbox::outbox(command).await,
        Command::Export(it) => it.run(archive::export).await,
        Command::Verify(args) => archive::verify(args).await,
        Command::Import(it) => it.run(archive::import).await,
        Command::Move(it) => it.run(moving::move_to_postgres).await,
        Command::Fence(command) => fences::fence(command).await,
        Command::Settings(it) => it.run(settings::settings).await,
        Command::Create(it) => it.run(create::create).await,
        Command::Migrate(it) => it.run(migrate::migrate).await,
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

/// An error of the system, with the file that it is about.
fn of_file(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| format!("{}: {error}", path.display()).into()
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
                if !words.contains(" help") && !matches!(inner.get_name(), "completions" | "verify") {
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
                "reward-ledger history",
                "reward-ledger totals",
                "reward-ledger report",
                "reward-ledger reverse",
                "reward-ledger void",
                "reward-ledger spend",
                "reward-ledger payout",
                "reward-ledger payments",
                "reward-ledger resolve",
                "reward-ledger reconcile",
                "reward-ledger audit",
                "reward-ledger outbox list",
                "reward-ledger outbox retry",
                "reward-ledger outbox discard",
                "reward-ledger outbox prune",
                "reward-ledger outbox mark-restored",
                "reward-ledger export",
                "reward-ledger import",
                "reward-ledger move",
                "reward-ledger fence get",
                "reward-ledger fence reset",
                "reward-ledger settings",
                "reward-ledger create",
                "reward-ledger migrate",
            ]
        );
    }
}
