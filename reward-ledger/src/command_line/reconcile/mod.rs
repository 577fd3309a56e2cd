//! `reconcile`. It lists the period's purchases, and then looks up each key that is more than a sale on both sides.

mod compare;
mod seller;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use self::compare::{Coverage, Finding, compare};
use self::seller::{LayoutArgs, SellerRows};
use super::backend::{Backend, get, remote};
use super::grid::{Grid, GridArgs, Heading};
use super::output::{counted, say_progress, say_warning};
use super::period::PeriodArgs;
use super::{BadArguments, Common, Ended, Failure, Intent, each_page, of_file};
use crate::json::{self, PurchaseChain};
use crate::ledger::{Moment, Purchase};
use crate::store::ClaimRecord;
use crate::types::{Period, Zone};

const HEADINGS: [Heading; 7] = [
    Heading::Text("difference"),
    Heading::Text("source_key"),
    Heading::Number("row"),
    Heading::Text("player"),
    Heading::Text("time"),
    Heading::Text("items"),
    Heading::Text("detail"),
];

#[derive(Args)]
pub(super) struct ReconcileArgs {
    /// The seller's report of the period: a CSV file or an .xlsx workbook
    file: PathBuf,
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

pub(super) async fn reconcile(args: ReconcileArgs, common: &Common) -> Result<Ended, Failure> {
    let (period, tolerance) = (args.period.closed()?, args.tolerance);
    let coverage = Coverage { period, tolerance };
    if period.to.before(tolerance) < period.from.after(tolerance) {
        return Err(BadArguments("--tolerance covers the whole period; shorten it").into());
    }
    let file = std::fs::read(&args.file).map_err(of_file(&args.file))?;
    let report = args.layout.read(&file);
    let report = report.map_err(|problem| format!("{}: {problem}", args.file.display()))?;
    let ledger = common.open(Intent::Read).await?;
    let recorded = Recorded::read(ledger, period, &args.layout.key_prefix).await?;
    recorded.check_overlap(&report);

    let keys = BTreeSet::from_iter(report.keys().chain(&recorded.granted).chain(&recorded.others));
    let (mut grid, mut differences) = (args.grid.start(common, &HEADINGS), 0_u64);
    let no_rows = SellerRows::default();
    for key in keys.iter().copied() {
        let rows = report.get(key).unwrap_or(&no_rows);
        let is_only_sold = !rows.sold.is_empty() && rows.refunded.is_empty() && rows.reinstated.is_empty();
        if is_only_sold && recorded.granted.contains(key) && !recorded.others.contains(key) {
            continue;
        }
        let chain = ledger.purchase_chain(key).await?;
        for finding in compare(rows, &chain.purchases, coverage) {
            let key = finding.purchase.map_or(key, |it| &it.source_key.0);
            if coverage.has_at_edge(&finding) {
                say_warning(&format!(
                    "the report lacks an entry of {key} near an end of the period; look for it in the neighboring report"
                ));
            } else {
                differences += 1;
                add(&mut grid, key, &finding, &args.period.zone)?;
            }
        }
    }
    grid.finish()?;
    say_progress(&format!(
        "{} compared, {} of them in the report: {}",
        counted(&keys.len().to_string(), "purchase", "purchases"),
        report.len(),
        counted(&differences.to_string(), "difference", "differences"),
    ));
    Ok(match differences {
        0 => Ended::Done,
        _ => Ended::Violated,
    })
}

/// The source keys of a period's entries, without their numbers.
#[derive(Default)]
struct Recorded {
    /// Those with a grant that was delivered.
    granted: BTreeSet<String>,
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
                    recorded.add(ledger, prefix, moment, record).await?;
                }
                Ok(page.next)
            })
            .await?;
        }
        Ok(recorded)
    }

    async fn add(
        &mut self,
        ledger: &Backend,
        prefix: &str,
        moment: Moment,
        record: &ClaimRecord,
    ) -> Result<(), Failure> {
        let Some(key) = record.receipt.source_key().filter(|key| key.starts_with(prefix)) else {
            return Ok(());
        };
        if Purchase::unnumbered(key) != key {
            let first = ledger.purchase_chain(key).await?.purchases.into_iter().next();
            self.others.extend(first.map(|it| it.source_key.0));
        } else if matches!(moment, Moment::Recorded)
            && !record.receipt.is_partial_refund()
            && record.progress.is_delivered()
        {
            self.granted.insert(key.to_owned());
        } else {
            self.others.insert(key.to_owned());
        }
        Ok(())
    }

    /// A report of another period, or keys in another form, would list every purchase as a difference.
    fn check_overlap(&self, report: &BTreeMap<String, SellerRows>) {
        let sales = Vec::from_iter(report.iter().filter(|(_, rows)| !rows.sold.is_empty()));
        let is_found = |key: &String| self.granted.contains(key) || self.others.contains(key);
        let (found, all) = (sales.iter().filter(|(key, _)| is_found(key)).count(), sales.len());
        if 2 * found < all {
            say_warning(&format!(
                "only {found} of the report's {all} sales have an entry in this period; check the period, --key-column \
                 and --key-prefix before you act on the differences"
            ));
        }
    }
}

fn add(grid: &mut Grid<'_>, key: &str, finding: &Finding<'_>, zone: &Zone) -> std::io::Result<()> {
    let player = finding.purchase.and_then(|it| it.player_id.as_ref());
    let result = json!({
        "difference": finding.difference,
        "source_key": key,
        "row": finding.row.map(json::Count),
        "player_id": player,
        "entry": finding.entry,
        "detail": finding.detail,
    });
    let items = finding.entry.iter().flat_map(|entry| &entry.items);
    let items = items.map(|(item, amount)| format!("{} {item}", amount.trim_start_matches('-')));
    let cells = [
        json!(finding.difference).as_str().map(str::to_owned),
        Some(key.to_owned()),
        finding.row.map(|row| row.to_string()),
        player.map(|it| it.0.to_string()),
        finding.entry.map(|it| zone.format(it.recorded_at_ms.0)),
        Some(Vec::from_iter(items).join(", ")),
        Some(finding.detail.clone()),
    ];
    grid.add(result, [Vec::from(cells.map(Option::unwrap_or_default))])
}

impl Backend {
    async fn purchase_chain(&self, key: &str) -> Result<PurchaseChain, Failure> {
        let remote = remote!(self, ledger => ledger.purchase_chain(key).await?.into());
        let chain = get(remote, "purchases/-", &json!({ "source_key": key })).await??;
        Ok(serde_json::from_value(chain.into_value())?)
    }
}
