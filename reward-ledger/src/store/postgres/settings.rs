//! The stored settings. `sql/functions/settings.sql` has the rules for changing them.

use std::collections::BTreeMap;

use super::link::Link;
use super::trouble::Trouble;
use crate::store::corrupt;
use crate::types::{PlayerIdType, Settings};

/// The migration that creates `reward_setting`.
const MIGRATION: i32 = 10;
const ACTION: &str = "change a setting";
const SELECT: &str = "SELECT name, value FROM reward_setting";
const SET_TYPE: &str = "SELECT FROM ledger_set_player_id_type($1)";
const PUT: &str =
    "INSERT INTO reward_setting VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = excluded.value";

pub(super) async fn read(link: &Link) -> Result<Settings, Trouble> {
    if !link.has_migration(MIGRATION) {
        return Ok(Settings::default());
    }
    let rows = link
        .select(SELECT, &[], |row| Ok((row.get()?, row.get()?)))
        .await?;
    let settings = Settings::try_from(BTreeMap::<String, String>::from_iter(rows));
    Ok(settings.map_err(|error| corrupt("setting", "player_id_type", error))?)
}

pub(super) async fn set_player_id_type(link: &Link, id_type: &PlayerIdType) -> Result<(), Trouble> {
    link.rows(ACTION, SET_TYPE, &[&id_type.to_string()])
        .await
        .map(drop)
}

/// Writes only what differs, so that only an import that changes a setting requires the owner.
///
/// The setting `balances` makes the ledger refuse entries until `ledger_fill_wallet` deletes it.
pub(super) async fn restore(link: &Link, settings: &Settings) -> Result<(), Trouble> {
    let stored = read(link).await?.values();
    for (name, value) in BTreeMap::from(settings.clone()) {
        if stored.get(&name) != Some(&value) {
            link.rows(ACTION, PUT, &[&name, &value]).await?;
        }
    }
    Ok(())
}
