//! Decides whether the database and its journal have every acknowledged commit.

use std::path::Path;

use super::database::Checkpoint;
use super::journal::{Position, Recovered};
use crate::error::OpenError;

/// The last commit that the database and the journal hold without a gap.
pub(super) fn last_position(checkpoint: &Checkpoint, journal: &Recovered) -> Position {
    let last = journal.after(checkpoint.position.digest).last();
    last.map_or(checkpoint.position, |commit| commit.position)
}

pub(super) fn check_complete(
    dir: &Path,
    checkpoint: &Checkpoint,
    journal: &Recovered,
    acknowledged: u64,
) -> Result<(), OpenError> {
    let (dir, found) = (dir.to_owned(), last_position(checkpoint, journal).commit);
    match journal_problem(checkpoint, journal, acknowledged) {
        Some(problem) => Err(OpenError::Journal { dir, problem }),
        None if found < acknowledged => Err(OpenError::LostCommits {
            dir,
            found,
            acknowledged,
        }),
        None => Ok(()),
    }
}

/// Why the journal may lack acknowledged commits. `acknowledged` is the witness's number, which can be too low.
///
/// A commit is written only after the previous one is durable, so only the last record can be torn.
fn journal_problem(checkpoint: &Checkpoint, journal: &Recovered, acknowledged: u64) -> Option<String> {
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
