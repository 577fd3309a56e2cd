//! `serve`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use lease_tls::Identity;
use serde_json::json;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::backend::Backend;
use super::opening::Intent;
use super::publishing::PublishArgs;
use super::watched::{self, Watched};
use super::{BadArguments, Common, Ended, Failure};
use crate::http::{Access, BearerTokens, Service};
use crate::ledger::Ledger;
use crate::limits::BULK_ROWS_MAX;
use crate::outbox::spawn;
use crate::store::Health;
use crate::types::Settings;

/// How often token, header and CA files are checked for changes.
const RELOAD_EVERY: Duration = Duration::from_millis(500);
/// The outbox is pruned as often as its retention period, within these bounds.
const PRUNE_EVERY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(24 * 60 * 60));

const NO_TOKENS: BadArguments = BadArguments(
    "without tokens, every user of this host could read and change the ledger; set --token-file and --app-token-file, or \
     --trust-local-users on a loopback address",
);
const ONE_TOKEN: BadArguments = BadArguments(
    "the operator's token can export and reverse every grant, so applications need their own; set both --token-file and \
     --app-token-file",
);

#[derive(Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are switches of a command line, each of its own"
)]
pub(super) struct ServeArgs {
    /// Address to listen on
    #[arg(
        long,
        env = "REWARD_LEDGER_LISTEN",
        value_name = "IP:PORT",
        default_value = "127.0.0.1:7430"
    )]
    listen: SocketAddr,
    /// File with the operator's bearer token, which allows everything; reloaded when it changes
    #[arg(long, env = "REWARD_LEDGER_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// File with the applications' bearer token, which allows claims, voids, payments and reading single records
    #[arg(long, env = "REWARD_LEDGER_APP_TOKEN_FILE", value_name = "FILE")]
    app_token_file: Option<PathBuf>,
    /// File with the support staff's bearer token, which can use the console and changes nothing
    #[arg(
        long,
        env = "REWARD_LEDGER_SUPPORT_TOKEN_FILE",
        value_name = "FILE",
        requires_all = ["token_file", "app_token_file"]
    )]
    support_token_file: Option<PathBuf>,
    /// Instead of requiring tokens, let every user and program of this host read and change the ledger; only on loopback
    #[arg(long, env = "REWARD_LEDGER_TRUST_LOCAL_USERS", value_parser = BoolishValueParser::new())]
    trust_local_users: bool,
    /// Server certificate (PEM); the service then accepts only HTTPS
    #[arg(
        long,
        env = "REWARD_LEDGER_TLS_CERT",
        value_name = "FILE",
        requires = "tls_key"
    )]
    tls_cert: Option<PathBuf>,
    /// Private key (PEM) for --tls-cert
    #[arg(
        long,
        env = "REWARD_LEDGER_TLS_KEY",
        value_name = "FILE",
        requires = "tls_cert"
    )]
    tls_key: Option<PathBuf>,
    /// Allow a non-loopback address without TLS; if no tokens are set, accept every client except web pages
    #[arg(long, env = "REWARD_LEDGER_INSECURE", value_parser = BoolishValueParser::new())]
    insecure: bool,
    /// Refuse memory:, the only store on which the service starts with a new ledger
    #[arg(long, env = "REWARD_LEDGER_EXISTING", value_parser = BoolishValueParser::new())]
    existing: bool,
    /// Accept claims without a fencing token; only the unique event id protects them
    #[arg(long, env = "REWARD_LEDGER_ALLOW_UNFENCED", value_parser = BoolishValueParser::new())]
    allow_unfenced: bool,
    /// Keep the players' balances in a new or imported ledger, instead of delivering its entries
    #[arg(long, env = "REWARD_LEDGER_KEEP_BALANCES", conflicts_with = "target", value_parser = BoolishValueParser::new())]
    keep_balances: bool,
    /// With --keep-balances, also credit the entries that wait in the outbox; refused if any was sent
    #[arg(long, env = "REWARD_LEDGER_CREDIT_PENDING", requires = "keep_balances", value_parser = BoolishValueParser::new())]
    credit_pending: bool,
    /// Regularly prune grants that were delivered longer ago than this, such as 30d [default: keep them]
    #[arg(long, env = "REWARD_LEDGER_OUTBOX_RETENTION", value_name = "AGE", value_parser = retention)]
    outbox_retention: Option<Duration>,
    /// Maximum rows of an uploaded payout or of a reversal with an expected count; all are held in memory
    #[arg(long, env = "REWARD_LEDGER_MAX_BULK_ROWS", value_name = "N", default_value_t = BULK_ROWS_MAX)]
    max_bulk_rows: usize,
    #[command(flatten)]
    publish: PublishArgs,
}

pub(super) async fn serve(args: ServeArgs, common: &Common) -> Result<Ended, Failure> {
    let hangup = signal(SignalKind::hangup())?;
    let (access, mut token_files) = open_access(&args)?;
    let support = open_support(&args, &mut token_files)?;
    let tls = match args.tls_cert.clone().zip(args.tls_key.clone()) {
        Some((certificate, key)) => Some(lease_tls::Server::open(&Identity { certificate, key })?),
        None => None,
    };
    if tls.is_none() && !args.insecure && !args.listen.ip().is_loopback() {
        return Err(format!(
            "{} is reachable from other hosts, which would send their token in plain text; set --tls-cert and \
             --tls-key, or --insecure on a trusted network",
            args.listen
        )
        .into());
    }
    args.publish.check()?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    // First the signals, so that none is missed from the ready line on.
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let ledger = open_ledger(&args, common).await?;
    let service = match tls {
        Some(tls) => Service::bind_tls(ledger.clone(), args.listen, access, tls).await?,
        None => Service::bind_plain_text(ledger.clone(), args.listen, access).await?,
    };
    let mut service = service.max_bulk_rows(args.max_bulk_rows);
    if let Some(tokens) = support {
        service = service.support_tokens(tokens)?;
    }
    let (publishing, mut target) = args.publish.start(&ledger)?.unzip();
    spawn(keep_reloading(hangup, move || {
        for (tokens, file) in &mut token_files {
            if file.reload() {
                tokens.replace(vec![file.value.clone()]);
            }
        }
        if let Some(target) = &mut target {
            target.reload();
        }
    }));
    if let Some(age) = args.outbox_retention {
        spawn(keep_pruning(ledger.clone(), age));
    }
    let address = service.address();
    common.say(
        &format!("ready http={scheme}://{address}"),
        json!({ "ready": { "http": format!("{scheme}://{address}") } }),
    )?;
    let stop = async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    service.run(stop).await;
    if let Some(publishing) = publishing {
        publishing.stop().await;
    }
    match ledger.health() {
        Health::Stopped(failure) => {
            Err(format!("the ledger stopped after a storage error: {failure}").into())
        }
        Health::Serving | Health::ReadOnly | Health::Stalled | Health::Closed => {
            ledger.close().await?;
            Ok(Ended::Done)
        }
    }
}

async fn open_ledger(args: &ServeArgs, common: &Common) -> Result<Ledger, Failure> {
    if args.existing && common.store.is_in_memory() {
        return Err(BadArguments("--existing requires a sled: or postgres:// store").into());
    }
    let mut builder = common.store.open(Intent::Write).await?;
    if args.allow_unfenced {
        builder = builder.allow_unfenced();
    }
    let ledger = builder.open();
    match (args.keep_balances, args.credit_pending) {
        (true, true) => ledger.keep_balances_and_credit_pending().await?,
        (true, false) => ledger.keep_balances().await?,
        (false, _) => ledger.store().check_wallet_guard().await?,
    }
    let settings = ledger.settings().await?;
    if args.publish.has_target() {
        check_outbox(&settings)?;
    } else if settings.seal().is_some() {
        tracing::warn!("the ledger was sealed by a move to PostgreSQL, so this service only reads");
    } else if !settings.has_destination() {
        tracing::warn!(
            "the ledger refuses entries until it has kept balances, a wallet function or the outbox"
        );
    }
    Ok(ledger)
}

/// Fails if a target would never get an entry.
fn check_outbox(settings: &Settings) -> Result<(), &'static str> {
    if settings.seal().is_some() {
        return Err(
            "the ledger was sealed by a move to PostgreSQL, and delivers nothing; serve the new ledger",
        );
    }
    if settings.uses_outbox() {
        return Ok(());
    }
    Err(
        "--target needs the outbox, which this ledger does not use; if it has kept balances or a wallet function, remove \
         --target, and otherwise run `reward-ledger settings --outbox` as its owner",
    )
}

/// Refuses zero, which could be meant as no pruning.
fn retention(text: &str) -> Result<Duration, String> {
    match humantime::parse_duration(text) {
        Ok(Duration::ZERO) => Err("must be above zero; omit the option to keep all rows".to_owned()),
        age => age.map_err(|error| error.to_string()),
    }
}

/// Tokens that the service accepts, and the file that they are reloaded from.
type TokenFile = (BearerTokens, Watched<String>);

fn open_token_file(path: Option<&Path>) -> Result<Option<TokenFile>, Failure> {
    let file = Watched::open(path, watched::token)?;
    Ok(file.map(|file| (BearerTokens::new(vec![file.value.clone()]), file)))
}

fn open_access(args: &ServeArgs) -> Result<(Access, Vec<TokenFile>), Failure> {
    let mut files = Vec::new();
    for path in [&args.token_file, &args.app_token_file] {
        files.extend(open_token_file(path.as_deref())?);
    }
    let access = match files.as_slice() {
        [] if args.trust_local_users => Access::LoopbackOnly,
        [] if args.insecure => Access::Everybody,
        [] => return Err(NO_TOKENS.into()),
        _ if args.trust_local_users => {
            return Err(
                BadArguments("--trust-local-users replaces the tokens; set only one or the other").into(),
            );
        }
        [_] => return Err(ONE_TOKEN.into()),
        [(_, one), (_, other), ..] if one.value == other.value => {
            return Err(BadArguments("--token-file and --app-token-file must hold different tokens").into());
        }
        [(operator, _), (application, _), ..] => Access::Roles {
            operator: operator.clone(),
            application: application.clone(),
        },
    };
    Ok((access, files))
}

/// Returns the support token, if there is one, and adds its file to those of the other roles.
fn open_support(args: &ServeArgs, files: &mut Vec<TokenFile>) -> Result<Option<BearerTokens>, Failure> {
    let Some((tokens, file)) = open_token_file(args.support_token_file.as_deref())? else {
        return Ok(None);
    };
    if files.iter().any(|(_, other)| other.value == file.value) {
        return Err(BadArguments("--support-token-file must hold a token that no other role has").into());
    }
    files.push((tokens.clone(), file));
    Ok(Some(tokens))
}

/// Prunes the outbox now and then regularly, until the runtime ends.
async fn keep_pruning(ledger: Ledger, age: Duration) {
    let ledger = Backend::Local(ledger);
    loop {
        match ledger.prune(age).await {
            Ok(0) => {}
            Ok(rows) => tracing::info!(rows, "pruned the outbox"),
            Err(error) => tracing::warn!(
                cause = lease_core::error_chain(&*error),
                "cannot prune the outbox"
            ),
        }
        tokio::time::sleep(age.clamp(PRUNE_EVERY.0, PRUNE_EVERY.1)).await;
    }
}

/// Runs `reload` regularly and on SIGHUP, until the runtime ends.
async fn keep_reloading(mut hangup: Signal, mut reload: impl FnMut() + Send + 'static) {
    loop {
        let _signalled = tokio::time::timeout(RELOAD_EVERY, hangup.recv()).await;
        let reloaded = tokio::task::spawn_blocking(move || {
            reload();
            reload
        });
        match reloaded.await {
            Ok(again) => reload = again,
            Err(_) => return,
        }
    }
}
