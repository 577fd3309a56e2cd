//! Searches and totals.

use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::request::{Params, Path, ok};
use super::{Reply, State};
use crate::json;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Paging {
    /// The next value of the previous page
    #[param(inline)]
    after: Option<json::Cursor>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
    /// With whole, `reward_event_id` matches all items of its bundle, which may exceed the page size
    #[param(inline)]
    bundles: Option<Bundles>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Bundles {
    Whole,
}

/// Search claims by any combination of filters
#[utoipa::path(get, path = "/v1/claims", operation_id = "findClaims", params(json::ClaimFilter, Paging), responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = json::ClaimPage),
))]
pub(super) async fn find(state: State, Params(mut params): Params) -> Reply {
    let (filter, paging): (json::ClaimFilter, Paging) = (params.part()?, params.read()?);
    let (after, rows_max) = (paging.after.map(|it| it.0), paging.limit.unwrap_or_default().0);
    let (ledger, filter) = (&state.ledger, filter.checked()?);
    let found = match paging.bundles {
        Some(Bundles::Whole) => ledger.search_bundles(&filter, |_| true, after, rows_max).await?,
        None => ledger.search(&filter, after, rows_max).await?,
    };
    ok(json::ClaimPage::from(found))
}

/// Get a player's totals by item, net of reversals
#[utoipa::path(
    get, path = "/v1/players/{player_id}/totals", operation_id = "getTotals", params(("player_id" = json::Player, Path)),
    responses((status = 200, description = "The totals", body = json::Totals)),
)]
pub(super) async fn totals(state: State, Path(mut path): Path) -> Reply {
    let json::Player(player) = path.get("player_id")?;
    ok(json::Totals::from((player, state.ledger.totals(player).await?)))
}
