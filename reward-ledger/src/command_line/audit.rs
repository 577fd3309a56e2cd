//! `audit`.

use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use lease_core::text::{Lines, TextError};
use serde_json::json;

use super::output::{Format, progress_every, say_progress};
use super::{Common, Ended, Failure, of_file, with_ledger_read_only};
use crate::audit::{AuditReport, Violation};
use crate::json::{self, BookKind, Books};

#[derive(Debug, Args)]
pub(super) struct AuditArgs {
    #[command(flatten)]
    common: Common,
    /// Expected rewards as JSON lines: {"kind": .., "amount": ..} or {"reward_event_id": .., "amount": ..}. Each line must
    /// match a claim
    #[arg(long, value_name = "FILE")]
    expected: Option<PathBuf>,
    /// External records as JSON lines: {"idempotency_key": ..} per downstream effect, {"payment_attempt_id": ..} per
    /// gateway charge. "amount" is compared if present
    #[arg(long, value_name = "FILE")]
    outside: Option<PathBuf>,
    /// Receipts that callers received, as JSON lines
    #[arg(long, value_name = "FILE")]
    receipts: Option<PathBuf>,
}

/// Rows between two lines of progress: some a second.
const PROGRESS_ROWS: u64 = 100_000;
/// Receipts that are in memory at once.
const RECEIPTS: usize = 4_096;

pub(super) async fn audit(args: AuditArgs) -> Result<Ended, Failure> {
    let files = [
        (&args.expected, BookKind::Expected),
        (&args.outside, BookKind::Outside),
        (&args.receipts, BookKind::Receipt),
    ];
    let inputs = files
        .into_iter()
        .filter_map(|(file, kind)| Some(Input::open(file.as_deref()?, kind)));
    let inputs: Vec<_> = inputs.collect::<Result<_, _>>()?;
    let format = args.common.format();
    with_ledger_read_only(&args.common, async |ledger| {
        let mut findings = Findings::new(format);
        let mut say = |violation: &Violation| findings.say(violation);
        // Any file may have lines of any kind, so all are read before the tables are walked.
        let (mut books, mut early) = (Books::default(), AuditReport::default());
        for mut input in inputs {
            while input.read(&mut books)? {
                if books.receipts.len() == RECEIPTS {
                    let receipts = std::mem::take(&mut books.receipts);
                    ledger.audit_receipts(receipts, &mut early, &mut say).await?;
                }
            }
        }
        let progress = progress_every(PROGRESS_ROWS);
        let (expected, outside) = (&books.expectations, books.outside.as_ref());
        let mut report = ledger.audit_with(expected, outside, &mut say, progress).await?;
        // Violations are printed as they are found, so only the counts are carried over.
        report.receipts += early.receipts;
        report.violations_found += early.violations_found;
        books.report_input(&mut report, &mut say);
        ledger
            .audit_receipts(books.receipts, &mut report, &mut say)
            .await?;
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
                let violation = json!(json::Violation::from(violation));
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
            Format::Words => {
                for warning in &report.warnings {
                    say_progress(&format!("warning: {warning}"));
                }
                writeln!(out, "{}", in_words(report))
            }
            Format::Json => {
                let before = if self.said == 0 { LIST } else { "" };
                let counts = json!(json::AuditReport::counts(report)).to_string();
                writeln!(out, "{before}],{}", counts.trim_start_matches('{'))
            }
        }
    }
}

/// An input file, read line by line.
struct Input<'a> {
    file: &'a Path,
    lines: Lines<BufReader<File>>,
    /// The kind of line that its option is for, until one is read.
    awaited: Option<BookKind>,
}

impl<'a> Input<'a> {
    fn open(file: &'a Path, kind: BookKind) -> Result<Self, Failure> {
        let opened = File::open(file).map_err(of_file(file))?;
        Ok(Self {
            file,
            lines: Lines::new(BufReader::new(opened)).map_err(unreadable(file))?,
            awaited: Some(kind),
        })
    }

    /// Puts the next line into `books`, if there is one.
    fn read(&mut self, books: &mut Books) -> Result<bool, Failure> {
        let file = self.file.display();
        let Some(line) = self.lines.next() else {
            let (option, lines) = match self.awaited {
                None => return Ok(false),
                Some(BookKind::Expected) => ("--expected", "expected rewards"),
                Some(BookKind::Outside) => ("--outside", "effects or charges"),
                Some(BookKind::Receipt) => ("--receipts", "receipts"),
            };
            books.unusable(format!("{file} has no {lines}; check the file, or omit {option}"));
            return Ok(false);
        };
        let (number, text) = line.map_err(unreadable(self.file))?;
        let place = format!("{file} line {number}");
        let kind = json::read_line(&text).and_then(|fields| books.take(fields, &place));
        let kind = kind.map_err(|bad| format!("{place}: {bad}"))?;
        self.awaited.take_if(|awaited| *awaited == kind);
        Ok(true)
    }
}

fn unreadable(file: &Path) -> impl Fn(TextError) -> Failure {
    move |error| of_file(file)(error.into())
}
