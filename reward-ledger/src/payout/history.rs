//! Compares the unpaid rows with their players' earlier grants, to find an event id that has changed between two runs.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use futures_util::future::try_join_all;

use super::grants::{Depth, Grant, grants};
use super::likeness::{self, Reading};
use super::respellings::loose;
use super::{CALLS_MAX, InvalidPayout, Payer, Payout, PayoutRow};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::event_id::RewardEventId;
use crate::table::cells::{AS_TEXT, problem, unmarked};
use crate::types::{ClaimField, ClaimId, PlayerId};

/// Rows with a plain event id that are compared. Each takes a call, and a single match stops the payout.
const SAMPLE_ROWS_MAX: usize = 256;

/// An earlier grant that a row may repeat.
#[derive(Clone)]
struct Twin {
    id: ClaimId,
    event: RewardEventId,
    kinship: Kinship,
}

/// How a row's event id relates to that of a grant, from the weakest evidence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kinship {
    /// One is a damaged form of the other, but the row probably has the correct one.
    Corrected,
    /// They differ in case or punctuation.
    Respelled,
    /// A spreadsheet or an encoding turns one into the other.
    Damaged,
    /// The grant has the row's id with its marks of text, as an earlier release paid `="0042"`.
    Marked,
}

/// The rows of one player.
#[derive(Default)]
struct Rows<'a> {
    /// The canonical event ids of all of them. A grant that the file also has intact is not being paid twice by accident.
    listed: HashSet<&'a str>,
    /// The positions of the unpaid ones, by their [`loose`] id and by each of its readings.
    by_spelling: HashMap<String, Vec<usize>>,
    by_reading: HashMap<Reading, Vec<usize>>,
}

impl PayoutRow {
    /// Whether an earlier version of the file may have had another event id in this row.
    fn has_fragile_event(&self) -> bool {
        let id = self.event.as_str();
        self.has_marked_event || !id.is_ascii() || id.contains('?') || likeness::is_converted(id)
    }
}

impl Payout {
    /// Notes the replayed rows whose claims have been reversed.
    pub(super) fn note_reversed(&mut self) {
        let (mut count, mut first) = (0, None);
        for row in &mut self.rows {
            if let Some(reversal) = row.outcomes.iter().find_map(ClaimOutcome::reversal) {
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

    /// Refuses the unpaid rows that the ledger has paid under another form of their event id.
    pub(super) async fn find_changed_events<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let depths = self.depths();
        let mut players = BTreeMap::<PlayerId, Vec<usize>>::new();
        for (at, row) in self.rows.iter().enumerate() {
            if depths.contains_key(&row.player.canonical()) {
                players.entry(row.player.canonical()).or_default().push(at);
            }
        }
        let (players, mut twins) = (
            Vec::from_iter(players.into_iter().zip(depths.into_values())),
            BTreeMap::new(),
        );
        for players in players.chunks(CALLS_MAX) {
            let mut searches = Vec::new();
            for ((player, places), depth) in players {
                searches.push(self.twins(payer, *player, places, *depth));
            }
            twins.extend(try_join_all(searches).await?.into_iter().flatten());
        }
        self.refuse(twins);
        Ok(())
    }

    /// The players to compare: all that have a fragile event id, and a sample of those with another free-form id. The
    /// sample is taken from each event id in turn, and from all over the file.
    fn depths(&self) -> BTreeMap<PlayerId, Depth> {
        let new = HashSet::<_>::from_iter(self.new_players().iter().map(|player| player.canonical()));
        let unpaid = self.rows.iter().filter(|row| row.is_unpaid());
        let known = unpaid.filter(|row| !new.contains(&row.player.canonical()));
        let (fragile, mut plain): (Vec<_>, Vec<_>) = known.partition(|row| row.has_fragile_event());

        plain.retain(|row| row.event.parts().is_none());
        plain.sort_by_cached_key(|row| BuildHasherDefault::<DefaultHasher>::new().hash_one(row.number));
        let mut counts = HashMap::<&RewardEventId, usize>::new();
        let mut ranked = Vec::with_capacity(plain.len());
        for row in plain {
            let count = counts.entry(&row.event).or_default();
            *count += 1;
            ranked.push((*count, row));
        }
        ranked.sort_by_key(|(rank, _)| *rank);

        let sampled = ranked.into_iter().take(SAMPLE_ROWS_MAX);
        let mut depths = BTreeMap::from_iter(sampled.map(|(_, row)| (row.player.canonical(), Depth::Newest)));
        depths.extend(fragile.iter().map(|row| (row.player.canonical(), Depth::All)));
        depths
    }

    /// The closest twin of each unpaid row among `places`, which are all rows of one player.
    async fn twins<P: Payer>(
        &self,
        payer: &P,
        player: PlayerId,
        places: &[usize],
        depth: Depth,
    ) -> Result<BTreeMap<usize, Twin>, P::Error> {
        let rows = self.rows_at(places);
        let mut twins = BTreeMap::new();
        for grant in grants(payer, player, depth).await? {
            self.compare(&rows, &grant, &mut twins);
        }
        Ok(twins)
    }

    fn rows_at(&self, places: &[usize]) -> Rows<'_> {
        let mut rows = Rows::default();
        for (at, row) in places.iter().filter_map(|at| Some((*at, self.rows.get(*at)?))) {
            if !row.is_zero() {
                rows.listed.insert(row.event.canonical());
            }
            if !row.is_unpaid() {
                continue;
            }
            rows.by_spelling.entry(loose(&row.event)).or_default().push(at);
            for reading in likeness::readings(row.event.as_str()) {
                rows.by_reading.entry(reading).or_default().push(at);
            }
        }
        rows
    }

    /// Makes a grant the twin of each row that it resembles more than the row's twin so far.
    fn compare(&self, rows: &Rows<'_>, grant: &Grant, twins: &mut BTreeMap<usize, Twin>) {
        if rows.listed.contains(grant.event.canonical()) {
            return;
        }
        let (paid, mut found) = (grant.event.as_str(), Vec::new());
        if let Some(places) = rows
            .by_spelling
            .get(&loose(&grant.event))
            .filter(|_| !grant.is_reversed)
        {
            found.extend(places.iter().map(|at| (*at, Kinship::Respelled)));
        }
        let readings = likeness::readings(paid)
            .into_iter()
            .chain(likeness::with_question_marks(paid));
        for at in readings
            .filter_map(|reading| rows.by_reading.get(&reading))
            .flatten()
        {
            let kinship = self
                .rows
                .get(*at)
                .and_then(|row| grant.kinship(row.event.as_str()));
            found.extend(kinship.map(|kinship| (*at, kinship)));
        }
        for (at, kinship) in found {
            if twins.get(&at).is_none_or(|twin| twin.kinship < kinship) {
                let (id, event) = (grant.id, grant.event.clone());
                twins.insert(at, Twin { id, event, kinship });
            }
        }
    }

    /// Refuses each row that has a twin, or warns of it.
    fn refuse(&mut self, twins: BTreeMap<usize, Twin>) {
        const OR_ALLOW: &str = "or pass --allow-suspect-cells to pay this row as well";

        let mut accepted = InvalidPayout::default();
        for (at, Twin { id, event, kinship }) in twins {
            let Some(row) = self.rows.get_mut(at) else {
                continue;
            };
            let why = format!(
                "resembles claim {id}, which paid {:?} to player {}",
                event.as_str(),
                row.player
            );
            let note = problem("reward_event_id", row.event.as_str(), why);
            row.note = Some(match (kinship, self.options.allow_suspect_cells) {
                (Kinship::Marked, _) => format!("{note}; that claim paid this row, so remove the row"),
                (Kinship::Corrected, _) | (_, true) => {
                    accepted.note(format!("row {}: {note}", row.number));
                    continue;
                }
                (Kinship::Respelled, false) => {
                    format!("{note}; use that spelling for everyone who was paid under it, {OR_ALLOW}")
                }
                (Kinship::Damaged, false) => {
                    format!(
                        "{note}; a spreadsheet or an encoding may have changed the id; {AS_TEXT}, {OR_ALLOW}"
                    )
                }
            });
            row.outcomes = vec![ClaimOutcome::Conflict {
                subject: ConflictSubject::Event,
                fields: vec![ClaimField::Event],
            }];
        }
        self.warnings.extend(accepted.lines());
    }
}

impl Grant {
    /// How the grant relates to an event id that shares a reading with its own.
    fn kinship(&self, id: &str) -> Option<Kinship> {
        let paid = self.event.as_str();
        let is_original = likeness::is_intact(paid) || paid.starts_with("00");
        if unmarked(paid) == id {
            Some(Kinship::Marked)
        } else if likeness::are_distinct(id, paid) {
            None
        } else if likeness::is_intact(id) || (self.is_reversed && !is_original) {
            Some(Kinship::Corrected)
        } else {
            Some(Kinship::Damaged)
        }
    }
}
