//! Finds one reward under two spellings that the ledger keeps apart, such as `season-34` and `Season_34`.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::cells::problem;
use super::history::{filter, search};
use super::{InvalidPayout, Payer, Payout, PayoutRow};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::event_id::RewardEventId;
use crate::types::{ClaimField, PlayerId, spelling};

/// Rows whose players' claims are read. Each takes a search, and a single match stops the payout.
const SAMPLE_ROWS_MAX: usize = 256;

/// Both ids without the differences that typing and autocorrection introduce.
fn loose_key(player: PlayerId, event: &RewardEventId) -> [String; 2] {
    let loose = |id: &str| spelling::lower_case(id.trim_end_matches(['.', ',', ';', ':'])).replace('_', "-");
    let mut player = player.canonical().to_string();
    // In other alphabets, such as base 62, case distinguishes players.
    if player.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        player.make_ascii_lowercase();
    }
    [player, loose(event.canonical())]
}

/// Both ids as the ledger compares them.
fn exact_key(player: PlayerId, event: &RewardEventId) -> (PlayerId, RewardEventId) {
    (player.canonical(), event.to_canonical())
}

/// Returns the rows that repeat an earlier row in another spelling.
pub(super) fn within(rows: &[PayoutRow]) -> InvalidPayout {
    let mut suspect = InvalidPayout::default();
    let mut seen = HashMap::with_capacity(rows.len());
    for row in rows {
        let first = *seen.entry(loose_key(row.player, &row.event)).or_insert(row);
        let (column, cell, earlier) = if !first.player.is(row.player) {
            ("player_id", row.player.to_string(), first.player.to_string())
        } else if first.event.canonical() != row.event.canonical() {
            ("reward_event_id", row.event.to_string(), first.event.to_string())
        } else {
            continue;
        };
        let why = format!(
            "is spelled {earlier:?} in row {}, and both rows would be paid; keep one row",
            first.number
        );
        suspect.note(format!("row {}: {}", row.number, problem(column, &cell, why)));
    }
    suspect
}

/// The players of some unpaid rows, taken from each free-form event id in turn and from all over the file.
fn sample(rows: &[PayoutRow]) -> HashSet<PlayerId> {
    let mut rows = Vec::from_iter(
        rows.iter()
            .filter(|row| row.is_unpaid() && row.event.parts().is_none()),
    );
    rows.sort_by_cached_key(|row| BuildHasherDefault::<DefaultHasher>::new().hash_one(row.number));
    let mut counts = HashMap::<&RewardEventId, usize>::new();
    let mut ranked = Vec::with_capacity(rows.len());
    for row in rows {
        let count = counts.entry(&row.event).or_default();
        *count += 1;
        ranked.push((*count, row));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let sampled = ranked.into_iter().take(SAMPLE_ROWS_MAX);
    sampled.map(|(_, row)| row.player.canonical()).collect()
}

impl Payout {
    /// Refuses the sampled rows that the ledger has paid under another spelling of their event id.
    pub(super) async fn find_respelled<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let players = sample(&self.rows);
        let mut rows = Vec::from_iter(self.rows.iter_mut());
        rows.retain(|row| players.contains(&row.player.canonical()));
        // `within` has already compared the spellings that the file contains.
        let listed = HashSet::<_>::from_iter(rows.iter().map(|row| exact_key(row.player, &row.event)));
        rows.retain(|row| row.is_unpaid());
        let wanted = HashSet::<_>::from_iter(rows.iter().map(|row| loose_key(row.player, &row.event)));

        let filters = Vec::from_iter(players.iter().map(|id| filter(|it| it.player = Some(*id))));
        let mut paid = HashMap::new();
        let searched = search(payer, self.id_type, filters, |record| {
            let (player, event) = (record.receipt.player(), record.receipt.event());
            let key = loose_key(player, event);
            if record.reversal.is_none()
                && wanted.contains(&key)
                && !listed.contains(&exact_key(player, event))
            {
                paid.insert(key, record.receipt);
            }
        });
        match searched.await {
            Err(error) if P::is_forbidden(&error) => {
                let warning = "event ids were not compared with other spellings in the ledger, because searching \
                               requires the operator's token";
                self.warnings.push(warning.to_owned());
            }
            searched => searched?,
        }

        let mut accepted = InvalidPayout::default();
        for row in rows {
            let Some(receipt) = paid.get(&loose_key(row.player, &row.event)) else {
                continue;
            };
            let why = format!(
                "resembles claim {}, which paid {:?} to player {}",
                receipt.claim_id(),
                receipt.event().as_str(),
                receipt.player(),
            );
            let note = problem("reward_event_id", row.event.as_str(), why);
            if self.allows_suspects {
                accepted.note(format!("row {}: {note}", row.number));
            } else {
                row.note = Some(format!(
                    "{note}; use that spelling for everyone who was paid under it, or pass --allow-suspect-cells to \
                     pay this row as well"
                ));
                row.outcome = Some(ClaimOutcome::Conflict {
                    subject: ConflictSubject::Event,
                    fields: vec![ClaimField::Event],
                });
            }
        }
        self.warnings.extend(accepted.lines());
        Ok(())
    }
}
