//! `export`, `verify` and `import`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek as _, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::BoolishValueParser;
use lease_core::error_chain;
use lease_process::draft::{Draft, IfExists};
use lease_process::signals::Signals;
use serde_json::json;
use tokio::sync::oneshot;

use super::backend::Backend;
use super::output::{counted, progress_every, say_progress, say_warning};
use super::remote;
use super::{Common, Ended, Failure, Intent, of_file};
use crate::archive::{self, Exporter, ImportError, Reader, import_from};
use crate::ledger::Ledger;
use crate::rewards::RemoteLedger;

/// Rows between two lines of progress.
pub(super) const PROGRESS_ROWS: u64 = 25_600;

#[derive(Args)]
pub(super) struct ExportArgs {
    /// Output file, which appears only when the export is complete [default: standard output]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Replace an existing output file, once the new export is complete and verified; it keeps its permissions
    #[arg(long, requires = "to")]
    replace: bool,
}

#[derive(Args)]
pub(super) struct VerifyArgs {
    /// The export [default: standard input]
    file: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, env = "REWARD_LEDGER_JSON", value_parser = BoolishValueParser::new())]
    json: bool,
}

#[derive(Args)]
pub(super) struct ImportArgs {
    /// Input file [default: standard input]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

pub(super) async fn export(args: ExportArgs, common: &Common) -> Result<Ended, Failure> {
    match common.open(Intent::Read).await {
        Ok(ledger) => {
            let signals = args
                .to
                .is_some()
                .then(Signals::listen_always_to_interrupts)
                .transpose()?;
            export_from(ledger, args, signals).await
        }
        #[cfg(feature = "sled")]
        Err(error) => {
            // A signal takes effect once the copy is open, so that nothing writes to it while it is removed.
            let signals = Signals::listen_always_to_interrupts()?;
            let copy = super::unwritable::TemporaryCopy::after(error).await?;
            let ended = export_from(&copy.ledger, args, Some(signals)).await;
            copy.remove().await;
            ended
        }
        #[cfg(not(feature = "sled"))]
        Err(error) => Err(error),
    }
}

/// With `signals`, a stopped export returns, so that its temporary files are removed.
async fn export_from(ledger: &Backend, args: ExportArgs, signals: Option<Signals>) -> Result<Ended, Failure> {
    let if_exists = if args.replace {
        IfExists::Replace
    } else {
        IfExists::Refuse
    };
    let export = Box::pin(async {
        match &args.to {
            Some(path) => export_to_file(ledger, path, if_exists).await,
            None => write_export(ledger, None).await,
        }
    });
    let rows = match signals {
        Some(signals) => signals
            .unless_stopped(export)
            .await
            .map_err(Failure::from)
            .flatten(),
        None => export.await,
    };
    let target = args.to.as_deref().unwrap_or(Path::new("standard output"));
    let rows =
        rows.map_err(|error| format!("cannot export to {}: {}", target.display(), error_chain(&*error)))?;
    let rows = counted(&rows.to_string(), "row", "rows");
    say_progress(&format!("{rows} exported"));
    Ok(Ended::Done)
}

async fn export_to_file(ledger: &Backend, path: &Path, if_exists: IfExists) -> Result<u64, Failure> {
    let draft = Draft::create(path, if_exists)?;
    let mut file = draft.file();
    let rows = write_export(ledger, Some(file)).await?;
    if if_exists == IfExists::Replace {
        file.rewind()?;
        let verified = archive::verify(BufReader::new(file)).await;
        verified.map_err(|error| format!("the new export is invalid: {}", error_chain(&error)))?;
    }
    draft.finish()?;
    Ok(rows)
}

/// Writes to `file`, or else to standard output.
async fn write_export(ledger: &Backend, file: Option<&File>) -> Result<u64, Failure> {
    let mut exporter = match (ledger, file) {
        (Backend::Local(ledger), _) => Exporter::new(ledger.clone()),
        (Backend::Remote(remote), Some(file)) => return download(remote, io::BufWriter::new(file)).await,
        (Backend::Remote(remote), None) => return download(remote, io::BufWriter::new(io::stdout())).await,
    };
    let mut progress = progress_every(PROGRESS_ROWS);
    while let Some(text) = exporter.next().await? {
        progress(exporter.rows());
        match file {
            Some(mut file) => file.write_all(text.as_bytes())?,
            None => print(text).await?,
        }
    }
    Ok(exporter.rows())
}

/// Writes on a thread that the runtime does not wait for, so that a full pipe cannot delay a signal.
async fn print(text: String) -> Result<(), Failure> {
    let (done, written) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let mut out = io::stdout().lock();
        done.send(out.write_all(text.as_bytes()).and_then(|()| out.flush()))
    })?;
    Ok(written.await??)
}

async fn download(remote: &RemoteLedger, mut out: impl Write) -> Result<u64, Failure> {
    let (mut lines, mut progress) = (0_u64, progress_every(PROGRESS_ROWS));
    let write = |line: &[u8]| {
        lines += 1;
        progress(lines);
        Ok(out.write_all(line)?)
    };
    let last = remote::lines(remote, "export", None, write).await?;
    if last.get("row").is_none_or(|row| row != "end") {
        return Err("the export was cut off; see the service's log".into());
    }
    out.flush()?;
    Ok(lines.saturating_sub(2))
}

/// Returns the file or standard input, with its name.
fn open_input(path: Option<&Path>) -> Result<(Box<dyn BufRead>, &Path), Failure> {
    Ok(match path {
        Some(path) => (
            Box::new(BufReader::new(File::open(path).map_err(of_file(path))?)),
            path,
        ),
        None => (Box::new(BufReader::new(io::stdin())), Path::new("standard input")),
    })
}

pub(super) async fn verify(args: VerifyArgs) -> Result<Ended, Failure> {
    let (input, name) = open_input(args.file.as_deref())?;
    let export = archive::verify(input).await;
    let export = export.map_err(|error| {
        format!(
            "{} is not a valid export: {}",
            name.display(),
            error_chain(&error)
        )
    })?;
    if !export.has_checksums {
        say_warning("this export's format has no checksums, so a changed value cannot be detected");
    }
    let at_ms = export.exported_at.get();
    let at = export.exported_at.iso();
    let rows = export.rows.to_string();
    lease_process::output::print(match args.json {
        true => json!({ "rows": rows, "at_ms": at_ms.to_string(), "has_checksums": export.has_checksums })
            .to_string(),
        false => format!(
            "the export is valid: {} as of {at}",
            counted(&rows, "row", "rows")
        ),
    })?;
    Ok(Ended::Done)
}

pub(super) async fn import(args: ImportArgs, common: &Common) -> Result<Ended, Failure> {
    let (input, name) = open_input(args.from.as_deref())?;
    let cannot_import =
        |error: ImportError| format!("cannot import {}: {}", name.display(), error_chain(&error));
    // Before the ledger is created: an empty one that knows of no import would serve claims and pass audits.
    let reader = Reader::begin(input).map_err(cannot_import)?;
    let ledger = common.store.open(Intent::Import).await?.open();
    let import = async {
        let keeps_balances = async || ledger.settings().await.is_ok_and(|it| it.keeps_balances());
        let awaits_choice = common.store.is_postgres() && !keeps_balances().await;
        let rows = import_from(&ledger, reader, progress_every(PROGRESS_ROWS)).await;
        let rows = rows.map_err(cannot_import)?;
        if rows > 0 && awaits_choice && keeps_balances().await {
            say_progress(
                "the source has balances, which this ledger keeps once your program calls keep_balances; \
                 for a table of your own, register its wallet function and call ledger_fill_wallet",
            );
        }
        Ok(rows)
    };
    let describe = |rows: u64| match rows {
        0 => "0 rows imported: the export is empty or was already imported".to_owned(),
        rows => format!("{} imported", counted(&rows.to_string(), "row", "rows")),
    };
    fill(&ledger, common, Box::pin(import), describe).await
}

/// Runs an import or a move into `ledger`, closes that, and says what is left to do. `work` returns the number of rows.
pub(super) async fn fill(
    ledger: &Ledger,
    common: &Common,
    work: impl Future<Output = Result<u64, Failure>>,
    describe: fn(u64) -> String,
) -> Result<Ended, Failure> {
    super::operator::log_direct_write();
    let rows = work.await;
    // Also without new rows: the run that copied them may have ended before it could say this.
    #[cfg(feature = "postgres")]
    let held = match rows {
        Ok(_) => held_rows(ledger).await?,
        Err(_) => 0,
    };
    let closed = ledger.close().await;
    let rows = rows?;
    closed?;
    #[cfg(feature = "postgres")]
    if held > 0 {
        let words = format!(
            "{}, but undelivered entries are not in the wallet: {held}; see `outbox list`, and resolve each with \
             `outbox retry --reason` or `outbox discard`",
            describe(rows)
        );
        let result = json!({ "rows": rows.to_string(), "held": held.to_string() });
        return common.end(Ended::Refused, &words, result);
    }
    common.end(Ended::Done, &describe(rows), json!({ "rows": rows.to_string() }))
}

/// Counts the rows that became dead letters because the ledger has a wallet function.
#[cfg(feature = "postgres")]
async fn held_rows(ledger: &Ledger) -> Result<usize, Failure> {
    use crate::store::OutboxQuery;
    use crate::types::DeliveryProgress;

    let (mut held, mut after) = (0, None);
    loop {
        let page = ledger.deliveries(OutboxQuery::Dead, after, usize::MAX).await?;
        let notes = page.deliveries.iter().map(|row| row.progress.note().as_str());
        held += notes
            .filter(|note| *note == DeliveryProgress::HELD_BY_IMPORT)
            .count();
        after = page.next;
        if after.is_none() {
            return Ok(held);
        }
    }
}
