//! Finds, verifies and removes the index's files. A damaged run stays until the ledger is known to be whole without it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::layers::Layers;
use super::run::Run;
use super::run_writer::EXTENSION;
use crate::mutex::lock;
use crate::store::embedded::sled::descriptors;

/// Opening verifies the blocks of runs up to this size. Every block is also verified when it is read.
const SMALL_RUN_BYTES_MAX: u64 = if cfg!(test) {
    64 * 1_024
} else {
    64 * 1_024 * 1_024
};
/// The blocks that an audit verifies between two checkpoints.
const STEP_BLOCKS: usize = 8_192;
/// While this file exists, opening verifies every run.
const SUSPECT: &str = "suspect";

/// The runs whose blocks are verified at opening.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Check {
    SmallRuns,
    AllRuns,
}

/// What happens to a run that the index no longer uses.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Disposal {
    Remove,
    /// Gives it the extension `old`, which the index ignores.
    Keep,
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found == extension)
}

pub(crate) fn has_runs(dir: &Path) -> io::Result<bool> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        entries => entries?,
    };
    Ok(entries
        .flatten()
        .any(|entry| has_extension(&entry.path(), EXTENSION)))
}

/// Returns the intact runs in `dir`, and the paths of the others. Removes unfinished files.
pub(super) fn open_runs(dir: &Path, check: Check) -> io::Result<(Vec<Run>, Vec<PathBuf>)> {
    let check = if is_suspect(dir) { Check::AllRuns } else { check };
    let (mut intact, mut unreadable) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if has_extension(&path, "tmp") {
            fs::remove_file(path)?;
        } else if has_extension(&path, EXTENSION) {
            match verified(path.clone(), check) {
                Ok(run) => intact.push(run),
                Err(error) if descriptors::are_exhausted(&error) => return Err(error),
                Err(error) => {
                    tracing::warn!(file = %path.display(), %error, "an index file is unreadable");
                    unreadable.push(path);
                }
            }
        }
    }
    Ok((intact, unreadable))
}

fn verified(path: PathBuf, check: Check) -> io::Result<Run> {
    let run = Run::open(path)?;
    if check == Check::AllRuns || run.size() <= SMALL_RUN_BYTES_MAX {
        (0..run.blocks()).try_for_each(|number| run.frame(number).map(drop))?;
    }
    Ok(run)
}

/// Makes the next start verify every run, and so rebuild the index if one is damaged.
pub(super) fn suspect(dir: &Path) {
    if let Err(error) = fs::write(dir.join(SUSPECT), []) {
        tracing::warn!(%error, "cannot mark the index as damaged");
    }
}

pub(super) fn is_suspect(dir: &Path) -> bool {
    dir.join(SUSPECT).exists()
}

/// Disposes of runs. All others must have passed the checks of [`open_runs`].
pub(super) fn dispose(dir: &Path, runs: Vec<PathBuf>, disposal: Disposal) -> io::Result<()> {
    for path in runs {
        match disposal {
            Disposal::Remove => fs::remove_file(path)?,
            Disposal::Keep => fs::rename(&path, path.with_extension("old"))?,
        }
    }
    if is_suspect(dir) {
        fs::remove_file(dir.join(SUSPECT))?;
    }
    Ok(())
}

/// An audit's pass over all blocks.
#[derive(Debug)]
pub(crate) struct BlockScan {
    runs: Vec<Arc<Run>>,
    /// The next block of the last run.
    next: usize,
}

impl BlockScan {
    pub(crate) fn of(layers: &Layers) -> Self {
        let runs = lock(&layers.stack).runs.clone();
        Self { runs, next: 0 }
    }

    /// Verifies the next blocks. Returns `false` after the last.
    pub(crate) fn verify_next(&mut self, layers: &Layers) -> io::Result<bool> {
        if let Some(run) = self.runs.last() {
            if self.next == 0
                && let Err(error) = run.verify_file()
                // Otherwise a merge has removed it.
                && lock(&layers.stack).runs.iter().any(|used| Arc::ptr_eq(used, run))
            {
                return Err(run.corrupt(&error));
            }
            let end = run.blocks().min(self.next + STEP_BLOCKS);
            (self.next..end).try_for_each(|number| run.block(number).map(drop))?;
            self.next = end;
            if end == run.blocks() {
                self.runs.pop();
                self.next = 0;
            }
        }
        Ok(!self.runs.is_empty())
    }
}
