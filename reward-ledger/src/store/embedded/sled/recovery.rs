//! Brings the database and the index up to the last commit when a ledger opens. Every step can be repeated after a crash.

use super::database::{Checkpoint, Database};
use super::grant_pages::{self, GRANT_COUNT};
use super::journal::{Position, Recovered};
use super::rows::SledRows;
use super::{SledConfig, failed, random_id};
use crate::error::StorageFailure;
use crate::store::schema::Key;

/// A conversion or a rebuild logs its progress after this many rows.
pub(super) const LOGGED_ROWS: u64 = 250_000;

/// The last commit that the database and the journal hold without a gap.
pub(super) fn last_position(checkpoint: &Checkpoint, journal: &Recovered) -> Position {
    let last = journal.after(checkpoint.position.digest).last();
    last.map_or(checkpoint.position, |commit| commit.position)
}

/// Why the journal may lack acknowledged commits. `acknowledged` is the witness's number, which can be too low.
///
/// A commit is written only after the previous one is durable, so only the last record can be torn.
pub(super) fn journal_problem(
    checkpoint: &Checkpoint,
    journal: &Recovered,
    acknowledged: u64,
) -> Option<String> {
    let start = checkpoint.journal?.start;
    if journal.problem.is_some() {
        return journal.problem.clone();
    }
    let found = last_position(checkpoint, journal).commit;
    let newest = journal
        .commits
        .last()
        .map_or(start, |commit| commit.position)
        .commit;
    if newest > found {
        Some(format!(
            "the journal has commit {newest}, but commit {} is corrupt or missing",
            found + 1
        ))
    } else if newest < found.max(acknowledged) {
        Some(format!(
            "the journal ends at commit {newest} of {}",
            found.max(acknowledged)
        ))
    } else {
        None
    }
}

/// Stores the journal's commits in the database and the index. Afterwards the journal is no longer needed.
pub(super) fn recover(
    database: &mut Database,
    journal: &Recovered,
    config: &SledConfig,
) -> Result<SledRows, StorageFailure> {
    let mut unstored = journal.after(database.checkpoint.position.digest);
    while !unstored.is_empty() {
        unstored = database.store(unstored)?;
    }
    let Position { commit, digest } = database.checkpoint.position;

    let mut rows = SledRows::open(config)?;
    let indexed = rows.layers().digest();
    let unindexed = journal.after(indexed);
    if unindexed.last().map_or(indexed, |last| last.position.digest) != digest {
        if commit > 0 {
            tracing::info!(dir = %config.dir.display(), "building the ledger's index from its database");
        }
        rebuild(database, &mut rows, config)?;
    } else if !unindexed.is_empty() {
        unindexed
            .iter()
            .try_for_each(|commit| rows.replay(&commit.body))?;
        write_run(&mut rows, digest)?;
    }
    rows.load_lists()?;
    if database.checkpoint.journal.is_some() {
        database.set_journal(None)?;
    }
    Ok(rows)
}

/// A corrupt or missing grant is fatal, because its event could be granted again.
fn rebuild(database: &mut Database, rows: &mut SledRows, config: &SledConfig) -> Result<(), StorageFailure> {
    rows.clear()?;
    let (mut loaded, mut table_bytes) = (0_u64, 0);
    let mut load = |key: &[u8], value: &[u8]| {
        rows.load(key, Some(value))?;
        loaded += 1;
        if loaded.is_multiple_of(LOGGED_ROWS) {
            tracing::info!(rows = loaded, "still building the ledger's index");
        }
        table_bytes += (key.len() + value.len()) as u64;
        if table_bytes >= config.checkpoint_bytes {
            table_bytes = 0;
            // No commit has this digest, so an interrupted rebuild starts again.
            write_run(rows, random_id().map_err(failed("write the index"))?)?;
        }
        Ok(())
    };

    let (mut found, mut expected) = (0, 0);
    database.walk(b'g'..=b'g', |tree, stored| {
        for (key, value) in stored {
            for (key, value) in grant_pages::read(&key, &value)? {
                found += 1;
                load(&key, &value)?;
            }
        }
        expected = grant_pages::count(tree)?;
        Ok(())
    })?;
    if found != expected {
        return Err(
            Key::decode(GRANT_COUNT).corrupt(format!("it does not match the {found} grants that were found"))
        );
    }
    for kinds in [b'a'..=b'f', b'h'..=b'z'] {
        database.walk(kinds, |_, stored| {
            stored.iter().try_for_each(|(key, value)| load(key, value))
        })?;
    }
    write_run(rows, database.checkpoint.position.digest)
}

fn write_run(rows: &mut SledRows, digest: u64) -> Result<(), StorageFailure> {
    rows.freeze()?;
    rows.layers()
        .write_frozen(digest)
        .map_err(failed("write the index"))
}
