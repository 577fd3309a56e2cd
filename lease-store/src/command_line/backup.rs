//! `lease-store backup`, `verify` and `restore`.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use lease_core::limits::ISSUED_TOKEN_MAX;
use lease_process::draft::{Draft, IfExists};
use lease_process::signals::Signals;

use super::admin_client::AdminArgs;
use super::cluster::Shown;
use super::duration;
use crate::TokenFloor;
use crate::api::backup::{BackupSummary, RestoreConfig, restore, verify};
use crate::config::DEFAULT_NODE;

/// The timeout for each chunk of a download.
const PIECE_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Output file; an existing file is replaced only after the new backup is verified
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// A backup file, or the data directory of a stopped node
    #[arg(value_name = "SOURCE")]
    file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// A backup file, or the data directory of a stopped node
    #[arg(value_name = "SOURCE")]
    file: PathBuf,
    /// Data directory to create; must be absent or empty
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The id of the new node
    #[arg(long, value_name = "N", default_value_t = DEFAULT_NODE, value_parser = clap::value_parser!(u64).range(1..))]
    node_id: u64,
    /// Required. How long to refuse grants after the first start: the longest TTL that your clients use, or 0s if all
    /// of them are stopped
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    hold_off: Option<Duration>,
    /// Issue fencing tokens above N and above the source's last token [default: derived from the wall clock]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..ISSUED_TOKEN_MAX))]
    token_floor: Option<u64>,
}

/// Downloads a backup under a temporary name, verifies it, and then renames it.
pub(crate) async fn back_up(args: &BackupArgs) -> Result<Shown> {
    let cannot_write = || format!("cannot write the backup {}", args.file.display());
    let cut_off =
        "the download of the backup was cut off and nothing was saved (check the node, and try again)";
    let mut answer = args.admin.request("/v1/backup", Some("{}"), PIECE_WITHIN).await?;
    let save = async {
        let draft = Draft::create(&args.file, IfExists::Replace).with_context(cannot_write)?;
        while let Some(piece) = answer.next_piece().await.context(cut_off)? {
            draft.file().write_all(&piece).with_context(cannot_write)?;
        }
        let summary = verify(draft.path())?;
        draft.finish().with_context(cannot_write)?;
        Ok(shown(&args.file, &summary))
    };
    let saved = Signals::listen()?.unless_stopped(save).await;
    saved.with_context(cannot_write).flatten()
}

/// Verifies a whole backup.
pub(crate) fn check(args: &VerifyArgs) -> Result<Shown> {
    Ok(shown(&args.file, &verify(&args.file)?))
}

/// Makes a new data directory from a backup.
pub(crate) async fn start_anew(args: RestoreArgs) -> Result<Shown> {
    let Some(hold_off) = args.hold_off else {
        bail!(
            "--hold-off is required, because clients may hold leases that are newer than the source. Set it to the \
             longest TTL that your clients use (the longest in the source is {:?}), or to 0s if all of them are stopped",
            verify(&args.file)?.longest_ttl
        );
    };
    let directory = args.data_dir;
    let config = RestoreConfig {
        directory: directory.clone(),
        node: args.node_id,
        hold_off,
        floor: args.token_floor.map_or(TokenFloor::WallClock, TokenFloor::At),
    };
    let restored = restore(&args.file, config).await?;
    let node = match args.node_id {
        DEFAULT_NODE => String::new(),
        node => format!(" --node-id {node}"),
    };
    let output = format!(
        "restored to {}: tokens start above {}; the store grants nothing for {}s after its first start\n",
        directory.display(),
        restored.floor,
        hold_off.as_secs_f64()
    );
    let note = format!(
        "start it with: lease-store --data-dir {}{node}\nto rebuild a cluster, also pass --peer-listen HOST:PORT --join, then add \
         empty nodes with lease-store cluster add\nif it replaces the old store, the old nodes must never run again; \
         while the old store serves, keep its clients and resources away from this one",
        directory.display()
    );
    let note = Some(note);
    Ok(Shown { output, note })
}

fn shown(file: &Path, summary: &BackupSummary) -> Shown {
    let BackupSummary {
        taken_at,
        node,
        leases,
        endless_leases,
        last_token,
        longest_ttl,
    } = summary;
    let noun = if *leases == 1 { "lease" } else { "leases" };
    Shown {
        output: format!(
            "{} is valid: node {node}, Unix time {}, last token {last_token}, {leases} {noun} ({endless_leases} without a \
             TTL), longest TTL {longest_ttl:?}\n",
            file.display(),
            taken_at.as_secs()
        ),
        note: None,
    }
}
