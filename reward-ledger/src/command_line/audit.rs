//! `audit`.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};

use super::audit_input::Input;
use super::backend::Backend;
use super::output::{counted, list, printable, progress_every, say_progress, say_warning, text};
use super::period::PeriodArgs;
use super::remote;
use super::sheet::SheetArgs;
use super::support::spent_and_owed;
use super::{BadArguments, Common, Ended, Failure, Intent};
use crate::audit::{AuditReport, Matching, Violation};
use crate::json::{self, BookKind, Books, Fields, merged};
use crate::ledger::{ClaimFilter, Ledger};
use crate::limits::BOOKS_BYTES_MAX;
use crate::payout::PayoutOptions;
use crate::rewards::{Problem, RemoteLedger};
use crate::types::Period;

#[derive(Args)]
pub(super) struct AuditArgs {
    /// Compare the wallet with the ledger: a query, table or view whose columns are the player, the item and the balance.
    /// Requires a postgres:// store
    #[arg(long, value_name = "QUERY_OR_TABLE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    wallet: Option<String>,
    /// Expected rewards: a payout's CSV file or workbook, or JSON lines such as {"kind": .., "amount": ..} or {"reward_event_id": ..,
    /// "amount": ..}. Each line must match a claim
    #[arg(long, value_name = "FILE")]
    expected: Option<PathBuf>,
    /// External records as JSON lines: {"idempotency_key": ..} per downstream effect, {"payment_attempt_id": ..} per
    /// gateway charge. "amount" is compared if present. Give the period that they cover, unless they are complete
    #[arg(long, value_name = "FILE")]
    outside: Option<PathBuf>,
    /// Receipts that callers received, as JSON lines
    #[arg(long, value_name = "FILE")]
    receipts: Option<PathBuf>,
    #[command(flatten)]
    period: PeriodArgs,
    #[command(flatten)]
    sheet: SheetArgs,
}

/// Rows between two lines of progress: some a second.
const PROGRESS_ROWS: u64 = 100_000;
/// Receipts that are in memory at once.
const RECEIPTS: usize = 4_096;

pub(super) async fn audit(args: AuditArgs, common: &Common) -> Result<Ended, Failure> {
    let period = args.period.period()?;
    if args.expected.is_none() && args.sheet != SheetArgs::default() {
        return Err(BadArguments("the options for a CSV file or a workbook require --expected").into());
    }
    let id_type = common.player_id_type(Intent::Read).await?;
    let options = PayoutOptions {
        player_id_type: id_type,
        allow_random_event_id: true,
        allow_hidden_rows: true,
        ..args.sheet.options()?
    };
    let files = [
        (&args.expected, BookKind::Expected),
        (&args.outside, BookKind::Outside),
        (&args.receipts, BookKind::Receipt),
    ];
    let inputs = files
        .into_iter()
        .filter_map(|(file, kind)| Some(Input::open(file.as_deref()?, kind, &options)));
    let inputs: Vec<_> = inputs.collect::<Result<_, _>>()?;
    let backend = common.open(Intent::Read).await?;
    let mut findings = Findings {
        is_json: common.json,
        said: 0,
        written: Ok(()),
    };
    let mut books = Books::new(id_type);
    let report = match backend {
        Backend::Local(ledger) => {
            let wallet = args.wallet.as_deref();
            audit_here(ledger, inputs, books, Scope { period, wallet }, &mut findings).await?
        }
        Backend::Remote(_) if args.wallet.is_some() => {
            return Err(BadArguments(
                "--wallet requires a postgres:// store, because a service accepts no SQL",
            )
            .into());
        }
        Backend::Remote(remote) => {
            let upload = upload(inputs, &mut books, period)?;
            audit_there((backend, remote), upload, &books, &mut findings).await?
        }
    };
    findings.end(&report)?;
    Ok(match text(&report, "violations_found") {
        "0" => Ended::Done,
        _ => Ended::Violated,
    })
}

/// What an audit covers, besides its input files.
struct Scope<'a> {
    period: Option<Period>,
    wallet: Option<&'a str>,
}

/// Returns the report's counts.
async fn audit_here(
    ledger: &Ledger,
    inputs: Vec<Input<'_>>,
    mut books: Books,
    Scope { period, wallet }: Scope<'_>,
    findings: &mut Findings,
) -> Result<Value, Failure> {
    let mut say = |violation: &Violation| findings.say(&json!(json::Violation::from(violation)));
    // Any file may have lines of any kind, so all are read before the tables are walked.
    let mut early = AuditReport::default();
    for mut input in inputs {
        while input.read(&mut books)?.is_some() {
            if books.receipts.len() == RECEIPTS {
                let receipts = std::mem::take(&mut books.receipts);
                ledger.audit_receipts(receipts, &mut early, &mut say).await?;
            }
        }
    }
    if let Some(balances) = wallet {
        ledger.audit_wallet(balances, &mut early, &mut say).await?;
    }
    books.limit_to(period);
    let mut report = books.audit(ledger, say, progress_every(PROGRESS_ROWS)).await?;
    // Violations are printed as they are found, so only the counts and warnings are carried over.
    report.warnings.append(&mut early.warnings);
    report.wallet_checked |= early.wallet_checked;
    report.receipts += early.receipts;
    report.violations_found += early.violations_found;
    Ok(json!(json::AuditReport::counts(&report)))
}

/// Like [`audit_here`], on a service.
async fn audit_there(
    (backend, remote): (&Backend, &RemoteLedger),
    upload: Upload,
    books: &Books,
    findings: &mut Findings,
) -> Result<Value, Failure> {
    let mut report = AuditReport::default();
    books.report_input(&mut report, |violation| {
        findings.say(&json!(json::Violation::from(violation)))
    });
    if !report.is_clean() {
        report.warnings = vec!["the ledger was not audited, because the input is unusable".to_owned()];
        return Ok(json!(json::AuditReport::counts(&report)));
    }
    match upload {
        Upload::Whole(body) => request_audit(remote, body, findings).await,
        Upload::WithoutExpected(body) => {
            let report = request_audit(remote, body, findings).await?;
            compare_in_pages(backend, books, report, findings).await
        }
    }
}

/// The body of an audit's request, if it needs one.
enum Upload {
    Whole(Option<Value>),
    /// The expected rewards exceed the service's limit.
    WithoutExpected(Option<Value>),
}

/// Reads the input before it is sent, so that errors name their file and line.
fn upload(inputs: Vec<Input<'_>>, books: &mut Books, period: Option<Period>) -> Result<Upload, Failure> {
    /// Room for the body's other fields.
    const ENVELOPE_BYTES: usize = 128;

    let (mut lines, mut expected) = (Vec::new(), Vec::new());
    let (mut bytes, mut expected_bytes) = (ENVELOPE_BYTES, 0);
    for mut input in inputs {
        while let Some((kind, line)) = input.read(books)? {
            let (list, size) = match kind {
                BookKind::Expected => (&mut expected, &mut expected_bytes),
                BookKind::Outside | BookKind::Receipt => (&mut lines, &mut bytes),
            };
            *size += line.to_string().len() + 1;
            if *size <= BOOKS_BYTES_MAX {
                list.push(line);
            }
        }
    }
    if bytes > BOOKS_BYTES_MAX {
        return Err(format!(
            "the records of --outside and --receipts exceed the service's limit of {BOOKS_BYTES_MAX} bytes; audit a \
             shorter period with --from and --to, or give --store the ledger's storage"
        )
        .into());
    }
    let [from, to] = [period.map(|it| it.from), period.map(|it| it.to)].map(|at| at.map(json::Millis));
    let body = |lines: Vec<Value>| {
        (!lines.is_empty()).then(|| json!({ "books": lines, "from_ms": from, "to_ms": to }))
    };
    if bytes + expected_bytes > BOOKS_BYTES_MAX {
        return Ok(Upload::WithoutExpected(body(lines)));
    }
    expected.append(&mut lines);
    Ok(Upload::Whole(body(expected)))
}

/// Compares the expected rewards with a service's claims in this process, and adds the result to the service's report.
async fn compare_in_pages(
    backend: &Backend,
    books: &Books,
    report: Value,
    findings: &mut Findings,
) -> Result<Value, Failure> {
    let count = |field| text(&report, field).parse::<u64>();
    let (mut found, undelivered) = (
        count("violations_found")?,
        count("outbox_dead")? + count("discarded")?,
    );
    let mut say = |violation: Violation| {
        found += 1;
        findings.say(&json!(json::Violation::from(&violation)));
    };
    let (mut matching, mut after) = (Matching::with(&books.expectations), None);
    let (mut progress, mut rows) = (progress_every(PROGRESS_ROWS), 0);
    loop {
        let page = backend.search(&ClaimFilter::default(), after).await?;
        rows += page.records.len() as u64;
        progress(rows);
        for record in page
            .records
            .into_iter()
            .filter(|record| !record.receipt.is_cost())
        {
            let receipt = record.receipt.rekeyed(books.id_type);
            matching
                .compare(&receipt, record.reversal.as_ref())
                .into_iter()
                .for_each(&mut say);
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    matching.rest().for_each(say);
    let mut warnings = Vec::from_iter(list(&report, "warnings").cloned());
    warnings.extend(matching.warnings(undelivered).map(Value::from));
    let changes =
        json!({ "clean": found == 0, "violations_found": json::Count(found), "warnings": warnings });
    Ok(merged(report, changes))
}

/// Returns the counts of the service's report.
async fn request_audit(
    remote: &RemoteLedger,
    body: Option<Value>,
    findings: &mut Findings,
) -> Result<Value, Failure> {
    let mut progress = progress_every(PROGRESS_ROWS);
    let take = |line: &[u8]| {
        let line: Value = serde_json::from_slice(line)?;
        if let Some(violation) = line.get("violation") {
            findings.say(violation);
        }
        let rows = line.get("progress").and_then(|it| text(it, "rows").parse().ok());
        progress(rows.unwrap_or(0));
        Ok(())
    };
    let mut last = Fields::of(remote::lines(remote, "audit", body.as_ref(), take).await?)?;
    match (last.take("report"), last.take("problem").and_then(Problem::of)) {
        (Some(report), _) => Ok(report),
        (None, Some(problem)) => Err(problem.into()),
        (None, None) => Err("the audit was cut off; see the service's log".into()),
    }
}

fn in_words(report: &Value) -> String {
    let violations = match text(report, "violations_found") {
        "0" => "no violation".to_owned(),
        found => counted(found, "violation", "violations"),
    };
    let [claims, players, reversals, open] = [
        ("claims", "claim", "claims"),
        ("players", "player", "players"),
        ("reversals", "reversal", "reversals"),
        ("outbox_open", "delivery", "deliveries"),
    ]
    .map(|(field, singular, plural)| counted(text(report, field), singular, plural));
    let dead = text(report, "outbox_dead");
    let mut lines = vec![format!(
        "{claims} of {players}, {reversals}, {open} open, {dead} dead: {violations}"
    )];
    let further = spent_and_owed(report);
    if !further.is_empty() {
        lines.push(format!(
            "across items: {} granted{further}",
            text(report, "granted")
        ));
    }
    lines.push(match report.get("wallet_checked").and_then(Value::as_bool) {
        Some(true) => "the wallet was checked".to_owned(),
        Some(false) | None => "the wallet was not checked".to_owned(),
    });
    lines.join("\n")
}

/// Names each violation when it is found: a report keeps only the first thousand. In JSON all of it is one object, whose list of
/// violations comes first.
struct Findings {
    is_json: bool,
    said: u64,
    written: io::Result<()>,
}

/// Before the first violation.
const LIST: &str = r#"{"violations":["#;

impl Findings {
    fn say(&mut self, violation: &Value) {
        match self.is_json {
            false => say_progress(&format!(
                "{}: {}",
                text(violation, "check"),
                printable(text(violation, "detail"))
            )),
            true if self.written.is_ok() => {
                let before = if self.said == 0 { LIST } else { "," };
                self.written = write!(io::stdout().lock(), "{before}{violation}");
            }
            true => {}
        }
        self.said += 1;
    }

    fn end(self, report: &Value) -> io::Result<()> {
        self.written?;
        let mut out = io::stdout().lock();
        match self.is_json {
            false => {
                list(report, "warnings")
                    .filter_map(Value::as_str)
                    .for_each(say_warning);
                writeln!(out, "{}", in_words(report))
            }
            true => {
                let before = if self.said == 0 { LIST } else { "" };
                let counts = report.to_string();
                writeln!(out, "{before}],{}", counts.trim_start_matches('{'))
            }
        }
    }
}
