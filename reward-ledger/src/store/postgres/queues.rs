//! Reads the players' queues of open outbox rows, and their heads: those of many players or partitions by one statement.
//!
//! Only numbers are read; whoever needs the rows asks for them. The heads are kept by the triggers of
//! `migrations/0002_outbox_heads.sql`.

use std::collections::BTreeMap;

use super::decode::{claim_id, column, time};
use super::link::{Link, Params};
use super::rows::{LoadedRows, Span};
use super::scans::limit;
use super::trouble::Trouble;
use super::{id_column, part_of};
use crate::store::schema::{Index, Key, PlayerKey, Row};
use crate::types::{Partition, PlayerId};

/// The players of each partition, by when their first open row is due.
const HEADS: &str = "SELECT w.at, h.player_id, h.due_ms \
     FROM unnest($1::smallint[], $2::bigint[]) WITH ORDINALITY AS w (part, rows_max, at) \
     CROSS JOIN LATERAL (SELECT player_id, due_ms FROM reward_outbox_head h WHERE h.part = w.part \
       ORDER BY due_ms, player_id LIMIT w.rows_max) h";
/// From each player's head on, so that what was delivered and not yet vacuumed is never walked through. Whole keys are
/// compared, so that only the index of open rows gives the order; and `LIMIT 1` keeps the head a look-up by its key, also in a
/// plan that was made while nothing waited.
const OPEN: &str = "SELECT w.at, w.player_id, h.due_ms, ARRAY(SELECT claim_id FROM reward_outbox o \
       WHERE o.part = w.part AND o.due_ms IS NOT NULL AND o.player_id <= w.player_id \
         AND (o.player_id, o.claim_id) >= (w.player_id, greatest(h.claim_id, w.first)) \
       ORDER BY o.player_id, o.claim_id LIMIT w.rows_max) \
     FROM unnest($1::bigint[], $2::smallint[], $3::bigint[], $4::bigint[]) WITH ORDINALITY \
       AS w (player_id, part, first, rows_max, at) \
     JOIN LATERAL (SELECT * FROM reward_outbox_head h WHERE h.player_id = w.player_id LIMIT 1) h ON h.part = w.part";

pub(super) const PREPARED: &[&str] = &[HEADS, OPEN];

/// Rows in a row that a run has missed.
pub(super) struct Wanted<T> {
    /// Whose they are.
    pub(super) of: T,
    pub(super) span: Span,
    pub(super) rows_max: usize,
}

/// Keys by the place, from 1, of the span that they belong to.
type Found = BTreeMap<i64, Vec<Key>>;

/// Reads the first heads of partitions.
pub(super) async fn heads(
    link: &Link,
    rows: &mut LoadedRows,
    wanted: Vec<Wanted<Partition>>,
) -> Result<(), Trouble> {
    if wanted.is_empty() {
        return Ok(());
    }
    let parts: Vec<i16> = wanted
        .iter()
        .map(|wanted| wanted.of.get().cast_signed())
        .collect();
    let mut found = Found::new();
    for row in link
        .rows("read the outbox heads", HEADS, &[&parts, &limits(&wanted)])
        .await?
    {
        let key = Key::Index(Index::Due(time("outbox", column(&row, 2)?)?, column(&row, 1)?));
        found.entry(column(&row, 0)?).or_default().push(key);
    }
    put_spans(rows, wanted, found);
    Ok(())
}

/// Reads which rows of players are open, and each one's head.
pub(super) async fn open(
    link: &Link,
    rows: &mut LoadedRows,
    wanted: Vec<Wanted<PlayerKey>>,
) -> Result<(), Trouble> {
    if wanted.is_empty() {
        return Ok(());
    }
    let players: Vec<i64> = wanted.iter().map(|wanted| wanted.of).collect();
    let parts: Vec<i16> = wanted
        .iter()
        .map(|wanted| part_of(PlayerId::new(wanted.of)))
        .collect();
    let afters = wanted.iter().map(|wanted| wanted.span.1.as_ref()?.last_id());
    let firsts: Vec<i64> = afters
        .map(|after| after.map_or(0, |id| id_column(id).saturating_add(1)))
        .collect();
    let params: Params<'_> = &[&players, &parts, &firsts, &limits(&wanted)];
    let mut found = Found::new();
    for row in link.rows("read the open rows", OPEN, params).await? {
        let player = column(&row, 1)?;
        rows.put(Row::Index(Index::Due(time("outbox", column(&row, 2)?)?, player)));
        let open = found.entry(column(&row, 0)?).or_default();
        for id in column::<Vec<i64>>(&row, 3)? {
            open.push(Key::Index(Index::Open(player, claim_id(id)?)));
        }
    }
    put_spans(rows, wanted, found);
    Ok(())
}

fn limits<T>(wanted: &[Wanted<T>]) -> Vec<i64> {
    wanted.iter().map(|wanted| limit(wanted.rows_max)).collect()
}

fn put_spans<T>(rows: &mut LoadedRows, wanted: Vec<Wanted<T>>, mut found: Found) {
    for (at, wanted) in (1..).zip(wanted) {
        let mut keys = found.remove(&at).unwrap_or_default();
        keys.sort_unstable();
        rows.put_span(wanted.span, keys, wanted.rows_max);
    }
}
