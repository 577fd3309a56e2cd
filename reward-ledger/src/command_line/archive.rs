//! `export` and `import`.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use lease_core::error_chain;
use serde_json::{Value, json};

use super::backend::Backend;
use super::output::{progress_every, say_progress};
use super::remote::Remote;
use super::{Common, Ended, Failure, Intent, of_file};
use crate::archive::{Exporter, ImportError, Reader, import_from};

/// Rows between two lines of progress.
const PROGRESS_ROWS: u64 = 25_600;

#[derive(Args)]
pub(super) struct ExportArgs {
    /// Output file, which must not exist; removed if the export fails [default: standard output]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

#[derive(Args)]
pub(super) struct ImportArgs {
    /// Input file [default: standard input]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

pub(super) async fn export(args: ExportArgs, common: &Common) -> Result<Ended, Failure> {
    let ledger = common.open(Intent::Read).await?;
    let rows = match &args.to {
        Some(path) => export_to_file(ledger, path).await,
        None => write_export(ledger, io::stdout()).await,
    };
    let target = args.to.as_deref().unwrap_or(Path::new("standard output"));
    let rows =
        rows.map_err(|error| format!("cannot export to {}: {}", target.display(), error_chain(&*error)))?;
    say_progress(&format!("{rows} rows exported"));
    Ok(Ended::Done)
}

async fn export_to_file(ledger: &Backend, path: &Path) -> Result<u64, Failure> {
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    let written = write_export(ledger, &file).await;
    let written = written.and_then(|rows| Ok(file.sync_all().map(|()| rows)?));
    if written.is_err()
        && let Err(error) = fs::remove_file(path)
    {
        say_progress(&format!(
            "cannot remove the incomplete file {}: {error}",
            path.display()
        ));
    }
    written
}

async fn write_export(ledger: &Backend, mut out: impl Write) -> Result<u64, Failure> {
    let mut exporter = match ledger {
        Backend::Local(ledger) => Exporter::new(ledger.clone()),
        Backend::Remote(remote) => return download(remote, io::BufWriter::new(out)).await,
    };
    let mut progress = progress_every(PROGRESS_ROWS);
    while let Some(text) = exporter.next().await? {
        progress(exporter.rows());
        out.write_all(text.as_bytes())?;
    }
    out.flush()?;
    Ok(exporter.rows())
}

async fn download(remote: &Remote, mut out: impl Write) -> Result<u64, Failure> {
    let (mut lines, mut progress) = (0_u64, progress_every(PROGRESS_ROWS));
    let write = |line: &[u8]| {
        lines += 1;
        progress(lines);
        Ok(out.write_all(line)?)
    };
    let last = remote.lines(remote.get(&["export"], &Value::Null), write).await?;
    if last.get("row").is_none_or(|row| row != "end") {
        return Err("the export was cut off; see the service's log".into());
    }
    out.flush()?;
    Ok(lines.saturating_sub(2))
}

pub(super) async fn import(args: ImportArgs, common: &Common) -> Result<Ended, Failure> {
    let input: Box<dyn BufRead> = match &args.from {
        Some(path) => Box::new(BufReader::new(File::open(path).map_err(of_file(path))?)),
        None => Box::new(BufReader::new(io::stdin())),
    };
    let name = args.from.as_deref().unwrap_or(Path::new("standard input"));
    let cannot_import =
        |error: ImportError| format!("cannot import {}: {}", name.display(), error_chain(&error));
    // Before the ledger is created: an empty one that knows of no import would serve claims and pass audits.
    let reader = Reader::begin(input).map_err(cannot_import)?;
    let ledger = common.store.open().await?.open();
    super::operator::log_direct_write();
    #[cfg(feature = "postgres")]
    let kept_balances = ledger.settings().await.is_ok_and(|it| it.keeps_balances());
    let rows = import_from(&ledger, reader, progress_every(PROGRESS_ROWS)).await;
    #[cfg(feature = "postgres")]
    if rows.as_ref().is_ok_and(|&rows| rows > 0)
        && !kept_balances
        && common.store.postgres_config().is_some()
        && ledger.settings().await.is_ok_and(|it| it.keeps_balances())
    {
        say_progress(
            "the export has balances, which the ledger keeps once your program calls keep_balances; \
             for a table of your own, register its wallet function and call ledger_fill_wallet",
        );
    }
    let closed = ledger.close().await;
    let rows = rows.map_err(cannot_import)?;
    closed?;
    let words = match rows {
        0 => "0 rows imported: the export is empty or was already imported".to_owned(),
        rows => format!("{rows} rows imported"),
    };
    common.end(Ended::Done, &words, json!({ "rows": rows.to_string() }))
}
