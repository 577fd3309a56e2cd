//! Which outbox rows a publisher is leased: the first ones of the players that have been due for longest, in each partition.
//!
//! The work is bounded by the rows that are asked for, whatever waits behind them.

use super::Transaction;
use super::read::{join_delivery, listed_outbox_row};
use crate::core::delivery;
use crate::core::reversal::Gate;
use crate::error::StorageFailure;
use crate::limits::{LEASED_ROWS_MAX, LEASED_ROWS_OF_PLAYER_MAX};
use crate::store::rows::Rows;
use crate::store::schema::{Index, PlayerKey, Range, Row, Tables as _};
use crate::store::{LeaseRequest, LeasedRows, Share};
use crate::types::Delivery;

/// Who suffers from a row that does not read back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Care {
    /// Whoever asks, for all that is asked.
    All,
    /// Its player alone.
    EachPlayer,
}

/// A lease in the making.
struct Batch<'a> {
    request: &'a LeaseRequest,
    care: Care,
    leased: LeasedRows,
}

impl Transaction<'_> {
    /// Leases due rows. A player of whom a row does not read back is passed over, and the others go on.
    pub(crate) fn lease_outbox(&mut self, request: &LeaseRequest) -> Result<LeasedRows, StorageFailure> {
        match self.apart(|inner| inner.lease_shares(request, Care::All))? {
            Ok(leased) => Ok(leased),
            // Seldom: keeping the players apart costs all of them.
            Err(_) => self.lease_shares(request, Care::EachPlayer),
        }
    }

    /// To each partition its part of the batch, then what is left to whoever has more.
    fn lease_shares(&mut self, request: &LeaseRequest, care: Care) -> Result<LeasedRows, StorageFailure> {
        let mut batch = Batch {
            request,
            care,
            leased: LeasedRows::default(),
        };
        let mut shares = Vec::with_capacity(request.shares.len());
        for share in &request.shares {
            if self.pass_guard(share)? {
                shares.push(share);
            } else {
                batch.leased.lost.push(share.partition);
            }
        }
        let part = request.rows_max.div_ceil(shares.len().max(1));
        for rows_max in [part, request.rows_max] {
            let mut with_more = Vec::with_capacity(shares.len());
            for share in shares {
                let enough = request
                    .rows_max
                    .min(batch.leased.deliveries.len().saturating_add(rows_max));
                if self.lease_share(share, enough, &mut batch)? {
                    with_more.push(share);
                }
            }
            shares = with_more;
        }
        batch.leased.deliveries.sort_by_key(|delivery| delivery.id);
        batch.leased.unsent.sort_by_key(|delivery| delivery.id);
        Ok(batch.leased)
    }

    /// Whether the publisher's lease on the partition is the newest that the ledger knows.
    fn pass_guard(&mut self, share: &Share) -> Result<bool, StorageFailure> {
        let Some(guard) = &share.guard else {
            return Ok(true);
        };
        let seen = self
            .rows
            .fence(guard.resource.clone())?
            .map_or(0, |row| row.token);
        if guard.token.get() < seen {
            return Ok(false);
        }
        if guard.token.get() > seen {
            self.raise_fence(guard)?;
        }
        Ok(true)
    }

    /// Leases until the batch has `enough` rows; answers whether the partition may have more that are due.
    fn lease_share(
        &mut self,
        share: &Share,
        enough: usize,
        batch: &mut Batch<'_>,
    ) -> Result<bool, StorageFailure> {
        let heads_max = match (enough.saturating_sub(batch.leased.deliveries.len()), batch.care) {
            (0, _) => return Ok(true),
            (rows_max, Care::All) => rows_max,
            // Those that are passed over stay in front of the others.
            (rows_max, Care::EachPlayer) => rows_max.max(LEASED_ROWS_MAX),
        };
        for head in self.rows.scan(&Range::Due(share.partition), None, heads_max)? {
            let Row::Index(Index::Due(due, player)) = head else {
                return Err(head.unreadable());
            };
            if due > batch.request.at {
                return Ok(false);
            }
            match enough.saturating_sub(batch.leased.deliveries.len()) {
                0 => break,
                left => self.lease_player(player, left, batch)?,
            }
        }
        Ok(true)
    }

    fn lease_player(
        &mut self,
        player: PlayerKey,
        rows_max: usize,
        batch: &mut Batch<'_>,
    ) -> Result<(), StorageFailure> {
        let rows_max = rows_max.min(LEASED_ROWS_OF_PLAYER_MAX);
        let open = self.rows.scan(&Range::Open(player), None, rows_max)?;
        let request = batch.request;
        let leased = match batch.care {
            Care::All => self.lease_rows(&open, request)?,
            Care::EachPlayer => self
                .apart(|inner| inner.lease_rows(&open, request))?
                .unwrap_or_else(|failure| {
                    batch.leased.unreadable.push(failure.to_string());
                    Vec::new()
                }),
        };
        for row in leased {
            match row.progress.state().is_open() {
                true => batch.leased.deliveries.push(row),
                false => batch.leased.unsent.push(row),
            }
        }
        Ok(())
    }

    /// Leases open rows of one player, up to the first that is not due. A reversal is leased only once its grant is delivered;
    /// if that will not happen, it is closed instead.
    fn lease_rows(&mut self, open: &[Row], request: &LeaseRequest) -> Result<Vec<Delivery>, StorageFailure> {
        let mut leased = Vec::with_capacity(open.len());
        for entry in open {
            let (id, row) = listed_outbox_row(&self.rows, &entry.key())?;
            let Some(progress) = delivery::lease(&row.progress(), &request.owner, request.at, request.until)
            else {
                break;
            };
            let next = match self.gate(&row, &progress, request.at)? {
                Gate::Send => row.with(&progress),
                Gate::Wait => break,
                Gate::Close(unsent) => row.with(&unsent),
            };
            leased.push(join_delivery(&self.rows, id, &next)?);
            self.change_outbox(id, &row, &next)?;
        }
        Ok(leased)
    }
}
