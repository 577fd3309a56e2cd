//! `audit`.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::Value;

use super::output::{Format, progress_every, say_progress};
use super::{Common, Ended, Failure, of_file, with_ledger_read_only};
use crate::audit::{AuditReport, Violation};
use crate::json::{self, Books, Fields};

#[derive(Debug, Args)]
pub(super) struct AuditArgs {
    #[command(flatten)]
    common: Common,
    /// Amounts that the ledger must show: lines of JSON, {"kind": .., "amount": ..} or {"reward_event_id": .., "amount": ..}
    #[arg(long, value_name = "FILE")]
    expected: Option<PathBuf>,
    /// What outside servers say they did: lines of JSON, {"idempotency_key": ..} for each effect, {"payment_attempt_id": ..}
    /// for each charge
    #[arg(long, value_name = "FILE")]
    outside: Option<PathBuf>,
    /// Receipts that callers were given: lines of JSON, as the service answered them
    #[arg(long, value_name = "FILE")]
    receipts: Option<PathBuf>,
}

/// Rows between two lines of progress: some a second.
const PROGRESS_ROWS: u64 = 100_000;
/// Receipts that are in memory at once.
const RECEIPTS: usize = 4_096;

pub(super) async fn audit(args: AuditArgs) -> Result<Ended, Failure> {
    let mut books = Books::default();
    for file in [&args.expected, &args.outside].into_iter().flatten() {
        let mut lines = Lines::open(file)?;
        while lines.read(&mut books)? {}
    }
    let format = args.common.format();
    with_ledger_read_only(&args.common, async |ledger| {
        let mut findings = Findings::new(format);
        let mut say = |violation: &Violation| findings.say(violation);
        let progress = progress_every(PROGRESS_ROWS);
        let (expected, outside) = (&books.expectations, books.outside.as_ref());
        let mut report = ledger.audit_with(expected, outside, &mut say, progress).await?;
        if let Some(file) = &args.receipts {
            let mut lines = Lines::open(file)?;
            while lines.read(&mut books)? {
                if books.receipts.len() == RECEIPTS {
                    let receipts = std::mem::take(&mut books.receipts);
                    ledger.audit_receipts(receipts, &mut report, &mut say).await?;
                }
            }
        }
        let receipts = books.receipts;
        ledger.audit_receipts(receipts, &mut report, &mut say).await?;
        findings.end(&report)?;
        Ok(if report.is_clean() {
            Ended::Done
        } else {
            Ended::Violated
        })
    })
    .await
}

fn in_words(report: &AuditReport) -> String {
    let violations = match report.violations_found {
        0 => "no violation".to_owned(),
        1 => "1 violation".to_owned(),
        more => format!("{more} violations"),
    };
    format!(
        "{} claims of {} players, {} reversals, {} deliveries open, {} dead: {violations}",
        report.claims, report.players, report.reversals, report.outbox_open, report.outbox_dead,
    )
}

/// Names each violation when it is found: a report keeps only the first thousand. In JSON all of it is one object, whose list of
/// violations comes first.
struct Findings {
    format: Format,
    said: u64,
    written: io::Result<()>,
}

/// Before the first violation.
const LIST: &str = r#"{"violations":["#;

impl Findings {
    const fn new(format: Format) -> Self {
        Self {
            format,
            said: 0,
            written: Ok(()),
        }
    }

    fn say(&mut self, violation: &Violation) {
        match self.format {
            Format::Words => say_progress(&format!("{}: {violation}", violation.check())),
            Format::Json if self.written.is_ok() => {
                let before = if self.said == 0 { LIST } else { "," };
                let violation = json::violation(violation);
                self.written = write!(io::stdout().lock(), "{before}{violation}");
            }
            Format::Json => {}
        }
        self.said += 1;
    }

    fn end(self, report: &AuditReport) -> io::Result<()> {
        self.written?;
        let mut out = io::stdout().lock();
        match self.format {
            Format::Words => writeln!(out, "{}", in_words(report)),
            Format::Json => {
                let before = if self.said == 0 { LIST } else { "" };
                let counts = Value::Object(json::audit_counts(report)).to_string();
                writeln!(out, "{before}],{}", counts.trim_start_matches('{'))
            }
        }
    }
}

/// A book, read line by line.
struct Lines<'a> {
    file: &'a Path,
    lines: io::Lines<BufReader<File>>,
    read: u64,
}

impl<'a> Lines<'a> {
    fn open(file: &'a Path) -> Result<Self, Failure> {
        let opened = File::open(file).map_err(of_file(file))?;
        Ok(Self {
            file,
            lines: BufReader::new(opened).lines(),
            read: 0,
        })
    }

    /// Puts the next line into `books`, if there is one.
    fn read(&mut self, books: &mut Books) -> Result<bool, Failure> {
        let Some(line) = self.lines.next() else {
            return Ok(false);
        };
        self.read += 1;
        let taken = Fields::parse(line?.as_bytes()).and_then(|fields| books.take(fields));
        taken.map_err(|bad| format!("{} line {}: {bad}", self.file.display(), self.read))?;
        Ok(true)
    }
}
