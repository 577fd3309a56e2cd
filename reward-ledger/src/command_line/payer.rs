//! The calls of a payout, on a ledger that this process has opened or on a service. The application's token allows them all.

use serde_json::{Value, json};

use super::Failure;
use super::backend::{Backend, get, post, remote};
use crate::core::ClaimOutcome;
use crate::json::{self, merged};
use crate::payout::Payer;
use crate::rewards::Rewards;
use crate::store::{ItemPage, WalletCheck};
use crate::types::{Bundle, Claim, ClaimId, HistoryPage, PlayerId};

impl Payer for Backend {
    type Error = Failure;

    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, Failure> {
        let remote = remote!(self, ledger => ledger.preview(claims).await?);
        let body = merged(batch(&claims), json!({ "mode": "each", "dry_run": true }));
        Ok(post(remote, "claims/batch", &body).await??.objects("results")?)
    }

    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, Failure> {
        let remote = remote!(self, ledger => ledger.claim_each(claims).await?);
        let body = merged(batch(&claims), json!({ "mode": "each" }));
        let outcomes: Vec<Option<ClaimOutcome>> =
            post(remote, "claims/batch", &body).await??.objects("results")?;
        Ok(outcomes.into_iter().flatten().collect())
    }

    async fn claim_bundle(&self, bundle: &Bundle) -> Result<Vec<ClaimOutcome>, Failure> {
        Self::claim_bundle(self, bundle).await
    }

    async fn history(
        &self,
        player: PlayerId,
        before: Option<ClaimId>,
        limit: usize,
    ) -> Result<HistoryPage, Failure> {
        let remote = remote!(self, ledger => ledger.history_page(player, before, limit).await?);
        let history = Rewards::unfenced(remote.clone()).history(player);
        Ok(history.before(before).limit(limit).await?)
    }

    async fn knows_players(&self, players: Vec<PlayerId>) -> Result<Vec<bool>, Failure> {
        let remote = remote!(self, ledger => ledger.knows_players(players).await?);
        Ok(post(remote, "known/players", &player_ids(players))
            .await??
            .get("known")?)
    }

    async fn items(&self, before: Option<ClaimId>) -> Result<ItemPage, Failure> {
        let remote = remote!(self, ledger => ledger.items(before).await?);
        let mut page = get(remote, "known/items", &json!({ "before": before.map(json::Id) })).await??;
        let items: Vec<json::Item> = page.get("items")?;
        Ok(ItemPage {
            items: items.into_iter().map(|it| it.0).collect(),
            next: page.get::<Option<json::Id>>("next")?.map(|it| it.0),
        })
    }

    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, Failure> {
        let remote = remote!(self, ledger => ledger.check_wallet(claims).await?);
        let mut checked = post(remote, "wallet/check", &batch(&claims)).await??;
        Ok(match checked.get("not_asked")? {
            Some(reason) => WalletCheck::NotAsked(reason),
            None => WalletCheck::Asked(checked.get("rejections")?),
        })
    }

    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, Failure> {
        let remote = remote!(self, ledger => ledger.wallet_players(players).await?);
        let mut reply = post(remote, "wallet/players", &player_ids(players)).await??;
        let players: Vec<json::Player> = reply.get("player_ids")?;
        Ok(players.into_iter().map(|it| it.0).collect())
    }
}

/// The fields that hold the claims of a batch. If any belongs to a bundle, all are sent as bundles, to keep their order.
fn batch(claims: &[Claim]) -> Value {
    if claims.iter().all(|claim| claim.extras.bundle.is_none()) {
        return json!({ "claims": Vec::from_iter(claims.iter().map(json::claim_request)) });
    }
    let bundles = claims.chunk_by(|_, next| next.extras.is_later_item());
    json!({ "claims": [], "bundles": Vec::from_iter(bundles.map(json::bundle_request)) })
}

fn player_ids(players: Vec<PlayerId>) -> Value {
    json!({ "player_ids": Vec::from_iter(players.into_iter().map(json::Player)) })
}
