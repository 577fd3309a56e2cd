//! The stored settings. They cannot be changed over HTTP, because a token does not prove ownership of the ledger.

use std::collections::BTreeMap;

use super::request::ok;
use super::{Reply, State};

/// Get the settings that are stored in the ledger
#[utoipa::path(get, path = "/v1/settings", operation_id = "getSettings", responses(
    (status = 200, description = "The settings by name; player_id_type is always present", body = BTreeMap<String, String>),
))]
pub(super) async fn get(state: State) -> Reply {
    let values: BTreeMap<_, _> = state.ledger.settings().await?.values();
    ok(values)
}
