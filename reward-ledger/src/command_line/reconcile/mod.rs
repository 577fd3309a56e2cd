//! `reconcile`. It lists the period's purchases, and then looks up each key that is more than a sale on both sides.

mod compare;
mod seller;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use self::compare::{Coverage, Difference, Finding, compare, is_adopted};
use self::seller::{LayoutArgs, Report, SellerRows};
use super::backend::Backend;
use super::grid::{Grid, GridArgs, Heading};
use super::output::{counted, say_progress, say_warning};
use super::period::PeriodArgs;
use super::report::key_start;
use super::{BadArguments, Common, Ended, Failure, Intent, each_page};
use crate::json;
use crate::ledger::{Moment, Purchase};
use crate::limits::BATCH_CLAIMS_MAX;
use crate::store::ClaimRecord;
use crate::types::{Period, Zone};

/// If both sides have more purchases than this, and none in common, the comparison is refused.
const UNRELATED_KEYS_MAX: usize = 100;

const HEADINGS: [Heading; 8] = [
    Heading::Text("difference"),
    Heading::Text("source_key"),
    Heading::Number("row"),
    Heading::Text("player"),
    Heading::Text("time"),
    Heading::Text("items"),
    Heading::Text("detail"),
    Heading::Text("file"),
];

#[derive(Args)]
pub(super) struct ReconcileArgs {
    /// The seller's reports, as CSV files or .xlsx workbooks. Together they cover the period, without overlapping
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Compare only the ledger's source keys that start with this, such as pi_. It is not put before the seller's ids
    #[arg(long, value_name = "TEXT", value_parser = key_start)]
    key_start: Option<String>,
    /// An entry that the report lacks is only a warning if it is this close to either end of the period
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = humantime::parse_duration)]
    tolerance: Duration,
    #[command(flatten)]
    grid: GridArgs,
    #[command(flatten)]
    period: PeriodArgs,
    #[command(flatten)]
    layout: LayoutArgs,
}

impl ReconcileArgs {
    fn key_start(&self) -> Result<&str, BadArguments> {
        let start = self.key_start.as_ref().unwrap_or(&self.layout.key_prefix);
        match start.starts_with(&self.layout.key_prefix) {
            true => Ok(start),
            false => Err(BadArguments(
                "--key-start is the start of a whole source key, so it must begin with --key-prefix",
            )),
        }
    }
}

pub(super) async fn reconcile(args: ReconcileArgs, common: &Common) -> Result<Ended, Failure> {
    let (period, tolerance) = (args.period.closed()?, args.tolerance);
    let coverage = Coverage { period, tolerance };
    if period.to.before(tolerance) < period.from.after(tolerance) {
        return Err(BadArguments("--tolerance covers the whole period; shorten it").into());
    }
    let start = args.key_start()?;
    let report = args.layout.read(&args.files)?;
    let ledger = common.open(Intent::Read).await?;
    let recorded = Recorded::read(ledger, period, start).await?;
    recorded.check_overlap(&report)?;

    let keys = BTreeSet::from_iter(report.keys().chain(recorded.new_grants()).chain(&recorded.others));
    let mut grid = args.grid.start(common, &HEADINGS);
    let (mut differences, mut not_compared) = (0_u64, 0_u64);
    let no_rows = SellerRows::default();
    let rows_of = |key: &str| report.get(key).unwrap_or(&no_rows);
    let is_only_sold = |key: &str| {
        let rows = rows_of(key);
        let has_refund = !(rows.refunded.is_empty() && rows.reinstated.is_empty());
        !rows.sold.is_empty()
            && !has_refund
            && recorded.granted.contains(key)
            && !recorded.others.contains(key)
    };
    let wanted = Vec::from_iter(keys.iter().copied().filter(|key| !is_only_sold(key)).cloned());
    each_chain(ledger, &wanted, |key, chain| {
        for finding in compare(rows_of(key), &chain.purchases, coverage) {
            let key = finding.purchase.map_or(key, |it| it.source_key.0.as_str());
            if coverage.has_at_edge(&finding) {
                say_warning(&format!(
                    "the report lacks an entry of {key} near an end of the period; look for it in the neighboring report"
                ));
            } else {
                match finding.difference == Difference::NotCompared {
                    true => not_compared += 1,
                    false => differences += 1,
                }
                add(&mut grid, key, &finding, &args.period.zone)?;
            }
        }
        Ok(())
    })
    .await?;
    grid.finish()?;
    say_progress(&format!(
        "{} compared, {} of them in the report: {}",
        counted(&keys.len().to_string(), "purchase", "purchases"),
        report.len(),
        counted(&differences.to_string(), "difference", "differences"),
    ));
    if not_compared > 0 {
        say_warning(&format!(
            "amounts are not compared; check the share of {} at the seller",
            counted(
                &not_compared.to_string(),
                "partly refunded purchase",
                "partly refunded purchases"
            ),
        ));
    }
    Ok(match differences {
        0 => Ended::Done,
        _ => Ended::Violated,
    })
}

async fn each_chain(
    ledger: &Backend,
    keys: &[String],
    mut visit: impl FnMut(&str, json::PurchaseChain) -> Result<(), Failure>,
) -> Result<(), Failure> {
    for page in keys.chunks(BATCH_CLAIMS_MAX) {
        for (key, chain) in page.iter().zip(ledger.purchase_chains(page).await?) {
            visit(key, chain)?;
        }
    }
    Ok(())
}

/// The source keys of a period's entries, without their numbers.
#[derive(Default)]
struct Recorded {
    /// Those with a grant that was delivered.
    granted: BTreeSet<String>,
    /// Those of them that were sold before the application had the ledger, so that the report need not have them.
    adopted: BTreeSet<String>,
    /// Those with any other entry.
    others: BTreeSet<String>,
}

impl Recorded {
    async fn read(ledger: &Backend, period: Period, prefix: &str) -> Result<Self, Failure> {
        let mut recorded = Self::default();
        for moment in [Moment::Recorded, Moment::Reversed] {
            each_page(async |after| {
                let page = ledger.purchases_in(moment, period, after).await?;
                for record in &page.records {
                    recorded.add(prefix, moment, record);
                }
                Ok(page.next)
            })
            .await?;
        }
        let is_numbered = |key: &String| Purchase::unnumbered(key) != key;
        let numbered = Vec::from_iter(recorded.others.extract_if(.., is_numbered));
        each_chain(ledger, &numbered, |_, chain| {
            let first = chain.purchases.into_iter().next();
            recorded.others.extend(first.map(|it| it.source_key.0));
            Ok(())
        })
        .await?;
        Ok(recorded)
    }

    fn add(&mut self, prefix: &str, moment: Moment, record: &ClaimRecord) {
        let Some(key) = record.receipt.source_key().filter(|key| key.starts_with(prefix)) else {
            return;
        };
        if Purchase::unnumbered(key) == key
            && matches!(moment, Moment::Recorded)
            && !record.receipt.is_partial_refund()
            && record.progress.is_delivered()
        {
            self.granted.insert(key.to_owned());
            if is_adopted(record.receipt.metadata()) {
                self.adopted.insert(key.to_owned());
            }
        } else {
            self.others.insert(key.to_owned());
        }
    }

    fn new_grants(&self) -> impl Iterator<Item = &String> {
        self.granted.difference(&self.adopted)
    }

    /// A report of another period, or keys in another form, would list every purchase as a difference.
    fn check_overlap(&self, report: &Report<'_>) -> Result<(), Failure> {
        let sales = Vec::from_iter(report.iter().filter(|(_, rows)| !rows.sold.is_empty()));
        let is_found = |key: &String| self.granted.contains(key) || self.others.contains(key);
        let (found, all) = (sales.iter().filter(|(key, _)| is_found(key)).count(), sales.len());
        if found == 0
            && let Some((sale, _)) = sales.get(UNRELATED_KEYS_MAX)
            && let Some(grant) = self.new_grants().nth(UNRELATED_KEYS_MAX)
        {
            return Err(format!(
                "the report and the ledger have no purchase in common: the report has keys such as {sale}, and the ledger \
                 such as {grant}; check the period, --key-column and --key-prefix, or leave out other sellers' purchases \
                 with --key-start"
            )
            .into());
        }
        if 2 * found < all {
            let all = counted(&all.to_string(), "sale", "sales");
            say_warning(&format!(
                "this period has an entry for only {found} of the report's {all}; check the period, --key-column, \
                 --key-prefix and --key-start before you act on the differences"
            ));
        }
        Ok(())
    }
}

fn add(grid: &mut Grid<'_>, key: &str, finding: &Finding<'_>, zone: &Zone) -> std::io::Result<()> {
    let player = finding.purchase.and_then(|it| it.player_id.as_ref());
    let file = finding.row.map(|row| row.file.display().to_string());
    let result = json!({
        "difference": finding.difference,
        "source_key": key,
        "row": finding.row.map(|row| json::Count(row.number)),
        "file": file,
        "player_id": player,
        "entry": finding.entry,
        "detail": finding.detail,
    });
    let items = finding.entry.iter().flat_map(|entry| &entry.items);
    let items = items.map(|(item, amount)| format!("{} {item}", amount.trim_start_matches('-')));
    let cells = [
        json!(finding.difference).as_str().map(str::to_owned),
        Some(key.to_owned()),
        finding.row.map(|row| row.number.to_string()),
        player.map(|it| it.0.to_string()),
        finding.entry.map(|it| zone.format(it.recorded_at_ms.0)),
        Some(Vec::from_iter(items).join(", ")),
        Some(finding.detail.clone()),
        file,
    ];
    grid.add(result, [Vec::from(cells.map(Option::unwrap_or_default))])
}
