//! The ledger as the index and the journal hold it. Opening this copy needs no database, and changes no file of either.

use super::SledConfig;
use super::database::{CHECKPOINT_KEY, Checkpoint, FORMAT, FORMAT_KEY, OpenJournal};
use super::index::Check;
use super::journal::{Position, Recovered};
use super::rows::SledRows;
use super::sum::SUM_KEY;
use crate::error::StorageFailure;
use crate::store::codec;
use crate::store::records::HeadRow;
use crate::store::schema::{Key, Tables as _};
use crate::store::split_failure;

#[derive(Debug)]
pub(super) struct IndexCopy {
    pub(super) rows: SledRows,
    /// The journal whose id is in the files.
    pub(super) journal: Recovered,
    /// Its last commit. `None` if it has no usable run.
    pub(super) position: Option<Position>,
    /// Whether it is known to have every acknowledged commit.
    pub(super) is_whole: bool,
}

impl IndexCopy {
    /// `acknowledged` is the witness's number.
    pub(super) fn open(config: &SledConfig, acknowledged: u64, check: Check) -> Result<Self, StorageFailure> {
        let journal = Recovered::read_latest(&config.dir);
        // A damaged block of a large run is found only when it is read.
        let (rows, position) =
            load(config, &journal, check).or_else(|_| load(config, &journal, Check::AllRuns))?;
        let indexed = rows.layers().digest();
        let is_whole =
            position.is_some_and(|position| is_whole(position.commit, indexed, &journal, acknowledged));
        Ok(Self {
            rows,
            journal,
            position,
            is_whole,
        })
    }

    pub(super) fn is_at(&self, position: Position) -> bool {
        self.position.is_some_and(|own| own.digest == position.digest)
    }

    /// The newest commit of the runs that damage has cut off from the index, or 0.
    pub(super) fn last_unused_commit(&self) -> u64 {
        let heads = self.rows.index().values_in_unused_runs(&Key::Head().encode());
        let heads = heads
            .iter()
            .filter_map(|head| codec::decode::<HeadRow>(head).ok());
        heads.map(|head| head.commits).max().unwrap_or(0)
    }

    /// Whether the files hold an intact journal that is not the database's, and is not from before it.
    pub(super) fn has_later_journal(&self, checkpoint: &Checkpoint) -> bool {
        let is_named_or_earlier = |named: OpenJournal| {
            self.journal.id == Some(named.id)
                || (1..=named.start.commit).contains(&self.journal.last_commit())
        };
        self.journal.problem.is_none() && !checkpoint.journal.is_some_and(is_named_or_earlier)
    }

    /// Writes the commits that were replayed from the journal as a run.
    pub(super) fn make_durable(&mut self) -> Result<(), StorageFailure> {
        match self.position {
            Some(Position { digest, .. }) if digest != self.rows.layers().digest() => {
                self.rows.write_run(digest)
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Opens the runs, and replays the journal's later commits in memory.
fn load(
    config: &SledConfig,
    journal: &Recovered,
    check: Check,
) -> Result<(SledRows, Option<Position>), StorageFailure> {
    let mut rows = SledRows::open(config, check)?;
    let mut digest = rows.layers().digest();
    let format = rows.index().get(FORMAT_KEY)?;
    let is_newer = format.is_some_and(|format| format.as_slice() > FORMAT.to_be_bytes().as_slice());
    if digest == 0 || is_newer || rows.is_partial()? || is_unmarked_partial(&rows, journal)? {
        return Ok((rows, None));
    }
    rows.index_older_reversals()?;
    for commit in journal.after(digest) {
        rows.replay(&commit.body)?;
        digest = commit.position.digest;
    }
    rows.load_lists()?;
    let head = split_failure(rows.head())?.ok();
    let commit = head.map(|head| head.unwrap_or_default().commits);
    Ok((rows, commit.map(|commit| Position { commit, digest })))
}

/// Whether the runs may be those of an unfinished rebuild in format 8, which did not mark them.
///
/// That rebuild copied the database's checkpoint row, and only its last run ended at that row's digest. A database of an
/// earlier format had no such row, and got its first journal after the rebuild.
fn is_unmarked_partial(rows: &SledRows, journal: &Recovered) -> Result<bool, StorageFailure> {
    if rows.index().get(SUM_KEY)?.is_some() {
        return Ok(false);
    }
    let Ok(Some(head)) = split_failure(rows.head())? else {
        return Ok(true);
    };
    let copied = rows.index().get(CHECKPOINT_KEY)?;
    Ok(
        match copied.and_then(|row| codec::decode::<Checkpoint>(&row).ok()) {
            Some(Checkpoint { position, .. }) => {
                position.commit == head.commits && position.digest != rows.layers().digest()
            }
            None => journal.id.is_none(),
        },
    )
}

/// Whether `reached` is the last acknowledged commit. The runs end at the digest `indexed`.
///
/// A crash can leave the witness behind, and then the journal must show that it continues this index and has lost no file.
fn is_whole(reached: u64, indexed: u64, journal: &Recovered, acknowledged: u64) -> bool {
    let journaled = journal.last_commit();
    if reached < acknowledged.max(journaled) {
        return false;
    }
    let is_witnessed = acknowledged > 0 && reached == acknowledged;
    let is_continued = journal.has_digest(indexed) || (acknowledged == 0 && journal.commits.is_empty());
    is_witnessed || (is_continued && journal.problem.is_none())
}
