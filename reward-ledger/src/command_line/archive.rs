//! `export` and `import`.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use super::output::{progress_every, say_progress};
use super::{Common, Ended, Failure, of_file, with_ledger_or_new, with_ledger_read_only};
use crate::archive::{self, Exporter};

#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    #[command(flatten)]
    common: Common,
    /// The file to write, which must not be there yet; the standard output unless said
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    #[command(flatten)]
    common: Common,
    /// The file to read; the standard input unless said
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

pub(super) async fn export(args: ExportArgs) -> Result<Ended, Failure> {
    with_ledger_read_only(&args.common, async |ledger| {
        let mut exporter = Exporter::new(ledger.clone());
        let mut file = match &args.to {
            Some(path) => Some(File::create_new(path).map_err(of_file(path))?),
            None => None,
        };
        let mut progress = progress_every(PROGRESS_ROWS);
        while let Some(text) = exporter.next().await? {
            progress(exporter.rows());
            match &mut file {
                Some(file) => file.write_all(text.as_bytes())?,
                None => io::stdout().lock().write_all(text.as_bytes())?,
            }
        }
        if let Some(file) = &file {
            file.sync_all()?;
        }
        say_progress(&format!("{} rows", exporter.rows()));
        Ok(Ended::Done)
    })
    .await
}

pub(super) async fn import(args: ImportArgs) -> Result<Ended, Failure> {
    let format = args.common.format();
    with_ledger_or_new(&args.common, async |ledger| {
        let progress = progress_every(PROGRESS_ROWS);
        let rows = match &args.from {
            Some(path) => {
                archive::import(
                    ledger,
                    BufReader::new(File::open(path).map_err(of_file(path))?),
                    progress,
                )
                .await?
            }
            None => archive::import(ledger, BufReader::new(io::stdin()), progress).await?,
        };
        let words = match rows {
            0 => "it is in already".to_owned(),
            rows => format!("{rows} rows are in"),
        };
        format.say(&words, &json!({ "rows": rows.to_string() }))?;
        Ok(Ended::Done)
    })
    .await
}

/// Rows between two lines of progress.
const PROGRESS_ROWS: u64 = 25_600;
