//! `report`.

use clap::Args;
use serde_json::{Value, json};

use super::backend::{Backend, claim_page, get, remote};
use super::grid::{GridArgs, Heading};
use super::output::{counted, list, say_progress, text};
use super::period::PeriodArgs;
use super::{Common, Ended, Failure, Intent};
use crate::json;
use crate::ledger::{Moment, ReportQuery};
use crate::store::{Cursor, Records};
use crate::types::{InvalidField, Period, check_source_key};

const CHANGES: [&str; 6] = [
    "grants",
    "purchases",
    "spends",
    "exchanges",
    "refunds",
    "reversals",
];

#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(super) struct ReportArgs {
    #[command(flatten)]
    period: PeriodArgs,
    /// Sum each day by itself
    #[arg(long)]
    by_day: bool,
    #[command(flatten)]
    grid: GridArgs,
    /// Add opening and closing totals, which reads all earlier entries
    #[arg(long)]
    totals: bool,
    /// Count only the entries whose source key starts with this, such as apple:
    #[arg(long, value_name = "TEXT", value_parser = key_start)]
    key_start: Option<String>,
}

pub(super) fn key_start(text: &str) -> Result<String, InvalidField> {
    check_source_key(text).map(|()| text.to_owned())
}

pub(super) async fn report(args: ReportArgs, common: &Common) -> Result<Ended, Failure> {
    let (period, zone) = (args.period.closed()?, args.period.zone);
    let query = ReportQuery {
        period,
        days: args.by_day.then(|| zone.days(period)).transpose()?,
        zone,
        has_totals: args.totals,
        key_start: args.key_start,
    };
    let report = common.open(Intent::Read).await?.report(&query).await?;

    let names = Vec::from_iter(args.by_day.then_some("day").into_iter().chain(["item"]));
    let mut sums = Vec::from(CHANGES);
    if args.totals {
        sums.insert(0, "opening");
        sums.push("closing");
    }
    sums.push("adopted");
    let headings = Vec::from_iter(names.iter().chain(&sums).map(|name| match *name {
        "item" => Heading::Text(name),
        _ => Heading::Number(name),
    }));
    let cells =
        |row: &Value| Vec::from_iter(names.iter().chain(&sums).map(|field| text(row, field).to_owned()));
    if !common.json {
        say_progress(&format!(
            "from {} until {}: {}, {}",
            text(&report, "from"),
            text(&report, "to"),
            counted(text(&report, "purchase_count"), "purchase", "purchases"),
            counted(
                text(&report, "refunded_count"),
                "refunded purchase",
                "refunded purchases"
            ),
        ));
    }
    let mut grid = args.grid.start(common, &headings);
    grid.add(&report, list(&report, "rows").map(cells))?;
    grid.finish()?;
    Ok(Ended::Done)
}

impl Backend {
    /// A [`json::Report`].
    async fn report(&self, query: &ReportQuery) -> Result<Value, Failure> {
        let remote =
            remote!(self, ledger => json!(json::Report::from((query, ledger.report(query, None).await?))));
        let query = json!({
            "from": query.period.from.iso(),
            "to": query.period.end().iso(),
            "zone": query.zone.to_string(),
            "by_day": query.days.is_some().to_string(),
            "totals": query.has_totals.to_string(),
            "key_start": query.key_start,
        });
        Ok(get(remote, "report", &query).await??.into_value())
    }

    pub(super) async fn purchases_in(
        &self,
        moment: Moment,
        period: Period,
        after: Option<Cursor>,
    ) -> Result<Records, Failure> {
        let remote = remote!(self, ledger => ledger.purchases_in(moment, period, after).await?);
        let query = json!({
            "moment": moment,
            "from_ms": json::Millis(period.from),
            "to_ms": json::Millis(period.to),
            "after": after.map(json::Cursor),
        });
        claim_page(remote, "report/purchases", &query).await
    }
}
