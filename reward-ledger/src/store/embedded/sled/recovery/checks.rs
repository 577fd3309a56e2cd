//! The checks that a database must pass before a start uses it.

use super::{Refusal, Start};
use crate::error::{OpenError, StorageFailure};
use crate::store::embedded::sled::completeness::{check_complete, last_position};
use crate::store::embedded::sled::damage::damaged;
use crate::store::embedded::sled::database::Database;
use crate::store::embedded::sled::directory::{ACCEPT_LOSS, DATABASE};
use crate::store::embedded::sled::index::INDEX;
use crate::store::embedded::sled::journal::{Position, Recovered};
use crate::store::embedded::sled::scan::Totals;
use crate::store::embedded::sled::sum::SUM_KEY;
use crate::store::embedded::sled::{conversion, failed, lineage};

/// What remains to be done for a database that has passed its checks.
pub(super) struct Plan {
    /// The journal that the database names.
    journal: Recovered,
    /// The database has no sum, or the operator has accepted that its rows differ from it.
    pub(super) needs_sum: bool,
}

impl Plan {
    pub(super) fn store_journal(&self, database: &mut Database) -> Result<(), StorageFailure> {
        let mut unstored = self.journal.after(database.checkpoint.position.digest);
        while !unstored.is_empty() {
            unstored = database.store(unstored)?;
        }
        Ok(())
    }
}

impl Start<'_> {
    /// Checks that the database and its journal have every acknowledged commit, and every row if the index needs them.
    pub(super) fn check(&self, database: &mut Database) -> Result<Plan, Refusal> {
        let checkpoint = database.checkpoint;
        let journal = match checkpoint.journal {
            Some(open) if self.index.journal.is_intact(open.id) => self.index.journal.clone(),
            Some(open) => Recovered::read(&self.config.dir, open.id).map_err(failed("read the journal"))?,
            None => Recovered::default(),
        };
        let found = last_position(&checkpoint, &journal);
        self.check_one_ledger(database, found)?;
        if let Some(Position { commit, .. }) =
            self.restorable().filter(|indexed| indexed.commit > found.commit)
        {
            if journal.id != self.index.journal.id && !self.is_witnessed(commit, found) {
                return Err(self.unknown("the journal", commit, self.acknowledged.max(found.commit)));
            }
            return Err(damaged(format_args!("it ends at commit {} of {commit}", found.commit)).into());
        }
        if self.acknowledged == 0 && !journal.commits.is_empty() {
            tracing::warn!(
                "the witness is missing or empty, so an older copy of the journal cannot be detected"
            );
        }
        match check_complete(&self.config.dir, &checkpoint, &journal, self.acknowledged) {
            Err(_) if self.index.is_whole && self.index.has_later_journal(&checkpoint) => {
                return Err(damaged("it is older than the journal").into());
            }
            Err(_) if self.accepts_loss && found.commit == 0 => {
                return Err(damaged("it has no commit").into());
            }
            Err(_) if self.accepts_loss => {
                tracing::warn!(
                    commit = found.commit,
                    self.acknowledged,
                    "opening the ledger because {ACCEPT_LOSS} exists"
                );
            }
            checked => checked.map_err(Refusal::Final)?,
        }
        self.check_known(found)?;

        conversion::finish(database)?;
        let mut needs_sum = database.tree.get(SUM_KEY)?.is_none();
        if !self.index.is_at(found) {
            let totals = Totals::of(database)?;
            match totals.check(&database.tree) {
                Err(defect)
                    if self.accepts_loss
                        && self
                            .index
                            .position
                            .is_none_or(|indexed| indexed.commit < found.commit) =>
                {
                    let error = lease_core::error_chain(&defect);
                    tracing::warn!(error, "opening the ledger because {ACCEPT_LOSS} exists");
                    needs_sum = true;
                }
                checked => checked?,
            }
        }
        Ok(Plan { journal, needs_sum })
    }

    /// Refuses two intact copies unless the newer continues the older. The database reaches `found` with its journal.
    fn check_one_ledger(&self, database: &mut Database, found: Position) -> Result<(), Refusal> {
        let Some(indexed) = self.index.position.filter(|_| !self.index.is_at(found)) else {
            return Ok(());
        };
        let index = self.index.rows.index();
        let continues = match indexed.commit > found.commit {
            true => lineage::index_continues(database, index),
            false => lineage::database_continues(database, index),
        };
        let is_one_ledger = match continues {
            Err(_) if index.layers().is_suspect() => return Ok(()),
            continues => continues?,
        };
        // A damaged database can lack any row.
        if is_one_ledger || Totals::of(database)?.check(&database.tree).is_err() {
            return Ok(());
        }
        Err(self.mixed(format!(
            "{DATABASE}/ (at commit {}) and {INDEX}/ (at commit {}) are of different ledgers, and the witness has commit {}. \
             Move every file that is not this ledger's out of the directory; a start rebuilds a missing copy",
            found.commit, indexed.commit, self.acknowledged
        )))
    }

    /// Refuses commits that only one part of the directory has. They may be this ledger's, or those of a copy that was
    /// continued elsewhere.
    fn check_known(&self, found: Position) -> Result<(), Refusal> {
        if self.accepts_loss {
            return Ok(());
        }
        let (dir, indexed) = (
            self.config.dir.clone(),
            self.index.position.map_or(0, |own| own.commit),
        );
        let (journaled, cut_off) = (self.index.journal.last_commit(), self.index.last_unused_commit());
        if indexed > found.commit {
            return Err(self.unknown("index/", indexed, found.commit));
        }
        if cut_off > found.commit {
            let (found, acknowledged) = (found.commit, cut_off);
            return Err(Refusal::Final(OpenError::LostCommits {
                dir,
                found,
                acknowledged,
            }));
        }
        if journaled > found.commit {
            let problem = format!(
                "the journal has commit {journaled}, but the database ends at commit {}",
                found.commit
            );
            return Err(Refusal::Final(OpenError::Journal { dir, problem }));
        }
        let recorded = self.acknowledged.max(journaled);
        if self.index.is_at(found) {
            // Beside an empty journal, only the witness would be outdated.
            return match journaled > 0 && found.commit > recorded {
                true => Err(self.unknown("the pair of sled/ and index/", found.commit, recorded)),
                false => Ok(()),
            };
        }
        // The witness is synced before a journal is created, so the two together have the last commit.
        let is_last = self.index.is_whole || (self.acknowledged > 0 && self.index.journal.id.is_some());
        let known = recorded.max(indexed);
        match is_last && found.commit > known {
            true => Err(self.unknown("sled/", found.commit, known)),
            false => Ok(()),
        }
    }

    /// Whether the witness allows the index to take a database from `found` to `commit`. A kill can leave it one commit behind.
    const fn is_witnessed(&self, commit: u64, found: Position) -> bool {
        let is_exempt = self.accepts_loss || self.acknowledged == 0;
        is_exempt || (self.acknowledged > found.commit && commit <= self.acknowledged + 1)
    }

    fn unknown(&self, part: &str, commit: u64, known: u64) -> Refusal {
        self.mixed(format!(
            "{part} has commit {commit}, but the other files end at commit {known}. If it came from another ledger, such \
             as a staging copy, move it out of the directory. If the other files are outdated, create the file \
             {ACCEPT_LOSS} there to open all {commit} commits"
        ))
    }

    fn mixed(&self, problem: String) -> Refusal {
        let dir = self.config.dir.clone();
        Refusal::Final(OpenError::MixedFiles { dir, problem })
    }
}
