//! Reads a player's earlier grants.

use std::collections::HashSet;

use super::Payer;
use crate::event_id::RewardEventId;
use crate::limits::QUERY_ROWS_MAX;
use crate::types::{ClaimId, EntryKind, PlayerId};

/// The entries of [`Depth::Newest`]. A respelled event id comes from a recent run.
const NEWEST_ENTRIES: usize = 40;

/// How much of a player's history is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Newest,
    All,
}

/// An item of a grant.
pub(super) struct Grant {
    pub(super) id: ClaimId,
    pub(super) event: RewardEventId,
    pub(super) is_reversed: bool,
}

/// Returns the grants, newest first.
pub(super) async fn grants<P: Payer>(
    payer: &P,
    player: PlayerId,
    depth: Depth,
) -> Result<Vec<Grant>, P::Error> {
    let (mut grants, mut reversed, mut before) = (Vec::new(), HashSet::new(), None);
    let size = match depth {
        Depth::Newest => NEWEST_ENTRIES,
        Depth::All => QUERY_ROWS_MAX,
    };
    loop {
        let page = payer.history(player, before, size).await?;
        for entry in page.entries {
            // A reversal is newer than its grant, so it comes first.
            reversed.extend(entry.reverses);
            let event = RewardEventId::stored(&entry.event).ok();
            if let Some(event) = event.filter(|_| entry.kind == EntryKind::Grant) {
                grants.push(Grant {
                    id: entry.id,
                    event: event.of(player),
                    is_reversed: reversed.remove(&entry.id),
                });
            }
        }
        before = page.next;
        if before.is_none() || depth == Depth::Newest {
            return Ok(grants);
        }
    }
}
