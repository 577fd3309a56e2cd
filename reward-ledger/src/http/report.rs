//! The sums and the purchases of a period.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use utoipa::IntoParams;

use super::problem::Problem;
use super::request::{Flag, Params, ok};
use super::{Reply, State};
use crate::json::{self, BadField};
use crate::ledger::{Moment, ReportQuery};
use crate::types::{InvalidTime, Period, Zone};

/// Shorter than the time that clients wait for a reply.
const TURN_WAIT_MAX: Duration = Duration::from_secs(20);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct ReportParams {
    /// The first month, day or time, in ISO 8601
    #[param(example = "2026-12")]
    from: String,
    /// The last month or day, or the time before which the period ends
    #[param(example = "2026-12")]
    to: String,
    /// The time zone, as an IANA name or an offset; UTC by default
    #[param(example = "Asia/Seoul")]
    zone: Option<String>,
    /// Sum each day by itself, for at most 400 days
    #[param(value_type = Option<bool>)]
    by_day: Option<Flag>,
    /// Add opening and closing totals, which reads all earlier entries
    #[param(value_type = Option<bool>)]
    totals: Option<Flag>,
    /// Count only the entries whose source key starts with this
    #[param(inline)]
    key_start: Option<json::SourceKey>,
}

impl ReportParams {
    fn checked(self) -> Result<ReportQuery, BadField> {
        let bad = |field| move |invalid: InvalidTime| BadField::new(field, invalid.to_string());
        let zone = self.zone.as_deref().map(str::parse::<Zone>).transpose();
        let zone = zone.map_err(bad("zone"))?.unwrap_or_default();
        zone.start(&self.from).map_err(bad("from"))?;
        let period = zone.period(Some(&self.from), Some(&self.to)).map_err(bad("to"))?;
        let days = (self.by_day == Some(Flag::True)).then(|| zone.days(period));
        Ok(ReportQuery {
            period,
            zone,
            days: days.transpose().map_err(bad("by_day"))?,
            has_totals: self.totals == Some(Flag::True),
            key_start: self.key_start.map(|it| it.0),
        })
    }
}

/// Sum each item's grants, purchases, spends, refunds and reversals in a period
#[utoipa::path(get, path = "/v1/report", operation_id = "getReport", params(ReportParams), responses(
    (status = 200, description = "The report", body = json::Report),
))]
pub(super) async fn report(state: State, Params(params): Params) -> Reply {
    let query = params.read::<ReportParams>()?.checked()?;
    let Ok(turn) = tokio::time::timeout(TURN_WAIT_MAX, state.bulk.report_turn.acquire_owned()).await else {
        let problem = Problem::unavailable(
            "too-many-requests-at-once",
            "another report is running; try again later",
        );
        return Err(problem.with(json!({ "may_have_applied": false })));
    };
    let report = state.ledger.report(&query, turn.ok()).await?;
    ok(json::Report::from((&query, report)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct PurchaseParams {
    /// Whether to list the claims that were recorded in the period, or those that were reversed in it
    #[param(inline)]
    moment: Moment,
    /// Earliest time, inclusive, in Unix milliseconds
    from_ms: json::Millis,
    /// Latest time, inclusive, in Unix milliseconds
    to_ms: json::Millis,
    /// The next value of the previous page
    #[param(inline)]
    after: Option<json::Cursor>,
}

/// List a period's claims that have a source key, including partial refunds
#[utoipa::path(get, path = "/v1/report/purchases", operation_id = "listPurchasesOfPeriod", params(PurchaseParams), responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = json::ClaimPage),
))]
pub(super) async fn purchases(state: State, Params(params): Params) -> Reply {
    let params: PurchaseParams = params.read()?;
    let period = Period {
        from: params.from_ms.0,
        to: params.to_ms.0,
    };
    let after = params.after.map(|it| it.0);
    let found = state.ledger.purchases_in(params.moment, period, after).await?;
    ok(json::ClaimPage::from(found))
}
