//! Chooses the spelling of a player id that the wallet function gets.
//!
//! On a ledger of type `uuid`, all spellings name one player, but a wallet with a text column has a row for each.

use std::collections::HashMap;

use super::batcher::Job;
use super::decode::columns;
use super::link::Link;
use super::pool::{Mode, Pool};
use super::settings;
use super::transaction_error::TransactionError;
use crate::types::{PlayerId, PlayerIdType};

/// For each player, the given spelling if a claim has it, and otherwise those of all claims, oldest first. It calls no
/// function, because a dry run may have a role or a schema without them.
const KNOWN: &str = "SELECT coalesce( \
       (SELECT ARRAY[given] FROM reward_claim WHERE player_id = key AND player_text = given LIMIT 1), \
       ARRAY(SELECT player_text FROM reward_claim WHERE player_id = key AND player_text IS NOT NULL \
             GROUP BY 1 ORDER BY min(claim_id))) \
     FROM unnest($1::bigint[], $2::text[]) WITH ORDINALITY AS players (key, given) ORDER BY ordinality";

/// A spreadsheet's spelling says nothing about the wallet, so a payout prefers the canonical one.
pub(super) async fn of_payout(link: &Link, players: &[PlayerId]) -> Result<Vec<PlayerId>, TransactionError> {
    let canonical = Vec::from_iter(players.iter().map(|player| player.canonical()));
    Ok(choose(link, &canonical)
        .await?
        .unwrap_or_else(|| players.to_vec()))
}

/// Replaces each spelling that is neither canonical nor known with a known one, as `ledger_grant` does. If the lookup
/// fails, the jobs get its error and are removed.
pub(super) async fn respell(pool: &Pool, group: &mut Vec<Job>) {
    let claims = group.iter_mut().flat_map(|job| &mut job.request.claims);
    let claims = Vec::from_iter(claims.filter(|claim| claim.player.text().is_some()));
    if !claims.iter().any(|claim| claim.player.is_respelled_uuid()) {
        return;
    }
    let players = Vec::from_iter(claims.iter().map(|claim| claim.player));
    let chosen = pool.run(Mode::Inspect, &players, |link, it| Box::pin(choose(link, it)));
    match Box::pin(chosen).await {
        Ok(chosen) => {
            for (claim, player) in claims.into_iter().zip(chosen.unwrap_or_default()) {
                if claim.player.is_respelled_uuid() {
                    claim.player = player;
                }
            }
        }
        Err(error) => {
            for job in group.drain(..) {
                let _gone = job.reply.send(Err(error.clone()));
            }
        }
    }
}

/// Of each player's known spellings: the given one, or else the canonical one, or else the oldest. A new player gets the
/// first that is given. Returns `None` unless the ledger has the type `uuid` and a wallet.
async fn choose(link: &Link, players: &[PlayerId]) -> Result<Option<Vec<PlayerId>>, TransactionError> {
    let settings = settings::read(link).await?;
    if settings.player_id_type() != PlayerIdType::Uuid || !settings.values().contains_key("wallet") {
        return Ok(None);
    }
    let params = columns!(players, |it| [it.key(), it.to_string()]);
    let stored = link
        .select(KNOWN, &params, |row| row.get::<Vec<String>>())
        .await?;

    let mut first_given = HashMap::new();
    let chosen = players.iter().zip(stored).map(|(&given, stored)| {
        let canonical = given.canonical();
        let stored = stored.iter().filter_map(|text| PlayerId::stored(text).ok());
        // Another player can have the same key.
        let known = stored.filter(|it| it.is(given));
        let best = known.min_by_key(|it| *it != canonical);
        best.unwrap_or_else(|| *first_given.entry(canonical).or_insert(given))
    });
    Ok(Some(chosen.collect()))
}
