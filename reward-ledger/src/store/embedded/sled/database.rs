//! The sled database, which is the ledger's record. Checkpoints write it, and audits and repairs read it.

use std::collections::BTreeMap;
use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use ::sled::IVec;
use serde::{Deserialize, Serialize};

use super::barrier::Barrier;
use super::block::BlockReader;
use super::database_files::{self, Content};
use super::grant_pages::{self, GRANT_COUNT, Grants};
use super::hold::LogHold;
use super::journal::{Commit, Position};
use super::log_scan::FixedFiles;
use super::progress::Step;
use super::scan::Totals;
use super::sum::{SUM_KEY, Sum};
use super::tree::Tree;
use super::{SledConfig, conversion, failed, grant, random_id};
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::store::codec::{self, Record};
use crate::store::hook::Hook;
use crate::store::schema::{Key, Tables as _};
use crate::store::split_failure;

/// The format of the rows: their keys and which there are. Each record has a version of its own besides.
pub(super) const FORMAT: u32 = 13;
pub(super) const FORMAT_KEY: &[u8] = b"mformat";
pub(super) const CHECKPOINT_KEY: &[u8] = b"mcheckpoint";
/// The size of the values that are written between two barriers.
const STEP_BYTES: usize = 4 * 1_024 * 1_024;
/// Rows that are read or written between two barriers. sled frees no memory until the barrier.
pub(super) const STEP_ROWS: usize = if cfg!(test) { 64 } else { 1_024 };

/// How much of the ledger the database holds.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) position: Position,
    /// The journal that may have later commits. `None` after a clean close.
    pub(super) journal: Option<OpenJournal>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct OpenJournal {
    pub(super) id: u64,
    /// The position at which it was created.
    pub(super) start: Position,
}

impl Record for Checkpoint {
    const VERSION: u8 = 1;
}

impl Checkpoint {
    /// A new database has none, nor has one of formats 2 to 7. It then gets a random digest, which no index has.
    fn read(tree: &Tree) -> Result<Self, StorageFailure> {
        if let Some(stored) = tree.get(CHECKPOINT_KEY)? {
            return codec::decode(&stored).map_err(|source| Key::decode(CHECKPOINT_KEY).corrupt(source));
        }
        let position = Position {
            commit: tree.head()?.unwrap_or_default().commits,
            digest: random_id().map_err(failed("create a checkpoint"))?,
        };
        Ok(Self {
            position,
            journal: None,
        })
    }
}

/// Changes of rows and grants that are stored together.
#[derive(Debug, Default)]
pub(super) struct Changes {
    rows: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    pages: BTreeMap<u64, Grants>,
    bytes: usize,
}

impl Changes {
    /// Sets or removes a row, or sets a grant.
    pub(super) fn set(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        self.bytes += value.as_ref().map_or(0, Vec::len);
        if let Some(key) = grant::stored_key(&key) {
            let page = self.pages.entry(grant_pages::page_of(&key)).or_default();
            page.insert(key, value.unwrap_or_default());
        } else {
            self.rows.insert(key, value);
        }
    }

    pub(super) fn set_format(&mut self) {
        self.set(FORMAT_KEY.to_vec(), Some(FORMAT.to_be_bytes().to_vec()));
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() + self.pages.len() >= STEP_ROWS || self.bytes >= STEP_BYTES
    }
}

/// Stays open until the process ends, unless it is closed: see [`Tree`].
#[derive(Debug)]
pub(super) struct Database {
    pub(super) tree: Tree,
    pub(super) checkpoint: Checkpoint,
    pub(super) fixed_files: FixedFiles,
    barrier: Barrier,
    /// Remains set if a hold fails. sled can then no longer be closed.
    is_held: bool,
    protections: Protections,
    hook: Hook<Step>,
}

impl Database {
    /// Marks an empty database with the format, or begins the conversion of an old one.
    pub(super) fn open(
        config: &SledConfig,
        path: &Path,
        tree: Tree,
        content: Content,
    ) -> Result<Self, StorageFailure> {
        let checkpoint = tree.guarded(|| {
            match content {
                Content::Empty => tree.insert(FORMAT_KEY, &FORMAT.to_be_bytes())?,
                Content::Format(format) | Content::Unsupported(format) => conversion::begin(&tree, format)?,
            }
            Checkpoint::read(&tree)
        })?;
        Self::new(config, path, tree, checkpoint)
    }

    /// Opens or creates a database that a repair has chosen the checkpoint for.
    pub(super) fn reopen(
        config: &SledConfig,
        path: &Path,
        checkpoint: Checkpoint,
    ) -> Result<Self, StorageFailure> {
        let tree = database_files::open(config, path)?;
        let tree = tree.ok_or_else(|| failed("open the database")("it is locked"))?;
        Self::new(config, path, tree, checkpoint)
    }

    /// Syncs what sled has recovered.
    fn new(
        config: &SledConfig,
        path: &Path,
        tree: Tree,
        checkpoint: Checkpoint,
    ) -> Result<Self, StorageFailure> {
        let mut barrier = Barrier::open(path).map_err(failed("sync the database"))?;
        barrier.sync_names(path).map_err(failed("sync the database"))?;
        tree.guarded(|| {
            LogHold::new(&tree.0, Protections::ALL).drain()?;
            barrier.wait(&tree.0, || Ok(()))
        })?;
        Ok(Self {
            tree,
            checkpoint,
            fixed_files: FixedFiles::read(path).map_err(failed("read the database"))?,
            barrier,
            is_held: false,
            protections: config.protections,
            hook: config.step_hook.clone(),
        })
    }

    /// A handle of sled's log.
    pub(super) const fn file(&self) -> &File {
        self.barrier.file()
    }

    /// Runs `work`, and returns a panic of sled as an error.
    pub(super) fn guarded<T, E: From<StorageFailure>>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        catch_unwind(AssertUnwindSafe(|| work(self)))
            .unwrap_or_else(|panic| Err(self.tree.failure_of(&*panic).into()))
    }

    pub(super) fn close(self) -> Result<(), StorageFailure> {
        match self.is_held {
            true => Err(failed("close the database")("its last step failed")),
            false => self.tree.close(),
        }
    }

    /// Runs `work` under a hold on the log, which even reads need, and makes it durable.
    pub(super) fn held<T>(
        &mut self,
        work: impl FnOnce(&Tree) -> Result<T, StorageFailure>,
    ) -> Result<T, StorageFailure> {
        let pass = |step| self.hook.at(step).map_err(failed("pass a step"));
        let mut hold = LogHold::new(&self.tree.0, self.protections);
        self.is_held = true;
        hold.begin()?;
        let done = split_failure(work(&self.tree))?;
        hold.drain()?;
        self.barrier.wait(&self.tree.0, || pass(Step::SyncingDatabase))?;
        pass(Step::DatabaseSynced)?;
        hold.leave();
        self.is_held = false;
        done
    }

    /// Passes the rows whose first byte is in `kinds` to `step`, some at a time.
    pub(super) fn walk(
        &mut self,
        kinds: std::ops::RangeInclusive<u8>,
        mut step: impl FnMut(&Tree, Vec<(IVec, IVec)>) -> Result<(), StorageFailure>,
    ) -> Result<(), StorageFailure> {
        let mut after = Some(IVec::from(&[*kinds.start()]));
        while let Some(from) = after {
            after = self.held(|tree| {
                let mut found = tree.scan(&[], Some(&from), STEP_ROWS)?;
                found.retain(|(key, _)| key.first().is_some_and(|kind| kinds.contains(kind)));
                let last = found.get(STEP_ROWS - 1).map(|(key, _)| key.clone());
                step(tree, found)?;
                Ok(last)
            })?;
        }
        Ok(())
    }

    /// Stores the first of `commits` and some that follow it, atomically. Returns the others.
    pub(super) fn store<'a>(&mut self, mut commits: &'a [Commit]) -> Result<&'a [Commit], StorageFailure> {
        let mut changes = Changes::default();
        while !changes.is_full()
            && let Some(commit) = commits.split_off_first()
        {
            let mut body = BlockReader::new(&commit.body);
            while body.advance().map_err(failed("read the journal"))? {
                changes.set(body.key().to_vec(), body.value().map(<[u8]>::to_vec));
            }
            self.checkpoint.position = commit.position;
        }
        self.write(changes)?;
        Ok(commits)
    }

    /// Records the id of the journal that receives the next commits, or that the database has all of them.
    ///
    /// Older versions are shut out before the first of those commits. Format 9 would void a partly refunded purchase in full.
    pub(super) fn set_journal(&mut self, id: Option<u64>) -> Result<(), StorageFailure> {
        let start = self.checkpoint.position;
        self.checkpoint.journal = id.map(|id| OpenJournal { id, start });
        let mut changes = Changes::default();
        changes.set_format();
        self.write(changes)
    }

    /// Stores the sum of the rows as they are, in a database that has all commits. This makes it one of the current format.
    ///
    /// The digest changes, so that an index without this sum is not taken for a copy of the database.
    pub(super) fn add_sum(&mut self) -> Result<Sum, StorageFailure> {
        let sum = Totals::of(self)?.sum;
        self.checkpoint.position.digest = random_id().map_err(failed("create a checkpoint"))?;
        self.checkpoint.journal = None;
        let mut changes = Changes::default();
        changes.set(SUM_KEY.to_vec(), Some(sum.encode().to_vec()));
        changes.set(GRANT_COUNT.to_vec(), None);
        changes.set_format();
        self.write(changes).map(|()| sum)
    }

    /// Stores the changes with the checkpoint, atomically and durably.
    pub(super) fn write(&mut self, changes: Changes) -> Result<(), StorageFailure> {
        let checkpoint = codec::encode(&self.checkpoint).map_err(failed("encode a row"))?;
        let mut batch = Vec::from_iter(changes.rows);
        batch.push((CHECKPOINT_KEY.to_vec(), Some(checkpoint)));
        self.held(|tree| {
            batch.extend(grant_pages::write(tree, changes.pages)?);
            tree.apply(batch)
        })
    }
}
