//! Finds all grants with a source key.
//!
//! Only the first is indexed. If the key is shared, the others are among its player's later entries, which are read a page
//! at a time. Entries never change and are added at the end, so other requests can run between the pages.

use std::ops::ControlFlow;

use super::Transaction;
use super::read::claim_of;
use crate::error::StorageFailure;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::embedded::rows::Rows as _;
use crate::store::schema::{Key, PlayerKey, Range, Row};
use crate::types::{ClaimId, Receipt};

/// An unfinished search.
pub(crate) struct SourceSearch {
    grants: Vec<Receipt>,
    player: PlayerKey,
    /// The last entry that was read.
    after: ClaimId,
    /// The ledger's last entry at that time.
    newest: ClaimId,
}

impl Transaction<'_> {
    /// Starts or continues a search. It breaks with all grants that this transaction has, oldest first.
    pub(crate) fn search_source(
        &self,
        source_key: &str,
        search: Option<SourceSearch>,
    ) -> Result<ControlFlow<Vec<Receipt>, SourceSearch>, StorageFailure> {
        if let Some(search) = search {
            return self.search_page(source_key, search);
        }
        let Some(first) = self.first_grant(source_key)? else {
            return Ok(ControlFlow::Break(Vec::new()));
        };
        if first.source_once() {
            return self.bundle(&first).map(ControlFlow::Break);
        }
        let search = SourceSearch {
            player: first.player().key(),
            after: first.claim_id(),
            newest: self.last_number(),
            grants: vec![first],
        };
        self.search_page(source_key, search)
    }

    fn search_page(
        &self,
        source_key: &str,
        mut search: SourceSearch,
    ) -> Result<ControlFlow<Vec<Receipt>, SourceSearch>, StorageFailure> {
        // A page grows by the entries written since the previous one, so that the search overtakes any player.
        let written = self.last_number().get().saturating_sub(search.newest.get());
        let rows_max = QUERY_ROWS_MAX.saturating_add(usize::try_from(written).unwrap_or(usize::MAX));
        search.newest = self.last_number();
        let (player, after) = (search.player, Key::Ledger(search.player, search.after));
        let page = self
            .rows
            .scan(&Range::Ledger(Some(player)), Some(&after), rows_max)?;
        let is_last = page.len() < rows_max;
        for row in page {
            let Row::Ledger(_, id, entry) = row else {
                return Err(row.unreadable());
            };
            search.after = id;
            if entry.amount > 0 {
                let receipt = claim_of(&self.rows, id, player, &entry.event)?;
                search
                    .grants
                    .extend(receipt.filter(|it| it.source_key() == Some(source_key)));
            }
        }
        Ok(match is_last {
            true => ControlFlow::Break(search.grants),
            false => ControlFlow::Continue(search),
        })
    }
}
