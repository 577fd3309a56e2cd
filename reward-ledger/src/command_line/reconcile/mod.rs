//! `reconcile`. It lists the period's purchases, and then looks up each key that is more than a sale on both sides.

mod compare;
mod seller;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use self::compare::{Finding, compare};
use self::seller::{LayoutArgs, SellerRows};
use super::backend::{Backend, get, remote};
use super::grid::{Grid, GridArgs, Heading};
use super::output::{counted, say_progress, say_warning};
use super::period::PeriodArgs;
use super::{BadArguments, Common, Ended, Failure, Intent, each_page, of_file};
use crate::json::{self, PurchaseChain};
use crate::ledger::{Moment, Purchase};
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
    let period = args.period.closed()?;
    if period.to.before(args.tolerance) < period.from.after(args.tolerance) {
        return Err(BadArguments("--tolerance covers the whole period; shorten it").into());
    }
    let file = std::fs::read(&args.file).map_err(of_file(&args.file))?;
    let report = args.layout.read(&file);
    let report = report.map_err(|problem| format!("{}: {problem}", args.file.display()))?;
    let ledger = common.open(Intent::Read).await?;
    let recorded = Recorded::read(ledger, period, &args.layout.key_prefix, &report).await?;

    let keys = BTreeSet::from_iter(report.keys().chain(&recorded.granted).chain(&recorded.taken_back));
    let (mut grid, mut differences) = (args.grid.start(common, &HEADINGS), 0_u64);
    let no_rows = SellerRows::default();
    for key in keys.iter().copied() {
        let rows = report.get(key).unwrap_or(&no_rows);
        let is_only_sold = !rows.sold.is_empty() && rows.refunded.is_empty() && rows.reinstated.is_empty();
        if is_only_sold && recorded.granted.contains(key) && !recorded.taken_back.contains(key) {
            continue;
        }
        let chain = ledger.purchase_chain(key).await?;
        for finding in compare(rows, &chain.purchases, period) {
            let key = finding.purchase.map_or(key, |it| &it.source_key.0);
            if finding.is_at_edge(period, args.tolerance) {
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

/// The source keys of a period's entries, as the seller knows them.
#[derive(Default)]
struct Recorded {
    granted: BTreeSet<String>,
    taken_back: BTreeSet<String>,
}

impl Recorded {
    async fn read(
        ledger: &Backend,
        period: Period,
        prefix: &str,
        report: &BTreeMap<String, SellerRows>,
    ) -> Result<Self, Failure> {
        let mut entries = BTreeSet::new();
        for moment in [Moment::Recorded, Moment::Reversed] {
            each_page(async |after| {
                let page = ledger.purchases_in(moment, period, after).await?;
                for claim in page.records.iter().map(|record| &record.receipt) {
                    let is_grant = matches!(moment, Moment::Recorded) && !claim.is_partial_refund();
                    let key = claim.source_key().filter(|key| key.starts_with(prefix));
                    entries.extend(key.map(|key| (key.to_owned(), is_grant)));
                }
                Ok(page.next)
            })
            .await?;
        }
        let mut recorded = Self::default();
        for (mut key, is_grant) in entries {
            // A seller's own id may end like a numbered key.
            let first = Purchase::unnumbered(&key);
            if first != key && !report.contains_key(&key) {
                let chain = ledger.purchase_chain(first).await?.purchases;
                if chain.iter().any(|it| it.source_key.0 == key) {
                    key = first.to_owned();
                }
            }
            match is_grant {
                true => recorded.granted.insert(key),
                false => recorded.taken_back.insert(key),
            };
        }
        Ok(recorded)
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
