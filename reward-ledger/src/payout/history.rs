//! Compares a file with the ledger's earlier claims, for what a preview of its rows cannot show.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use futures_util::future::try_join_all;
use lease_core::Fence;

use super::cells::{AS_TEXT, problem, unmarked};
use super::likeness::{self, Reading};
use super::{InvalidPayout, Payer, Payout, PayoutRow};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::event_id::RewardEventId;
use crate::ledger::ClaimFilter;
use crate::store::ClaimRecord;
use crate::types::{ClaimField, PlayerId, PlayerIdType, Receipt};

/// Searches that run at once. A file needs one for each player whose event id may be damaged.
const SEARCHES_MAX: usize = 32;

/// Passes each grant that matches one of the filters to `take`. No entry of a spend is a payment of a row.
pub(super) async fn search<P: Payer>(
    payer: &P,
    id_type: PlayerIdType,
    filters: Vec<ClaimFilter>,
    mut take: impl FnMut(ClaimRecord),
) -> Result<(), P::Error> {
    let mut pending = Vec::from_iter(filters.into_iter().map(|filter| (filter, None)));
    while !pending.is_empty() {
        let batch = pending.split_off(pending.len().saturating_sub(SEARCHES_MAX));
        let searches = Vec::from_iter(
            batch
                .iter()
                .map(|(filter, after)| payer.search(filter, after.clone())),
        );
        let pages = try_join_all(searches).await?;
        for ((filter, _), page) in batch.into_iter().zip(pages) {
            for mut record in page.records.into_iter().filter(|it| !it.receipt.is_spend()) {
                record.receipt = record.receipt.rekeyed(id_type);
                take(record);
            }
            pending.extend(page.next.map(|next| (filter, Some(next))));
        }
    }
    Ok(())
}

pub(super) fn filter(set: impl FnOnce(&mut ClaimFilter)) -> ClaimFilter {
    let mut filter = ClaimFilter::default();
    set(&mut filter);
    filter
}

/// The player's id, and the numbers that it is rounded to if it is long.
fn player_readings(player: PlayerId) -> Vec<Reading> {
    let id = player.canonical().to_string();
    let mut readings = likeness::numbers(if likeness::is_long(&id) { &id } else { "" });
    readings.dedup();
    readings.push(Reading::Text(id));
    readings
}

/// The positions of rows, by each reading of their player and then of their event.
type Index = HashMap<Reading, HashMap<Reading, Vec<usize>>>;

fn add(index: &mut Index, at: usize, row: &PayoutRow) {
    let readings = likeness::readings(row.event.as_str());
    // Only a round id can be another player's.
    let players = player_readings(row.player).into_iter();
    for player in players.filter(|it| matches!(it, Reading::Text(_)) || row.has_round_player()) {
        let events = index.entry(player).or_default();
        for event in &readings {
            events.entry(event.clone()).or_default().push(at);
        }
    }
}

fn rows_like(index: &Index, paid: &Receipt) -> Vec<usize> {
    let (mut rows, id) = (Vec::new(), paid.event().as_str());
    for events in player_readings(paid.player())
        .iter()
        .filter_map(|player| index.get(player))
    {
        let readings = likeness::readings(id)
            .into_iter()
            .chain(likeness::with_question_marks(id));
        rows.extend(readings.filter_map(|event| events.get(&event)).flatten());
    }
    rows
}

impl PayoutRow {
    pub(crate) fn is_unpaid(&self) -> bool {
        self.duplicate_of.is_none() && self.outcome.is_none()
    }

    fn has_round_player(&self) -> bool {
        likeness::is_round(&self.player.to_string())
    }

    /// Whether an earlier version of the file may have had another event id in this row.
    fn has_fragile_event(&self) -> bool {
        let id = self.event.as_str();
        self.has_marked_event || !id.is_ascii() || id.contains('?') || likeness::is_converted(id)
    }

    /// Whether `paid` is this row with the marks of text in its event id, as an earlier release paid `="0042"`.
    fn was_paid_as(&self, paid: &Receipt) -> bool {
        self.player.is(paid.player()) && unmarked(paid.event().as_str()) == self.event.as_str()
    }

    /// Whether this row may be `paid` again, given that their ids share a reading.
    fn resembles(&self, paid: &Receipt) -> bool {
        self.event == *paid.event() || !likeness::are_distinct(self.event.as_str(), paid.event().as_str())
    }
}

impl Payout {
    /// Notes the replayed rows whose claims have been reversed.
    pub(super) fn note_reversed(&mut self) {
        let (mut count, mut first) = (0, None);
        for row in &mut self.rows {
            if let Some(reversal) = row.outcome().and_then(ClaimOutcome::reversal) {
                row.note = Some(format!("reversed since it was paid: {}", reversal.reason));
                count += 1;
                first.get_or_insert(row.number);
            }
        }
        self.warnings.extend(first.map(|first| {
            format!(
                "rows that were paid and then reversed: {count}, the first is row {first}; they are not paid again, \
                 so use a new event id to reissue them"
            )
        }));
    }

    /// Refuses the unpaid rows that the ledger has paid under ids which a spreadsheet would turn into theirs.
    pub(super) async fn find_damaged<P: Payer>(
        &mut self,
        payer: &P,
        fence: Option<&Fence>,
    ) -> Result<(), P::Error> {
        let (players, filters) = self.searches(fence);
        if filters.is_empty() {
            return Ok(());
        }
        let mut index = Index::new();
        for (at, row) in self.rows.iter().enumerate() {
            if row.is_unpaid() && (players.contains(&row.player) || row.has_round_player()) {
                add(&mut index, at, row);
            }
        }
        let key = |player: PlayerId, event: &RewardEventId| (player.canonical(), event.to_canonical());
        let listed = HashSet::<_>::from_iter(self.rows.iter().map(|row| key(row.player, &row.event)));
        let mut twins = BTreeMap::<usize, ClaimRecord>::new();
        search(payer, self.id_type, filters, |record| {
            let paid = &record.receipt;
            // A claim that the file also has intact is not being paid twice by accident.
            if listed.contains(&key(paid.player(), paid.event())) {
                return;
            }
            for at in rows_like(&index, paid) {
                let Some(row) = self.rows.get(at) else { continue };
                let is_weak = |twin: &ClaimRecord| twin.reversal.is_some() && !row.was_paid_as(&twin.receipt);
                if row.was_paid_as(paid) || (twins.get(&at).is_none_or(is_weak) && row.resembles(paid)) {
                    twins.insert(at, record.clone());
                }
            }
        })
        .await?;
        self.refuse(twins);
        Ok(())
    }

    /// The players whose claims are all read, and the searches that find the claims which unpaid rows may repeat.
    fn searches(&self, fence: Option<&Fence>) -> (BTreeSet<PlayerId>, Vec<ClaimFilter>) {
        let unpaid = || self.rows.iter().filter(|row| row.is_unpaid());
        let fragile = Vec::from_iter(unpaid().filter(|row| row.has_fragile_event()));
        let players = BTreeSet::from_iter(fragile.iter().map(|row| row.player));
        let round = unpaid().filter(|row| row.has_round_player());
        let events = BTreeSet::from_iter(round.map(|row| &row.event));
        let mut filters = Vec::from_iter(players.iter().map(|id| filter(|it| it.player = Some(*id))));
        filters.extend(
            events
                .into_iter()
                .map(|id| filter(|it| it.event = Some(id.clone()))),
        );
        // If both ids are damaged, only the lease's name leads to the claim.
        if let Some(fence) = fence
            && fragile.iter().any(|row| row.has_round_player())
        {
            filters.push(filter(|it| it.resource = Some(fence.resource.clone())));
        }
        (players, filters)
    }

    /// Refuses each row that has a twin. It only warns if the file has digits that a spreadsheet would have dropped, or
    /// if the twin may be a damaged row that was reversed.
    fn refuse(&mut self, twins: BTreeMap<usize, ClaimRecord>) {
        let unpaid = self.rows.iter().filter(|row| row.is_unpaid());
        let intact = unpaid.filter(|row| likeness::is_intact(&row.player.to_string()));
        let are_players_intact = !twins.is_empty() && intact.count() > twins.len();
        let mut accepted = InvalidPayout::default();
        for (at, twin) in twins {
            let paid = &twin.receipt;
            let Some(row) = self.rows.get_mut(at) else {
                continue;
            };
            let (event, player) = (paid.event(), paid.player());
            let (column, cell, field, is_intact) = match row.player.is(player) {
                true => {
                    let id = row.event.to_string();
                    let is_original = likeness::is_intact(event.as_str()) || event.as_str().starts_with("00");
                    let is_intact = likeness::is_intact(&id) || (twin.reversal.is_some() && !is_original);
                    ("reward_event_id", id, ClaimField::Event, is_intact)
                }
                false => (
                    "player_id",
                    row.player.to_string(),
                    ClaimField::Player,
                    are_players_intact,
                ),
            };
            let why = format!(
                "resembles claim {}, which paid {:?} to player {player}; a spreadsheet or an encoding may have changed \
                 the id",
                paid.claim_id(),
                event.as_str(),
            );
            let note = problem(column, &cell, why);
            let is_paid = row.was_paid_as(paid);
            if !is_paid && (is_intact || self.allows_suspects) {
                accepted.note(format!("row {}: {note}", row.number));
            } else {
                row.note = Some(match is_paid {
                    true => format!("{note}; that claim paid this row, so remove the row"),
                    false => {
                        format!("{note}; {AS_TEXT}, or pass --allow-suspect-cells to pay this row as well")
                    }
                });
                row.outcome = Some(ClaimOutcome::Conflict {
                    subject: ConflictSubject::Event,
                    fields: vec![field],
                });
            }
        }
        self.warnings.extend(accepted.lines());
    }
}
