//! Which players and items the ledger has had. `reward-ledger payout` requests both.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::request::{Json, Params, ok};
use super::{Reply, State};
use crate::json::{self, BadField, Fields};
use crate::limits::BATCH_CLAIMS_MAX;
use crate::types::PlayerId;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PlayersRequest {
    #[schema(max_items = 256)]
    player_ids: Vec<json::Player>,
}

impl PlayersRequest {
    pub(super) fn read(body: Fields) -> Result<Vec<PlayerId>, BadField> {
        let Self { player_ids } = body.read()?;
        if player_ids.len() > BATCH_CLAIMS_MAX {
            return Err(BadField::new(
                "player_ids",
                format!("must have at most {BATCH_CLAIMS_MAX} ids"),
            ));
        }
        Ok(player_ids.into_iter().map(|it| it.0).collect())
    }
}

#[derive(Serialize, ToSchema)]
struct KnownPlayers {
    /// For each id, in order, whether the ledger has an entry of that player
    known: Vec<bool>,
}

/// Check which players the ledger has had
#[utoipa::path(post, path = "/v1/known/players", operation_id = "getKnownPlayers", request_body = PlayersRequest, responses(
    (status = 200, description = "One answer per id", body = KnownPlayers),
))]
pub(super) async fn players(state: State, Json(body): Json) -> Reply {
    let known = state.ledger.knows_players(PlayersRequest::read(body)?).await?;
    ok(KnownPlayers { known })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct ItemsQuery {
    /// The next value of the previous page
    #[param(inline)]
    before: Option<json::Id>,
}

#[derive(Serialize, ToSchema)]
struct KnownItems {
    /// Pages may repeat an item
    items: Vec<String>,
    /// If older claims may exist, pass this as before to read their items
    #[schema(required)]
    next: Option<json::Id>,
}

/// List the items of a page of claims, from the newest
#[utoipa::path(get, path = "/v1/known/items", operation_id = "getKnownItems", params(ItemsQuery), responses(
    (status = 200, description = "The items, possibly none; pass next as before until it is null", body = KnownItems),
))]
pub(super) async fn items(state: State, Params(params): Params) -> Reply {
    let ItemsQuery { before } = params.read()?;
    let page = state.ledger.items(before.map(|id| id.0)).await?;
    ok(KnownItems {
        items: page.items.iter().map(ToString::to_string).collect(),
        next: page.next.map(json::Id),
    })
}
