//! Detects a restored database, and puts its undelivered outbox rows in doubt, as an import does.
//!
//! A failover cannot be told from point-in-time recovery, so both are treated alike. Detection records only the highest id.
//! Publishers then mark the rows, so nothing changes for an application that takes its deliveries in SQL: its wallet was
//! restored together with the ledger.

use super::decode::{column, millis};
use super::link::{BEGIN, Link};
use super::transaction_error::TransactionError;
use crate::types::UnixMillis;

const ACTION: &str = "check for a restore";
/// Rows marked in one transaction, so that a large backlog does not exceed the statement timeout.
const STEP_ROWS: i64 = 2_000;

/// Returns a row if the origin matches. A standby cannot compare the timeline.
const CURRENT: &str = "SELECT doubt_upto FROM reward_origin \
     WHERE one AND written_by = xmin::text::bigint AND identity @> reward_identity()";
/// Does nothing while the outbox is empty, because a restore may be about to load it.
const RECORD: &str = "INSERT INTO reward_origin (identity, doubt_upto) \
     SELECT reward_identity(), (SELECT max(claim_id) FROM reward_outbox) WHERE EXISTS (SELECT FROM reward_outbox) \
     ON CONFLICT (one) DO UPDATE SET identity = excluded.identity, doubt_upto = excluded.doubt_upto, written_by = DEFAULT \
     RETURNING doubt_upto";
/// `OFFSET 0` keeps the planner on the partial indexes. A leased row is in doubt anyway once its lease expires.
const UNDELIVERED: &str = "SELECT claim_id FROM (SELECT claim_id FROM reward_outbox WHERE due_ms IS NOT NULL \
       UNION ALL SELECT claim_id FROM reward_outbox WHERE state = 'dead' OFFSET 0) undelivered \
     WHERE claim_id <= $1 ORDER BY claim_id DESC LIMIT $2";
const LOCK: &str = "SELECT doubt_upto FROM reward_origin WHERE one AND doubt_upto IS NOT NULL FOR UPDATE";
const ADVANCE: &str = "UPDATE reward_origin SET doubt_upto = $1, written_by = DEFAULT WHERE one";
/// Writes at most once a second, and never waits for another publisher.
const CONFIRM: &str = "UPDATE reward_origin SET confirmed_ms = $1, written_by = DEFAULT WHERE one = ( \
     SELECT one FROM reward_origin WHERE one AND doubt_upto IS NULL AND confirmed_ms + 1000 < $1 FOR UPDATE SKIP LOCKED)";
/// A publisher may have confirmed the outbox after the restore.
const FORGET: &str = "UPDATE reward_origin SET identity = 'null', confirmed_ms = 0 WHERE one";
/// Returns a row if a primary withholds its timeline, which is the only sign of a recovery.
const LACKS_TIMELINE: &str =
    "SELECT WHERE NOT pg_is_in_recovery() AND reward_identity() -> 'timeline' IS NULL";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Trusted,
    /// The rows up to this id remain to be marked.
    Restored(i64),
    /// The database was restored, and that is not recorded yet.
    Changed,
}

async fn read(link: &Link) -> Result<Origin, TransactionError> {
    let mut current = link.select(CURRENT, &[], |row| row.get::<Option<i64>>()).await?;
    Ok(match current.pop() {
        Some(None) => Origin::Trusted,
        Some(Some(upto)) => Origin::Restored(upto),
        None => Origin::Changed,
    })
}

async fn detect(link: &Link) -> Result<Origin, TransactionError> {
    let origin = read(link).await?;
    if origin == Origin::Changed
        && let Some(row) = link.rows(ACTION, RECORD, &[]).await?.first()
    {
        return Ok(Origin::Restored(column(row, 0)?));
    }
    Ok(origin)
}

/// Records a restore in a transaction of its own, so that later claims are not doubted.
pub(super) async fn detect_at_open(link: &Link) -> Result<(), TransactionError> {
    // A promoted server may have no standby yet. If this commit is lost, the restore is detected again.
    link.begin_with(BEGIN, "SET LOCAL synchronous_commit = local")
        .await?;
    detect(link).await?;
    link.commit().await
}

/// Records a restore that cannot be detected.
pub(super) async fn declare_restored(link: &Link) -> Result<(), TransactionError> {
    link.run(ACTION, FORGET).await?;
    detect(link).await.map(drop)
}

/// Returns whether rows may be leased. If not, marks the next ones.
pub(super) async fn prepare_lease(link: &Link) -> Result<bool, TransactionError> {
    let origin = detect(link).await?;
    if let Origin::Restored(_) = origin
        && let Some(rows) = mark_next(link).await?
    {
        tracing::warn!(
            rows,
            "the database was restored or has failed over; undelivered rows are now in doubt"
        );
    }
    Ok(origin == Origin::Trusted)
}

/// Marks the next rows and returns their number, or `None` if none remain.
pub(super) async fn mark_next(link: &Link) -> Result<Option<usize>, TransactionError> {
    let Some(upto) = link.select(LOCK, &[], |row| row.get::<i64>()).await?.pop() else {
        return Ok(None);
    };
    let ids = link
        .select(UNDELIVERED, &[&upto, &STEP_ROWS], |row| row.get::<i64>())
        .await?;
    link.rows(ACTION, super::outbox::LOCK_HEADS, &[&ids]).await?;
    link.rows(ACTION, include_str!("sql/mark_in_doubt.sql"), &[&ids])
        .await?;
    let rest = ids.last().map(|lowest| lowest - 1);
    link.rows(ACTION, ADVANCE, &[&rest]).await?;
    Ok(rest.map(|_| ids.len()))
}

/// Records that the outbox is complete at this time, so that a failover does not turn an old backlog into dead letters.
pub(super) async fn confirm(link: &Link, at: UnixMillis) -> Result<(), TransactionError> {
    link.rows(ACTION, CONFIRM, &[&millis(at)]).await.map(drop)
}

/// A warning if this role cannot detect a recovery.
pub(super) async fn detection_warning(link: &Link) -> Result<Option<&'static str>, TransactionError> {
    let is_off = !link.rows(ACTION, LACKS_TIMELINE, &[]).await?.is_empty();
    Ok(is_off.then_some(
        "restore detection is off for point-in-time recovery and failover, because the server refuses pg_control_system, \
         pg_current_wal_lsn or pg_walfile_name to this role; after a recovery, follow docs/operate/backups.md and run \
         `reward-ledger outbox mark-restored`, or rows may be delivered twice",
    ))
}

/// A warning for readers, while rows that are in doubt do not show it yet.
pub(super) async fn warning(link: &Link) -> Result<Option<String>, TransactionError> {
    let upto = match read(link).await? {
        Origin::Trusted => return Ok(None),
        Origin::Restored(upto) => upto,
        Origin::Changed => i64::MAX,
    };
    let last = link
        .select(UNDELIVERED, &[&upto, &1_i64], |row| row.id())
        .await?
        .pop();
    Ok(last.map(|last| {
        format!(
            "the database was restored or has failed over, so a target may have applied the undelivered rows up to {last}; \
             a publisher, or `outbox mark-restored`, marks them as in doubt"
        )
    }))
}
