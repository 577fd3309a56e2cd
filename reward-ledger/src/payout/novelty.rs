//! Refuses the items and players that the ledger has never had, unless the payout's author has announced them.
//!
//! The options only permit, so a rerun passes although its first run has made them known.

use std::collections::{BTreeSet, HashSet};

use super::{Payer, Payout};
use crate::limits::BATCH_CLAIMS_MAX;
use crate::types::{Item, PlayerId};

/// What a refused row has that the ledger has never had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Novelty {
    Item,
    Player,
}

impl Payout {
    /// Returns the players of unpaid rows whom the ledger had never had at the last check, in the file's order.
    #[must_use]
    pub fn new_players(&self) -> &[PlayerId] {
        &self.new_players
    }

    pub(super) async fn find_new_players<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let mut seen = HashSet::new();
        let unpaid = self.rows.iter().filter(|row| row.is_unpaid());
        let players = Vec::from_iter(
            unpaid
                .map(|row| row.player)
                .filter(|it| seen.insert(it.canonical())),
        );
        self.new_players.clear();
        for players in players.chunks(BATCH_CLAIMS_MAX) {
            let known = payer.knows_players(players.to_vec()).await?;
            let new = players.iter().zip(known).filter(|(_, is_known)| !is_known);
            self.new_players.extend(new.map(|(player, _)| *player));
        }
        Ok(())
    }

    /// Refuses the rows of all new players, if there are too many.
    pub(super) fn refuse_new_players(&mut self) {
        let (count, max) = (self.new_players.len() as u64, self.options.max_new_players);
        if count <= max {
            return;
        }
        let new = HashSet::<_>::from_iter(self.new_players.iter().map(|player| player.canonical()));
        for row in &mut self.rows {
            if row.is_unpaid() && new.contains(&row.player.canonical()) {
                row.novelty = Some(Novelty::Player);
                row.note = Some(format!(
                    "the ledger has never had this player (new players: {count}, allowed: {max}); check the ids, or \
                     raise --max-new-players"
                ));
            }
        }
    }

    pub(super) async fn refuse_new_items<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let new = self.new_items(payer).await?;
        for row in self.rows.iter_mut().filter(|row| row.is_unpaid()) {
            let Some(item) = row
                .granted()
                .map(|(item, _)| item.clone())
                .find(|item| new.contains(item))
            else {
                continue;
            };
            row.novelty = Some(Novelty::Item);
            row.note = Some(format!(
                "the ledger has never had the item {:?}; correct it, or name it with --new-item",
                item.as_str()
            ));
        }
        Ok(())
    }

    /// Reads the ledger from its newest claim until it has seen every item that is not announced as new.
    async fn new_items<P: Payer>(&self, payer: &P) -> Result<BTreeSet<Item>, P::Error> {
        let unpaid = self.rows.iter().filter(|row| row.is_unpaid());
        let mut new = BTreeSet::from_iter(unpaid.flat_map(|row| row.granted().map(|(item, _)| item.clone())));
        new.retain(|item| self.options.new_items.iter().all(|named| named != item.as_str()));
        let mut before = None;
        while !new.is_empty() {
            let page = payer.items(before).await?;
            new.retain(|item| !page.items.contains(item));
            before = page.next;
            if before.is_none() {
                break;
            }
        }
        Ok(new)
    }
}
