//! Stores snapshots in checksummed files, or in memory.
//!
//! A file is written under a temporary name, synced and renamed, and then the directory is synced, so a crash
//! leaves either the whole snapshot or none of it. The two newest are kept, because the older may still be in
//! transfer to a peer. Every method that touches a file blocks, and must not be called on the async runtime.

pub(super) mod format;
mod incoming;
mod outgoing;
mod schedule;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use lease_core::Timestamp;

use self::format::{read_head, write_head};
pub(super) use self::incoming::{Incoming, IncomingError};
pub(super) use self::schedule::Schedule;
use super::applier::{Applier, SnapshotView};
use super::data_dir::REPLACE;
use super::records::SnapshotRecord;
use super::types::SnapshotMeta;
use crate::disk::blocks::BlockReader;
use crate::disk::crash_point::CrashPoint;
use crate::disk::folder::{Access, Folder};
use crate::disk::paced::{self, PacedFile};

/// The most snapshot files that are kept.
const KEPT_MAX: usize = 2;

/// The size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1_024;

/// How errors name a snapshot that has no file.
const IN_MEMORY: &str = "in memory";
const SUFFIX: &str = "snapshot";
const UNFINISHED_SUFFIX: &str = "unfinished";

/// Why a snapshot cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The snapshot is corrupt.
    #[error(
        "the snapshot {name} is damaged: {reason}. Move it away so that the node recovers from the \
         previous snapshot and the log. If those are insufficient, the node refuses to start. {REPLACE}"
    )]
    Damaged {
        /// The file.
        name: String,
        /// The check that failed.
        reason: String,
    },
    /// The snapshot is intact, but this build cannot decode its state.
    #[error(
        "this build cannot read the state in the snapshot {name}: start the build that wrote it, or a newer one"
    )]
    Unreadable {
        /// The file.
        name: String,
        /// The state machine's decoding error.
        #[source]
        source: io::Error,
    },
    /// The snapshot's metadata differs from what was expected.
    #[error("the snapshot {name} does not have the expected contents")]
    Mismatch {
        /// The file.
        name: String,
    },
    /// A file operation failed.
    #[error("cannot {operation} the snapshot {name}")]
    Io {
        /// The operation.
        operation: &'static str,
        /// The file.
        name: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
}

/// The contents of a snapshot, in a file or in memory. Clones are cheap.
#[derive(Debug, Clone)]
pub(super) enum SnapshotData {
    File(Arc<Path>),
    Memory(Bytes),
}

impl SnapshotData {
    pub(super) fn name(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Memory(_) => IN_MEMORY.to_owned(),
        }
    }

    fn open(&self) -> Result<Box<dyn Read + Send>, SnapshotError> {
        match self {
            Self::File(path) => {
                let file = File::open(path).map_err(|error| self.io("open", error))?;
                // The lock prevents truncation if the snapshot is superseded and removed while it is being
                // read.
                let _ = file.try_lock_shared();
                Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, file)))
            }
            Self::Memory(bytes) => Ok(Box::new(Cursor::new(bytes.clone()))),
        }
    }

    fn begin(&self) -> Result<(SnapshotRecord, BlockReader<Box<dyn Read + Send>>), SnapshotError> {
        read_head(self.open()?).map_err(|error| self.broken(error))
    }

    /// Returns the header and the decoded state. Each block is verified before it is decoded.
    ///
    /// # Errors
    /// The snapshot is damaged, or this build cannot decode its state.
    pub(super) fn decode<A: Applier>(&self) -> Result<(SnapshotRecord, A::State), SnapshotError> {
        let (head, mut reader) = self.begin()?;
        let state = match A::decode(&mut reader) {
            Ok(state) => state,
            Err(error) => {
                return Err(match reader.into_broken() {
                    Some(broken) => self.broken(broken),
                    None => SnapshotError::Unreadable {
                        name: self.name(),
                        source: error,
                    },
                });
            }
        };
        reader.finish().map_err(|error| self.broken(error))?;
        Ok((head, state))
    }

    fn broken(&self, error: io::Error) -> SnapshotError {
        let read_badly = matches!(
            error.kind(),
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidInput
        );
        if read_badly {
            SnapshotError::Damaged {
                name: self.name(),
                reason: error.to_string(),
            }
        } else {
            self.io("read", error)
        }
    }

    fn io(&self, operation: &'static str, source: io::Error) -> SnapshotError {
        io_error(operation, self.name(), source)
    }
}

/// A complete, stored snapshot.
#[derive(Debug, Clone)]
pub(super) struct StoredSnapshot {
    pub(super) meta: SnapshotMeta,
    pub(super) data: SnapshotData,
    pub(super) bytes: u64,
}

/// The snapshots of one node.
#[derive(Debug)]
pub(super) struct SnapshotStore {
    /// `None` keeps the snapshots in memory.
    folder: Option<Folder>,
    current: Mutex<Option<StoredSnapshot>>,
}

impl SnapshotStore {
    pub(super) fn in_memory() -> Self {
        Self {
            folder: None,
            current: Mutex::new(None),
        }
    }

    /// Opens an existing directory of snapshots, and removes the unfinished files that a crash has left.
    ///
    /// # Errors
    /// The directory cannot be read, or the header of the newest snapshot is damaged.
    pub(super) fn in_folder(folder: Folder) -> Result<Self, SnapshotError> {
        let listed = |error| io_error("list", folder.path().display(), error);
        for name in folder.names().map_err(listed)? {
            if is_unfinished(&name) {
                folder.remove(&name).map_err(listed)?;
            }
        }
        // A process that crashed right after a rename left a name that is not durable. Sync it before the log
        // is purged up to that snapshot.
        folder.sync().map_err(listed)?;
        let newest = newest_in(&folder).map_err(listed)?;
        let current = newest.as_deref().map(stored_at).transpose()?;
        Ok(Self {
            folder: Some(folder),
            current: Mutex::new(current),
        })
    }

    pub(super) fn current(&self) -> Option<StoredSnapshot> {
        self.lock().clone()
    }

    /// Writes a view as a snapshot, which becomes the current one unless a newer one exists.
    ///
    /// # Errors
    /// The disk failed. The current snapshot is unchanged.
    pub(super) fn write(
        &self,
        meta: &SnapshotMeta,
        last_stamp: Option<Timestamp>,
        view: &impl SnapshotView,
    ) -> Result<StoredSnapshot, SnapshotError> {
        let head = SnapshotRecord::new(meta, last_stamp);
        let (data, bytes) = match &self.folder {
            None => {
                let (bytes, length) =
                    write_to(Vec::new(), &head, view).map_err(|error| io_error("write", IN_MEMORY, error))?;
                (SnapshotData::Memory(bytes.into()), length)
            }
            Some(folder) => {
                let (draft, file) = Draft::create(folder, meta)?;
                let file = PacedFile::buffered(file);
                let (_, length) = write_to(file, &head, view).map_err(|error| draft.error("write", error))?;
                CrashPoint::SnapshotWritten.pass();
                (draft.finish()?, length)
            }
        };
        Ok(self.put(meta, data, bytes))
    }

    /// Decodes a snapshot that Raft is installing, and stores it if it is not stored already.
    ///
    /// # Errors
    /// The snapshot is damaged, or the disk failed. The current snapshot is unchanged.
    pub(super) fn adopt<A: Applier>(
        &self,
        meta: &SnapshotMeta,
        data: &SnapshotData,
    ) -> Result<(SnapshotRecord, A::State), SnapshotError> {
        let (held, draft) = match (&self.folder, data) {
            (Some(folder), SnapshotData::File(path)) if path.parent() == Some(folder.path()) => {
                // A snapshot from a peer is already in this directory, under a temporary name.
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let draft = is_unfinished(&name).then(|| Draft::at(folder, name.into_owned(), meta));
                (data.clone(), draft)
            }
            (None, _) => (SnapshotData::Memory(read_all(data)?.into()), None),
            (Some(folder), _) => {
                let (draft, mut file) = Draft::create(folder, meta)?;
                io::copy(&mut data.open()?, &mut file).map_err(|error| draft.error("copy", error))?;
                (SnapshotData::File(draft.path().into()), Some(draft))
            }
        };
        // Verify the local copy before it gets its final name.
        let (head, state) = held.decode::<A>()?;
        if head.meta().ok().as_ref() != Some(meta) {
            return Err(SnapshotError::Mismatch { name: held.name() });
        }
        let held = match draft {
            Some(draft) => draft.finish()?,
            None => held,
        };
        let bytes = length_of(&held)?;
        self.put(meta, held, bytes);
        Ok((head, state))
    }

    /// Makes a snapshot the current one unless a newer one exists, and removes old files.
    pub(super) fn put(&self, meta: &SnapshotMeta, data: SnapshotData, bytes: u64) -> StoredSnapshot {
        let meta = meta.clone();
        let snapshot = StoredSnapshot { meta, data, bytes };
        let mut current = self.lock();
        if current
            .as_ref()
            .is_none_or(|current| current.meta.last_log_id <= snapshot.meta.last_log_id)
        {
            *current = Some(snapshot.clone());
        }
        drop(current);
        if let Some(folder) = &self.folder {
            clear_old(folder);
        }
        snapshot
    }

    fn lock(&self) -> MutexGuard<'_, Option<StoredSnapshot>> {
        // No code under this lock can panic half-way through a change.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The newest complete snapshot in a folder.
pub(super) fn newest_in(folder: &Folder) -> io::Result<Option<PathBuf>> {
    Ok(list(folder)?.pop().map(|(_, name)| folder.path().join(name)))
}

/// The indexes and names of the complete snapshots in a folder, oldest first.
fn list(folder: &Folder) -> io::Result<Vec<(u64, String)>> {
    let mut files = Vec::new();
    for name in folder.names()? {
        files.extend(index_of(&name).map(|index| (index, name)));
    }
    files.sort_unstable();
    Ok(files)
}

/// A file under a temporary name. Dropping it removes the file unless it was finished.
struct Draft {
    folder: Folder,
    temporary: String,
    name: String,
    kept: bool,
}

impl Draft {
    /// Creates a file with a unique name, so that two drafts of one snapshot do not collide.
    fn create(folder: &Folder, meta: &SnapshotMeta) -> Result<(Self, File), SnapshotError> {
        static DRAFTS: AtomicU64 = AtomicU64::new(0);
        let number = DRAFTS.fetch_add(1, Ordering::Relaxed);
        let temporary = format!("{}.{number}.{UNFINISHED_SUFFIX}", name_of(meta));
        let draft = Self::at(folder, temporary, meta);
        let file = folder.file(&draft.temporary, Access::Truncate);
        let file = file.map_err(|error| draft.error("create", error))?;
        Ok((draft, file))
    }

    /// Takes ownership of the name `temporary`, whether or not the file exists yet.
    fn at(folder: &Folder, temporary: String, meta: &SnapshotMeta) -> Self {
        Self {
            folder: folder.clone(),
            temporary,
            name: name_of(meta),
            kept: false,
        }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join(&self.temporary)
    }

    fn finish(mut self) -> Result<SnapshotData, SnapshotError> {
        let file = self.folder.file(&self.temporary, Access::Write);
        let file = file.map_err(|error| self.error("open", error))?;
        file.sync_all().map_err(|error| self.error("sync", error))?;
        CrashPoint::SnapshotSynced.pass();
        let renamed = self.folder.rename(&self.temporary, &self.name);
        renamed.map_err(|error| self.error("rename", error))?;
        self.kept = true;
        CrashPoint::SnapshotRenamed.pass();
        let synced = self.folder.sync();
        synced.map_err(|error| self.error("sync the directory of", error))?;
        Ok(SnapshotData::File(self.folder.path().join(&self.name).into()))
    }

    fn error(&self, operation: &'static str, source: io::Error) -> SnapshotError {
        io_error(operation, self.path().display(), source)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.kept {
            // Best effort: the next start removes the file if this fails.
            let _ = paced::remove(&self.folder, &self.temporary);
        }
    }
}

fn write_to<W: io::Write>(out: W, head: &SnapshotRecord, view: &impl SnapshotView) -> io::Result<(W, u64)> {
    let mut writer = write_head(out, head)?;
    view.encode(&mut writer)?;
    writer.finish()
}

fn read_all(data: &SnapshotData) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = Vec::new();
    data.open()?
        .read_to_end(&mut bytes)
        .map_err(|error| data.io("read", error))?;
    Ok(bytes)
}

fn length_of(data: &SnapshotData) -> Result<u64, SnapshotError> {
    match data {
        SnapshotData::File(path) => match fs::metadata(path) {
            Ok(file) => Ok(file.len()),
            Err(error) => Err(data.io("measure", error)),
        },
        SnapshotData::Memory(bytes) => Ok(bytes.len() as u64),
    }
}

fn stored_at(path: &Path) -> Result<StoredSnapshot, SnapshotError> {
    let data = SnapshotData::File(path.into());
    let (head, _) = data.begin()?;
    let meta = head.meta().map_err(|error| data.broken(error.into()))?;
    let bytes = length_of(&data)?;
    Ok(StoredSnapshot { meta, data, bytes })
}

fn name_of(meta: &SnapshotMeta) -> String {
    let (term, node, index) = match &meta.last_log_id {
        Some(id) => (id.leader_id.term.0, id.leader_id.node_id, id.index),
        None => (0, 0, 0),
    };
    format!("{index:020}-{term}-{node}.{SUFFIX}")
}

/// The index in the name of a snapshot; `None` for any other file.
fn index_of(name: &str) -> Option<u64> {
    let stem = name.strip_suffix(SUFFIX)?.strip_suffix('.')?;
    stem.split('-').next()?.parse().ok()
}

fn is_unfinished(name: &str) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, suffix)| suffix == UNFINISHED_SUFFIX)
}

/// Removes all but the newest files. A failure is only logged, because a leftover file costs only space.
fn clear_old(folder: &Folder) {
    for (_, name) in list(folder).unwrap_or_default().into_iter().rev().skip(KEPT_MAX) {
        if let Err(error) = paced::remove(folder, &name) {
            let path = folder.path().join(name);
            tracing::warn!(path = %path.display(), %error, "cannot remove an old snapshot");
        }
    }
}

fn io_error(operation: &'static str, name: impl ToString, source: io::Error) -> SnapshotError {
    SnapshotError::Io {
        operation,
        name: name.to_string(),
        source,
    }
}
