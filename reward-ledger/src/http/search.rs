//! Searches, totals and reversals by query.
#![expect(
    unused_qualifications,
    reason = "in the code that utoipa generates for params"
)]

use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::State;
use super::problem::Problem;
use super::request::{Json, Params, Path, answer};
use crate::json::{self, BadField};
use crate::ledger::ClaimFilter;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Paging {
    /// The next value of the previous page
    #[param(inline)]
    after: Option<json::Cursor>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
}

#[derive(Serialize, ToSchema)]
struct ClaimPage {
    claims: Vec<json::ClaimRecord>,
    #[schema(required, value_type = Option<String>)]
    next: Option<json::Cursor>,
}

/// Search claims by any combination of filters
#[utoipa::path(get, path = "/v1/claims", operation_id = "findClaims", params(json::ClaimFilter, Paging), responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = ClaimPage),
))]
pub(super) async fn find(
    Shared(state): Shared<State>,
    Params(mut params): Params,
) -> Result<Response, Problem> {
    let (filter, paging): (json::ClaimFilter, Paging) = (params.part()?, params.read()?);
    let (after, rows_max) = (
        paging.after.map(|after| after.0),
        paging.limit.unwrap_or_default().0,
    );
    let found = state.ledger.search(&filter.checked()?, after, rows_max).await?;
    let claims = found.records.iter().map(Into::into).collect();
    let next = found.next.map(json::Cursor);
    Ok(answer(StatusCode::OK, ClaimPage { claims, next }))
}

/// Get a player's totals by item, net of reversals
#[utoipa::path(
    get, path = "/v1/players/{player_id}/totals", operation_id = "getTotals", params(("player_id" = json::Player, Path)),
    responses((status = 200, description = "The totals", body = json::Totals)),
)]
pub(super) async fn totals(Shared(state): Shared<State>, Path(mut path): Path) -> Result<Response, Problem> {
    let json::Player(player) = path.get("player_id")?;
    let totals = state.ledger.totals(player).await?;
    Ok(answer(StatusCode::OK, json::Totals::new(player, &totals)))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReversalsRequest {
    filter: json::ClaimFilter,
    /// Required unless `dry_run` is true
    reason: Option<json::Reason>,
    /// List the claims and change nothing
    dry_run: Option<bool>,
    /// The next value of the previous page
    #[schema(inline)]
    after: Option<json::Cursor>,
}

/// Reverse up to 500 claims that match a filter
#[utoipa::path(post, path = "/v1/reversals", operation_id = "reverseClaims", request_body = ReversalsRequest, responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = json::ReversalPage),
))]
pub(super) async fn reverse(Shared(state): Shared<State>, Json(body): Json) -> Result<Response, Problem> {
    let request: ReversalsRequest = body.read()?;
    let filter = request.filter.checked().map_err(|bad| bad.within("filter"))?;
    if filter == ClaimFilter::default() {
        return Err(BadField::new("filter", "is empty, and would reverse every claim").into());
    }
    let reason = match (request.dry_run, request.reason) {
        (Some(true), _) => None,
        (_, Some(reason)) => Some(reason.0),
        (_, None) => return Err(BadField::new("reason", "is required unless dry_run is true").into()),
    };
    let after = request.after.map(|after| after.0);
    let page = state
        .ledger
        .reverse_matching(&filter, reason.as_ref(), after)
        .await?;
    Ok(answer(StatusCode::OK, json::ReversalPage::from(page)))
}
