//! The stored settings. `sql/functions/calls/settings.sql` has the rules for changing them.

use std::collections::BTreeMap;

use super::link::Link;
use super::transaction_error::TransactionError;
use crate::store::corrupt;
use crate::types::{PlayerIdType, Settings};

const ACTION: &str = "change a setting";
/// `key_origin` describes this database, so it must not move with an export. See `sql/functions/calls/dumps.sql`.
const SELECT: &str = "SELECT name, value FROM reward_setting WHERE name <> 'key_origin'";
const SET_NAME: &str = "SELECT FROM ledger_set_name($1)";
const SET_TYPE: &str = "SELECT FROM ledger_set_player_id_type($1)";
const USE_OUTBOX: &str = "SELECT FROM ledger_use_outbox()";
const PUT: &str =
    "INSERT INTO reward_setting VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = excluded.value";

/// The settings of the wallet. In a ledger that keeps balances, the first two are [`KEPT_WALLET`].
const WALLET: [&str; 3] = ["wallet", "wallet_spends", "wallet_guard"];
/// Nobody chose this waiver, so a ledger that is imported from this one must not have it.
const WAIVED_BY_UPGRADE: (&str, &str) = ("wallet_guard", "waived_by_upgrade");
const CHECK_GUARD: &str = "SELECT FROM reward_check_guarded(reward_wallet())";
/// As `reward_kept_wallet`.
const KEPT_WALLET: &str = "reward_credit_kept_balances";

async fn stored(link: &Link) -> Result<BTreeMap<String, String>, TransactionError> {
    let rows = link.select(SELECT, &[], |row| Ok((row.get()?, row.get()?)));
    rows.await.map(BTreeMap::from_iter)
}

/// Whether the ledger keeps balances now. [`Settings::keeps_balances`] is also true while they await a wallet.
pub(super) async fn has_kept_wallet(link: &Link) -> Result<bool, TransactionError> {
    Ok(stored(link)
        .await?
        .get("wallet")
        .is_some_and(|name| name == KEPT_WALLET))
}

/// Kept balances have the same setting as in the other stores, so an export moves them in any direction.
pub(super) async fn read(link: &Link) -> Result<Settings, TransactionError> {
    let mut values = stored(link).await?;
    // An import can add these beside the outbox, and they take precedence.
    if has_wallet(&values) {
        values.remove("outbox");
    }
    let is_kept = values.get("wallet").is_some_and(|name| name == KEPT_WALLET);
    values.retain(|name, _| !(is_kept && WALLET.contains(&name.as_str())));
    values.retain(|name, value| (name.as_str(), value.as_str()) != WAIVED_BY_UPGRADE);
    let mut settings =
        Settings::try_from(values).map_err(|error| corrupt("setting", "player_id_type", error))?;
    if is_kept {
        settings.keep_balances();
    }
    Ok(settings)
}

fn has_wallet(values: &BTreeMap<String, String>) -> bool {
    values.contains_key("wallet") || values.contains_key("balances")
}

pub(super) async fn use_outbox(link: &Link) -> Result<(), TransactionError> {
    link.rows(ACTION, USE_OUTBOX, &[]).await.map(drop)
}

pub(super) async fn check_guard(link: &Link) -> Result<(), TransactionError> {
    link.rows("check the wallet's guard", CHECK_GUARD, &[])
        .await
        .map(drop)
}

pub(super) async fn set_player_id_type(link: &Link, id_type: &PlayerIdType) -> Result<(), TransactionError> {
    link.rows(ACTION, SET_TYPE, &[&id_type.to_string()])
        .await
        .map(drop)
}

/// Writes only what differs, so that only an import that changes a setting requires the owner.
///
/// With the setting `balances`, the ledger awaits `ledger_keep_balances` or `ledger_fill_wallet`. A ledger that keeps balances
/// already goes on doing so, and no wallet is replaced by the outbox.
pub(super) async fn restore(link: &Link, settings: &Settings) -> Result<(), TransactionError> {
    let stored = read(link).await?.values();
    let is_kept = has_kept_wallet(link).await?;
    for (name, value) in BTreeMap::from(settings.clone()) {
        if stored.get(&name) != Some(&value) && !(is_kept && WALLET.contains(&name.as_str())) {
            match name.as_str() {
                "name" => link.rows(ACTION, SET_NAME, &[&value]).await?,
                "outbox" if has_wallet(&stored) => continue,
                "outbox" => link.rows(ACTION, USE_OUTBOX, &[]).await?,
                _ => link.rows(ACTION, PUT, &[&name, &value]).await?,
            };
        }
    }
    Ok(())
}
