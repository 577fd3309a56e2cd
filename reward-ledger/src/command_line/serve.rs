//! `serve`.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use lease_tls::Identity;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::publishing::PublishArgs;
use super::{Common, Ended, Failure, of_file};
use crate::http::{Access, Service};
use crate::store::Health;

/// Bytes of a token at the least: 16 random ones as text are more.
const TOKEN_BYTES_MIN: usize = 16;

#[derive(Debug, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are switches of a command line, each of its own"
)]
pub(super) struct ServeArgs {
    #[command(flatten)]
    common: Common,
    /// The address to listen on
    #[arg(long, env = "REWARD_LEDGER_LISTEN", default_value = "127.0.0.1:7430")]
    listen: SocketAddr,
    /// A file with the bearer token that callers must show
    #[arg(long, env = "REWARD_LEDGER_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The certificate that callers are shown, in PEM: it speaks HTTPS then, and nothing else
    #[arg(
        long,
        env = "REWARD_LEDGER_TLS_CERT",
        value_name = "FILE",
        requires = "tls_key"
    )]
    tls_cert: Option<PathBuf>,
    /// The private key of the certificate, in PEM
    #[arg(
        long,
        env = "REWARD_LEDGER_TLS_KEY",
        value_name = "FILE",
        requires = "tls_cert"
    )]
    tls_key: Option<PathBuf>,
    /// Listen on other addresses than loopback in plain text, or without a token
    #[arg(long)]
    insecure: bool,
    /// Take claims that show no fence; the unique key protects them alone
    #[arg(long)]
    allow_unfenced: bool,
    #[command(flatten)]
    publish: PublishArgs,
}

pub(super) async fn serve(args: ServeArgs) -> Result<Ended, Failure> {
    let access = match (&args.token_file, args.insecure) {
        (Some(file), _) => Access::Token(read_token(file)?),
        (None, true) => Access::Everybody,
        (None, false) => Access::LoopbackOnly,
    };
    let tls = open_tls(&args)?;
    if tls.is_none() && !args.insecure && !args.listen.ip().is_loopback() {
        return Err(format!(
            "{} can be reached from other machines, which would send their token in plain text: give --tls-cert and \
             --tls-key, or --insecure if the network is trusted",
            args.listen
        )
        .into());
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    // First the signals, so that none is missed from the ready line on.
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let mut builder = args.common.store.open().await?;
    if args.allow_unfenced {
        builder = builder.allow_unfenced();
    }
    let ledger = builder.open();
    let mut service = Service::bind(ledger.clone(), args.listen, access).await?;
    if let Some(tls) = tls {
        service = service.encrypted_by(tls);
    }
    let publishing = args.publish.start(&ledger)?;
    let address = service.address();
    args.common.format().say(
        &format!("ready http={scheme}://{address}"),
        &json!({ "ready": { "http": format!("{scheme}://{address}") } }),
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
        Health::Stopped(failure) => Err(format!("the ledger stopped at a storage error: {failure}").into()),
        Health::Serving | Health::Stalled | Health::Closed => {
            ledger.close().await?;
            Ok(Ended::Done)
        }
    }
}

fn open_tls(args: &ServeArgs) -> Result<Option<lease_tls::Server>, Failure> {
    let (Some(certificate), Some(key)) = (args.tls_cert.clone(), args.tls_key.clone()) else {
        return Ok(None);
    };
    Ok(Some(lease_tls::Server::open(&Identity { certificate, key })?))
}

/// The token in a file.
pub(super) fn read_token(file: &Path) -> Result<String, Failure> {
    let text = fs::read_to_string(file).map_err(of_file(file))?;
    let token = text.trim_end_matches(['\r', '\n']);
    if token.len() < TOKEN_BYTES_MIN {
        return Err(format!("{}: a token has {TOKEN_BYTES_MIN} bytes or more", file.display()).into());
    }
    Ok(token.to_owned())
}
