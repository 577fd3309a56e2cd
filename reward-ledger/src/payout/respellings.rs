//! Finds one event under two spellings that the ledger keeps apart, such as `season-34` and `Season_34`.

use std::collections::HashMap;

use super::{InvalidPayout, PayoutRow};
use crate::event_id::RewardEventId;
use crate::table::cells::problem;
use crate::types::spelling;

/// An event id without the differences that typing and autocorrection introduce.
pub(super) fn loose(event: &RewardEventId) -> String {
    spelling::lower_case(event.canonical().trim_end_matches(['.', ',', ';', ':'])).replace('_', "-")
}

/// Returns the rows that repeat an earlier row in another spelling.
pub(super) fn within(rows: &[PayoutRow]) -> InvalidPayout {
    let mut suspect = InvalidPayout::default();
    let mut seen = HashMap::with_capacity(rows.len());
    for row in rows {
        let first = *seen
            .entry((row.player.canonical(), loose(&row.event)))
            .or_insert(row);
        if first.event.canonical() != row.event.canonical() {
            let why = format!(
                "is spelled {:?} in row {}, and both rows would be paid; keep one row",
                first.event.as_str(),
                first.number
            );
            let problem = problem("reward_event_id", row.event.as_str(), why);
            suspect.note(format!("row {}: {problem}", row.number));
        }
    }
    suspect
}
