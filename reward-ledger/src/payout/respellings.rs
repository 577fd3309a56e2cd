//! Finds one event under two spellings that the ledger keeps apart, such as `season-34` and `Season_34`.
//!
//! Naming the event ids does not prevent this, because a person can retype a command.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use futures_util::future::try_join_all;

use super::grants::{Depth, Grant, grants};
use super::{CALLS_MAX, InvalidPayout, Payer, Payout, PayoutRow};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::event_id::RewardEventId;
use crate::table::cells::{problem, unmarked};
use crate::types::{ClaimField, PlayerId, spelling};

/// Rows that are compared with the ledger. Each takes a call, and a single match stops the payout.
const SAMPLE_ROWS_MAX: usize = 256;

/// An event id without the differences that typing and autocorrection introduce, and without marks of text.
fn loose(event: &RewardEventId) -> String {
    let text = unmarked(event.canonical());
    spelling::lower_case(text.trim_end_matches(['.', ',', ';', ':'])).replace('_', "-")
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

impl Payout {
    /// Refuses the unpaid rows of sampled players that the ledger has paid in another spelling, or warns of them.
    pub(super) async fn refuse_respelled<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let paid = standing_grants(payer, self.sampled_players()).await?;
        let mut accepted = InvalidPayout::default();
        for row in self.rows.iter_mut().filter(|row| row.is_unpaid()) {
            let grants = paid.get(&row.player.canonical());
            let Some(twin) = grants.and_then(|grants| grants.get(&loose(&row.event))) else {
                continue;
            };
            let why = format!(
                "resembles claim {}, which paid {:?} to player {}",
                twin.id,
                twin.event.as_str(),
                row.player
            );
            let note = problem("reward_event_id", row.event.as_str(), why);
            if self.options.allow_suspect_cells {
                accepted.note(format!("row {}: {note}", row.number));
                continue;
            }
            row.note = Some(format!(
                "{note}; check the id with the file's author, or pass --allow-suspect-cells to pay this row as well"
            ));
            row.outcomes = vec![ClaimOutcome::Conflict {
                subject: ConflictSubject::Event,
                fields: vec![ClaimField::Event],
            }];
        }
        self.warnings.extend(accepted.lines());
        Ok(())
    }

    /// The known players of unpaid rows, taken from each id in turn and from all over the file.
    fn sampled_players(&self) -> Vec<PlayerId> {
        let new = HashSet::<_>::from_iter(self.new_players().iter().map(|player| player.canonical()));
        let mut rows = Vec::from_iter(self.rows.iter().filter(|row| row.is_unpaid()));
        rows.retain(|row| !new.contains(&row.player.canonical()));
        rows.sort_by_cached_key(|row| BuildHasherDefault::<DefaultHasher>::new().hash_one(row.number));
        let mut counts = HashMap::<&RewardEventId, usize>::new();
        let mut ranked = Vec::with_capacity(rows.len());
        for row in rows {
            let count = counts.entry(&row.event).or_default();
            *count += 1;
            ranked.push((*count, row.player.canonical()));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.truncate(SAMPLE_ROWS_MAX);
        let mut players = Vec::from_iter(ranked.into_iter().map(|(_, player)| player));
        players.sort_unstable();
        players.dedup();
        players
    }
}

/// Each player's newest grants that are not reversed, by their [`loose`] id.
async fn standing_grants<P: Payer>(
    payer: &P,
    players: Vec<PlayerId>,
) -> Result<BTreeMap<PlayerId, HashMap<String, Grant>>, P::Error> {
    let mut paid = BTreeMap::new();
    for players in players.chunks(CALLS_MAX) {
        let calls = Vec::from_iter(players.iter().map(|player| grants(payer, *player, Depth::Newest)));
        for (player, grants) in players.iter().zip(try_join_all(calls).await?) {
            let standing = grants.into_iter().filter(|grant| !grant.is_reversed);
            paid.insert(*player, standing.map(|it| (loose(&it.event), it)).collect());
        }
    }
    Ok(paid)
}
