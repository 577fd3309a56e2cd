//! The immutable part of the index, which the writer shares with the threads that write and merge runs.

use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use super::cursor::{BlockCache, Cursor, merge};
use super::filter::hash_of_key;
use super::run::{Run, Span};
use super::run_writer::RunWriter;
use super::table::Table;
use super::{DiskIndex, files};
use crate::mutex::lock;
use crate::store::embedded::sled::progress::Step;
use crate::store::hook::Hook;

/// A run is merged with all newer ones when they are this many times as large. The number of runs, and the number of times
/// that an entry is rewritten, then grow with the logarithm of the size.
const MERGE_RATIO: u64 = 2;
/// Closing abandons a larger merge. Smaller ones finish, so that short-lived processes do not accumulate runs.
const CLOSING_MERGE_BYTES_MAX: u64 = 16 * 1_024 * 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct Stack {
    /// The table that is being written as a run.
    pub(super) frozen: Option<Arc<Table>>,
    /// The newest is first.
    pub(super) runs: Vec<Arc<Run>>,
    /// The ids of the runs that are being merged.
    merging: Vec<u64>,
}

impl Stack {
    /// Reserves the fewest of the newest runs that are due to be merged.
    fn begin_merge(&mut self) -> Option<Vec<Arc<Run>>> {
        let (mut inputs, mut newer_bytes) = (Vec::new(), 0);
        for run in &self.runs {
            if self.merging.contains(&run.footer.id) {
                break;
            }
            inputs.push(Arc::clone(run));
            if newer_bytes > MERGE_RATIO * run.size() {
                self.merging.extend(inputs.iter().map(|run| run.footer.id));
                return Some(inputs);
            }
            newer_bytes += run.size();
        }
        None
    }

    fn end_merge(&mut self, inputs: &[Arc<Run>], merged: Run) {
        let is_input = |id: u64| inputs.iter().any(|run| run.footer.id == id);
        self.merging.retain(|id| !is_input(*id));
        let first = self.runs.iter().position(|run| is_input(run.footer.id));
        if let Some(first) = first {
            self.runs.splice(first..first + inputs.len(), [Arc::new(merged)]);
        }
    }
}

#[derive(Debug)]
pub(crate) struct Layers {
    pub(super) dir: PathBuf,
    pub(super) stack: Mutex<Stack>,
    mergers: Mutex<Vec<JoinHandle<()>>>,
    is_closing: AtomicBool,
    hook: Hook<Step>,
}

impl Layers {
    pub(super) fn new(dir: PathBuf, hook: Hook<Step>) -> Self {
        Self {
            dir,
            stack: Mutex::default(),
            mergers: Mutex::default(),
            is_closing: AtomicBool::new(false),
            hook,
        }
    }

    /// The digest of the last commit in the runs, or 0.
    pub(crate) fn digest(&self) -> u64 {
        lock(&self.stack).runs.first().map_or(0, |run| run.footer.span.to)
    }

    /// The index as of the last checkpoint.
    pub(crate) fn runs(&self) -> DiskIndex {
        let index = DiskIndex::reading(self, Table::default(), 0);
        lock(&index.layers.stack).frozen = None;
        index
    }

    /// See [`files::suspect`].
    pub(crate) fn suspect(&self) {
        files::suspect(&self.dir);
    }

    pub(crate) fn is_suspect(&self) -> bool {
        files::is_suspect(&self.dir)
    }

    /// Replaces the frozen table with a run that ends at `digest`.
    pub(crate) fn write_frozen(self: &Arc<Self>, digest: u64) -> io::Result<()> {
        let table = lock(&self.stack).frozen.clone().unwrap_or_default();
        let span = Span {
            from: self.digest(),
            to: digest,
            tables: 1,
        };
        let filtered_keys = table
            .entries_from(&[])
            .filter_map(|(key, _)| hash_of_key(&key.bytes))
            .count();
        let mut writer = RunWriter::create(&self.dir, span, filtered_keys)?;
        for (key, value) in table.entries_from(&[]) {
            writer.push(&key.bytes, value.as_deref())?;
        }
        self.hook.at(Step::WritingRun)?;
        let run = Arc::new(writer.finish()?);

        let mut stack = lock(&self.stack);
        stack.runs.insert(0, run);
        stack.frozen = None;
        let due = stack.begin_merge();
        drop(stack);
        due.map_or(Ok(()), |inputs| self.spawn_merger(inputs))
    }

    /// Each merge has its own thread, so that newer runs are merged while a large merge is in progress.
    fn spawn_merger(self: &Arc<Self>, inputs: Vec<Arc<Run>>) -> io::Result<()> {
        let (layers, mut due) = (Arc::clone(self), Some(inputs));
        let merger = thread::Builder::new()
            .name("ledger-merger".to_owned())
            .spawn(move || {
                while let Some(inputs) = due {
                    match layers.replace(&inputs) {
                        Ok(()) => due = lock(&layers.stack).begin_merge(),
                        Err(error) if error.kind() == io::ErrorKind::Interrupted => return,
                        Err(error) => {
                            return tracing::warn!(%error, "could not merge some index files until a restart");
                        }
                    }
                }
            })?;
        let mut mergers = lock(&self.mergers);
        mergers.retain(|merger| !merger.is_finished());
        mergers.push(merger);
        Ok(())
    }

    /// Merges runs into one. After an error they stay in use and reserved, so that retries do not keep filling the disk.
    fn replace(&self, inputs: &[Arc<Run>]) -> io::Result<()> {
        let merged = self.merged(inputs)?;
        lock(&self.stack).end_merge(inputs, merged);
        for run in inputs {
            self.hook.at(Step::RemovingRun)?;
            fs::remove_file(&run.path)?;
        }
        Ok(())
    }

    fn merged(&self, inputs: &[Arc<Run>]) -> io::Result<Run> {
        let footers = || inputs.iter().map(|run| &run.footer);
        let span = Span {
            from: footers().next_back().map_or(0, |oldest| oldest.span.from),
            to: footers().next().map_or(0, |newest| newest.span.to),
            tables: footers().map(|footer| footer.span.tables).sum(),
        };
        let filtered_keys = footers().map(|footer| footer.filtered_keys).sum();
        let is_large = inputs.iter().map(|run| run.size()).sum::<u64>() > CLOSING_MERGE_BYTES_MAX;
        let mut writer = RunWriter::create(&self.dir, span, filtered_keys)?;

        let (no_cache, mut cursors) = (BlockCache::new(0), Vec::new());
        for run in inputs {
            cursors.extend(Cursor::in_run(run, &no_cache, &[])?);
        }
        merge(cursors, |key, value| {
            if is_large && self.is_closing.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            writer.push(key, value).map(ControlFlow::Continue)
        })?;
        self.hook.at(Step::Merging)?;
        writer.finish()
    }

    /// Waits until no merge uses the directory.
    pub(super) fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
        for merger in lock(&self.mergers).drain(..) {
            let _panicked = merger.join();
        }
    }
}
