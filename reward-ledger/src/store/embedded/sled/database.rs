//! The sled database, which is the ledger's record. Checkpoints write it, and a rebuild of the index reads it.

use std::collections::BTreeMap;

use ::sled::IVec;
use serde::{Deserialize, Serialize};

use super::barrier::Barrier;
use super::block::BlockReader;
use super::directory::{FORMAT, FORMAT_KEY};
use super::grant_pages::{self, Grants};
use super::hold::LogHold;
use super::journal::{Commit, Position};
use super::progress::Step;
use super::tree::Tree;
use super::{SledConfig, failed, grant};
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::store::codec::{self, Record};
use crate::store::embedded::rows::Batch;
use crate::store::hook::Hook;
use crate::store::schema::Key;
use crate::store::split_failure;

pub(super) const CHECKPOINT_KEY: &[u8] = b"mcheckpoint";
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
    /// `None` in a new database and in older formats.
    pub(super) fn read(tree: &Tree) -> Result<Option<Self>, StorageFailure> {
        let stored = tree.get(CHECKPOINT_KEY)?.map(|bytes| codec::decode(&bytes));
        stored
            .transpose()
            .map_err(|source| Key::decode(CHECKPOINT_KEY).corrupt(source))
    }
}

/// The progress of a pass over all rows.
#[derive(Debug, Default)]
pub(super) struct Verification {
    after: IVec,
    /// How many more grants it must find. Checkpoints can add others meanwhile.
    grants_left: u64,
}

#[derive(Debug)]
pub(super) struct Database {
    pub(super) tree: Tree,
    pub(super) checkpoint: Checkpoint,
    barrier: Barrier,
    protections: Protections,
    hook: Hook<Step>,
}

impl Database {
    /// For a tree that the barrier has just made durable.
    pub(super) fn new(tree: Tree, barrier: Barrier, checkpoint: Checkpoint, config: &SledConfig) -> Self {
        Self {
            tree,
            checkpoint,
            barrier,
            protections: config.protections,
            hook: config.step_hook.clone(),
        }
    }

    /// Runs `work` under a hold on the log, which even reads need, and makes it durable.
    pub(super) fn held<T>(
        &mut self,
        work: impl FnOnce(&Tree) -> Result<T, StorageFailure>,
    ) -> Result<T, StorageFailure> {
        let pass = |step| self.hook.at(step).map_err(failed("pass a step"));
        let mut hold = LogHold::new(&self.tree.0, self.protections);
        hold.begin()?;
        let done = split_failure(work(&self.tree))?;
        hold.drain()?;
        self.barrier.wait(&self.tree.0, || pass(Step::SyncingDatabase))?;
        pass(Step::DatabaseSynced)?;
        hold.leave();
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

    /// Reads the next rows, and fails if the index could not be rebuilt from them. Returns `None` after the last.
    pub(super) fn verify(&mut self, progress: Verification) -> Result<Option<Verification>, StorageFailure> {
        let Verification {
            after,
            mut grants_left,
        } = progress;
        self.held(|tree| {
            if after.is_empty() {
                grants_left = grant_pages::count(tree)?;
            }
            let found = tree.scan(&[], Some(&after), STEP_ROWS)?;
            for (key, value) in found.iter().filter(|(key, _)| key.starts_with(grant::GRANTS)) {
                grants_left = grants_left.saturating_sub(grant_pages::read(key, value)?.len() as u64);
            }
            match found.into_iter().nth(STEP_ROWS - 1) {
                Some((after, _)) => Ok(Some(Verification { after, grants_left })),
                None if grants_left == 0 => Ok(None),
                None => Err(Key::decode(grant_pages::GRANT_COUNT)
                    .corrupt(format!("{grants_left} grants are missing"))),
            }
        })
    }

    /// Stores the first of `commits` and some that follow it, atomically. Returns the others.
    pub(super) fn store<'a>(&mut self, mut commits: &'a [Commit]) -> Result<&'a [Commit], StorageFailure> {
        let (mut rows, mut pages) = (BTreeMap::new(), BTreeMap::<u64, Grants>::new());
        while rows.len() + pages.len() < STEP_ROWS
            && let Some(commit) = commits.split_off_first()
        {
            let mut body = BlockReader::new(&commit.body);
            while body.advance().map_err(failed("read the journal"))? {
                let value = body.value().map(<[u8]>::to_vec);
                if let Some(key) = grant::stored_key(body.key()) {
                    let page = pages.entry(grant_pages::page_of(&key)).or_default();
                    page.insert(key, value.unwrap_or_default());
                } else {
                    rows.insert(body.key().to_vec(), value);
                }
            }
            self.checkpoint.position = commit.position;
        }
        let mut batch = self.checkpoint_rows()?;
        batch.extend(rows);
        self.held(|tree| {
            batch.extend(grant_pages::write(tree, pages)?);
            tree.apply(batch)
        })?;
        Ok(commits)
    }

    /// Records the id of the journal that receives the next commits, or that the database has all of them.
    pub(super) fn set_journal(&mut self, id: Option<u64>) -> Result<(), StorageFailure> {
        let start = self.checkpoint.position;
        self.checkpoint.journal = id.map(|id| OpenJournal { id, start });
        let batch = self.checkpoint_rows()?;
        self.held(|tree| tree.apply(batch))
    }

    /// The format comes with the first checkpoint, since older versions would ignore the journal.
    fn checkpoint_rows(&self) -> Result<Batch, StorageFailure> {
        let checkpoint = codec::encode(&self.checkpoint).map_err(failed("encode a row"))?;
        Ok(vec![
            (CHECKPOINT_KEY.to_vec(), Some(checkpoint)),
            (FORMAT_KEY.to_vec(), Some(FORMAT.to_be_bytes().to_vec())),
        ])
    }
}
