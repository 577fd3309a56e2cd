//! Source keys and voids in the database.

use tokio_postgres::Row as SqlRow;

use super::columns::clamped;
use super::decode::column;
use super::link::{Link, Params};
use super::number;
use super::rows::LoadedRows;
use super::trouble::Trouble;
use crate::error::StorageFailure;
use crate::store::records::{SourceRow, VoidRow};
use crate::store::schema::{Key, PlayerKey, Row};

pub(super) const SOURCES: &str = "SELECT redeemed_source, claim_id, coalesce(player_text, player_id::text) \
     FROM reward_claim WHERE redeemed_source = ANY($1::text[])";
pub(super) const VOIDS: &str = "SELECT player_id, event_key, player_text, reward_event_id, at_ms, reason \
     FROM unnest($1::bigint[], $2::text[]) AS wanted (player_id, event_key) JOIN reward_void USING (player_id, event_key)";
pub(super) const VOID_PAGE: &str = "SELECT player_id, event_key, player_text, reward_event_id, at_ms, reason \
     FROM reward_void WHERE (player_id, event_key) > ($1, $2) ORDER BY player_id, event_key LIMIT $3";
const INSERT_VOID: &str = "INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason) \
     VALUES ($1::bigint, $2::text, $3::text, $4::text, $5::bigint, $6::text)";

/// A row of [`SOURCES`].
pub(super) fn put_source(rows: &mut LoadedRows, row: &SqlRow) -> Result<Key, StorageFailure> {
    let record = SourceRow {
        claim_id: number("claim", column(row, 1)?)?,
        player: column(row, 2)?,
    };
    Ok(rows.put(Row::Source(column(row, 0)?, record)))
}

/// A row of [`VOIDS`]; returns its key.
pub(super) fn put_void(rows: &mut LoadedRows, row: &SqlRow) -> Result<Key, StorageFailure> {
    let record = VoidRow {
        player: column(row, 2)?,
        event: column(row, 3)?,
        at_ms: number("void", column(row, 4)?)?,
        reason: column(row, 5)?,
    };
    Ok(rows.put(Row::Void(column(row, 0)?, column(row, 1)?, record)))
}

/// Writes voids. The transaction has held back claims since it began.
pub(super) async fn write_voids(link: &Link, voids: &[(PlayerKey, String, VoidRow)]) -> Result<(), Trouble> {
    for (player, event_key, row) in voids {
        let params: Params<'_> = &[
            player,
            event_key,
            &row.player,
            &row.event,
            &clamped(row.at_ms),
            &row.reason,
        ];
        link.write("write a void", INSERT_VOID, params).await?;
    }
    Ok(())
}
