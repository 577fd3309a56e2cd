//! The wallet checks that `reward-ledger payout` requests from a service.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::claims::{BundleRequest, ClaimRequest, read_claims};
use super::known::PlayersRequest;
use super::request::{Json, ok};
use super::{Reply, State};
use crate::json::{self, Raw};
use crate::store::WalletCheck;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct WalletCheckRequest {
    #[schema(value_type = Vec<ClaimRequest>, max_items = 256)]
    claims: Vec<Raw>,
    /// Each item counts as a further claim
    #[schema(value_type = Option<Vec<BundleRequest>>, max_items = 256)]
    bundles: Option<Vec<Raw>>,
}

#[derive(Serialize, ToSchema)]
struct WalletCheckResult {
    /// For each claim, the wallet function's error, or null; empty if the function was not called
    rejections: Vec<Option<String>>,
    /// Why the function was not called
    not_asked: Option<String>,
}

/// Pass new claims to the wallet function, and roll back
///
/// A payout's dry run makes this check.
#[utoipa::path(post, path = "/v1/wallet/check", operation_id = "checkWallet", request_body = WalletCheckRequest, responses(
    (status = 200, description = "What the wallet function would reject", body = WalletCheckResult),
))]
pub(super) async fn check(state: State, Json(body): Json) -> Reply {
    let WalletCheckRequest { claims, bundles } = body.read()?;
    let claims = read_claims(claims, bundles)?;
    let (rejections, not_asked) = match state.ledger.check_wallet(claims).await? {
        WalletCheck::Asked(rejections) => (rejections, None),
        WalletCheck::NotAsked(reason) => (Vec::new(), Some(reason)),
    };
    ok(WalletCheckResult {
        rejections,
        not_asked,
    })
}

#[derive(Serialize, ToSchema)]
struct WalletPlayers {
    player_ids: Vec<json::Player>,
}

/// Get the spelling under which a payout credits each player
#[utoipa::path(post, path = "/v1/wallet/players", operation_id = "getWalletPlayers", request_body = PlayersRequest, responses(
    (status = 200, description = "The ids, in order; unchanged unless the ledger has the type uuid and a wallet", body = WalletPlayers),
))]
pub(super) async fn players(state: State, Json(body): Json) -> Reply {
    let players = state.ledger.wallet_players(PlayersRequest::read(body)?).await?;
    ok(WalletPlayers {
        player_ids: players.into_iter().map(json::Player).collect(),
    })
}
