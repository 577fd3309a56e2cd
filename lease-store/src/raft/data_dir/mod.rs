//! The data directory: its lock, and the files that identify it and show that it is complete.
//!
//! ```text
//! DIR/lock         locked by the process that uses the directory; contains its process id
//! DIR/identity     format, node id and cluster id; written last, so a directory without it was never used
//! DIR/incarnation  the number of starts on this directory
//! DIR/member       exists once this node has voted; an empty log then means that the log was lost
//! DIR/cluster      the cluster that this node agreed to form, and the hold-off of `cluster init`; precedes its log
//! DIR/quarantine   why the node must not start on this directory again; normally absent
//! DIR/log/         the Raft log
//! DIR/snapshots/   the snapshots
//! ```
//! Every change goes through a [`Folder`], so a node writes only to the directory that it has locked. Other modules
//! manage the contents of `log` and `snapshots`.

mod error;
mod quarantine;
mod small_files;
#[cfg(any(test, feature = "test-util"))]
mod testing;
#[cfg(test)]
mod tests;

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use self::error::DataDirError;
pub(crate) use self::error::{LAST_RESORT, REJOIN, REPLACE};
pub(crate) use self::quarantine::Quarantine;
use self::small_files::{SMALL_FILE_BYTES_MAX, field, has_small, number, read_small, write_small};
use crate::disk::folder::{Access, Folder, check_leads_to, replaced};
use crate::disk::{private_files, sync_directory};

/// The layout that this build reads and writes.
const FORMAT: u64 = 1;

const LOCK: &str = "lock";
const IDENTITY: &str = "identity";
const INCARNATION: &str = "incarnation";
const MEMBER: &str = "member";
const CLUSTER: &str = "cluster";
const LOG: &str = "log";
const SNAPSHOTS: &str = "snapshots";

/// The optional field of the `cluster` file.
const HOLD_OFF: &str = "hold-off-ms";

/// The directory of a stopped node, opened read-only. The node cannot start while this exists.
#[derive(Debug)]
pub(super) struct StoppedDir {
    pub(super) node: u64,
    pub(super) log: Folder,
    pub(super) snapshots: Folder,
    _lock: Option<File>,
}

impl StoppedDir {
    pub(super) fn open(dir: &Path) -> Result<Self, DataDirError> {
        let (node, _) = read_identity(&open_folder(dir)?)?;
        let path = dir.join(LOCK);
        let lock = match File::open(&path) {
            Ok(lock) => check_lock(dir, &lock, lock.try_lock_shared()).map(|()| Some(lock))?,
            // A copy of the directory may lack the lock file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(source) => return Err(io_error("open", &path, source)),
        };
        Ok(Self {
            node,
            log: open_folder(&dir.join(LOG))?,
            snapshots: open_folder(&dir.join(SNAPSHOTS))?,
            _lock: lock,
        })
    }
}

/// A data directory that this process has locked. The lock is held until [`DataDir::release`] is called or
/// the last clone is dropped.
#[derive(Debug, Clone)]
pub struct DataDir {
    held: Arc<Held>,
}

#[derive(Debug)]
struct Held {
    dir: PathBuf,
    node: u64,
    cluster: u64,
    incarnation: u64,
    place: Place,
}

#[derive(Debug)]
enum Place {
    /// A real directory, and its open lock file.
    Folder { folder: Folder, lock: File },
    #[cfg(any(test, feature = "test-util"))]
    Simulated(super::testing::SimulatedDisk),
}

impl DataDir {
    /// Opens or creates the directory for `node`, and durably increments its incarnation. It blocks.
    ///
    /// # Errors
    /// The directory is in use, holds unrelated files, belongs to another node, or is damaged or quarantined;
    /// or a file operation failed. A directory with unrelated files is left unchanged.
    pub fn open(dir: &Path, node: u64) -> Result<Self, DataDirError> {
        create_durably(dir)?;
        // Relative paths would follow a later change of the working directory.
        let dir = fs::canonicalize(dir).map_err(|source| io_error("resolve", dir, source))?;
        let folder = open_folder(&dir)?;
        is_used(&folder)?;
        let lock = take_lock(&folder)?;
        // Check again under the lock, because another process may have initialized the directory in between.
        let (stored, cluster) = if is_used(&folder)? {
            read_identity(&folder)?
        } else {
            create(&folder, node)?
        };
        quarantine::check(&folder)?;
        if stored != node {
            let asked = node;
            return Err(DataDirError::OtherNode { dir, stored, asked });
        }
        for name in [LOG, SNAPSHOTS] {
            let path = dir.join(name);
            if !path.is_dir() {
                return Err(DataDirError::Missing { path });
            }
        }
        let incarnation = raise_incarnation(&folder)?;
        let held = Held {
            dir,
            node,
            cluster,
            incarnation,
            place: Place::Folder { folder, lock },
        };
        Ok(Self { held: Arc::new(held) })
    }

    /// Like [`DataDir::open`], but takes over a directory whose node never joined a cluster, such as a replacement
    /// volume on which the old id was refused.
    pub(crate) fn open_or_reassign(dir: &Path, node: u64) -> Result<Self, DataDirError> {
        let refused = match Self::open(dir, node) {
            Err(refused @ DataDirError::OtherNode { .. }) => refused,
            opened => return opened,
        };
        let folder = open_folder(dir)?;
        let lock = take_lock(&folder)?;
        let is_absent = |name| matches!(folder.has(name), Ok(false));
        let is_empty = |name| fs::read_dir(dir.join(name)).is_ok_and(|mut files| files.next().is_none());
        if !(is_absent(MEMBER) && is_absent(CLUSTER) && is_empty(LOG) && is_empty(SNAPSHOTS)) {
            return Err(refused);
        }
        create(&folder, node)?;
        drop(lock);
        Self::open(dir, node)
    }

    /// Whether a store has been created in `dir`.
    #[must_use]
    pub fn exists(dir: &Path) -> bool {
        dir.join(IDENTITY).exists()
    }

    /// Returns the directory's absolute path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.held.dir
    }

    /// Returns the id of the node that owns the directory.
    #[must_use]
    pub fn node(&self) -> u64 {
        self.held.node
    }

    /// Returns the random cluster id that was generated with this directory. Nodes that form a cluster
    /// together use the id of one of them instead: see [`DataDir::agreed`].
    #[must_use]
    pub fn cluster(&self) -> u64 {
        self.held.cluster
    }

    /// Returns the id of the cluster that this node has agreed to form with others, if any.
    ///
    /// # Errors
    /// The `cluster` file is damaged or cannot be read.
    pub fn agreed(&self) -> Result<Option<u64>, DataDirError> {
        let Some(text) = self.held.read(CLUSTER)? else {
            return Ok(None);
        };
        number(&self.held.dir.join(CLUSTER), &text, "cluster", 16).map(Some)
    }

    /// Returns the hold-off of the `cluster init` that this node took part in, if any.
    pub(crate) fn hold_off_ms(&self) -> Result<Option<u64>, DataDirError> {
        let text = self
            .held
            .read(CLUSTER)?
            .filter(|text| field(text, HOLD_OFF).is_some());
        text.map(|text| number(&self.held.dir.join(CLUSTER), &text, HOLD_OFF, 10))
            .transpose()
    }

    /// Durably records the cluster that this node agrees to form, and the hold-off if `cluster init` creates it. It
    /// blocks.
    ///
    /// # Errors
    /// The file cannot be written. The node must then not report that it has agreed.
    pub fn agree(&self, cluster: u64, hold_off_ms: Option<u64>) -> Result<(), DataDirError> {
        let hold_off = hold_off_ms.map_or_else(String::new, |ms| format!("{HOLD_OFF} {ms}\n"));
        self.held
            .write(CLUSTER, &format!("cluster {cluster:016x}\n{hold_off}"))
    }

    /// Returns the number of starts on this directory, including this one.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.held.incarnation
    }

    pub(super) fn log(&self) -> PathBuf {
        self.held.dir.join(LOG)
    }

    /// Opens the folders of the log and of the snapshots, and makes them private. It blocks.
    pub(super) fn open_folders(&self) -> Result<(Folder, Folder), DataDirError> {
        let log = open_folder(&self.log())?;
        let snapshots = open_folder(&self.path().join(SNAPSHOTS))?;
        // Only now is it certain that both are in the locked directory.
        self.check_presence()
            .map_err(|source| io_error("use", self.path(), source))?;
        log.restrict();
        snapshots.restrict();
        Ok((log, snapshots))
    }

    /// Whether this node has ever voted. If so, an empty log means that the log was lost.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.held.has(MEMBER)
    }

    /// Durably records that this node has voted.
    pub(super) fn mark_member(&self) -> Result<(), DataDirError> {
        if self.is_member() {
            return Ok(());
        }
        let text = format!("incarnation {}\n", self.held.incarnation);
        self.held.write(MEMBER, &text)
    }

    /// Checks that a restart would find this directory and its log. Writes to deleted files still succeed. It blocks.
    pub(crate) fn check_presence(&self) -> io::Result<()> {
        match &self.held.place {
            Place::Folder { folder, lock } => {
                folder.check_in_place()?;
                check_leads_to(&self.path().join(LOCK), lock)?;
            }
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(_) => return Ok(()),
        }
        if Self::exists(self.path()) && self.log().is_dir() {
            return Ok(());
        }
        Err(replaced(self.path()))
    }

    /// Checks that the disk completes a write, by writing the lock file's content again and syncing it. It blocks.
    pub(crate) fn probe(&self) -> io::Result<()> {
        self.check_presence()?;
        match &self.held.place {
            Place::Folder { lock, .. } => {
                lock.write_all_at(format!("{}\n", std::process::id()).as_bytes(), 0)?;
                lock.sync_data()
            }
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(_) => Ok(()),
        }
    }

    /// Returns the total size of the log and the snapshots. It blocks.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        let mut bytes = 0_u64;
        for entry in fs::read_dir(self.log())?.chain(fs::read_dir(self.path().join(SNAPSHOTS))?) {
            match entry?.metadata() {
                Ok(file) => bytes = bytes.saturating_add(file.len()),
                // The node has removed or renamed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(bytes)
    }

    /// Unlocks the directory for another process. This process must not use it afterward.
    pub(super) fn release(&self) {
        let unlocked = match &self.held.place {
            Place::Folder { lock, .. } => lock.unlock(),
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(_) => Ok(()),
        };
        if let Err(error) = unlocked {
            tracing::warn!(dir = %self.held.dir.display(), %error, "the directory stays locked until this process exits");
        }
    }
}

impl Held {
    fn has(&self, name: &'static str) -> bool {
        match &self.place {
            Place::Folder { folder, .. } => has_small(folder, name),
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(disk) => disk.note(name).is_some(),
        }
    }

    fn read(&self, name: &'static str) -> Result<Option<String>, DataDirError> {
        match &self.place {
            Place::Folder { .. } if !self.has(name) => Ok(None),
            Place::Folder { folder, .. } => read_small(folder, name).map(Some),
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(disk) => Ok(disk.note(name)),
        }
    }

    fn write(&self, name: &'static str, body: &str) -> Result<(), DataDirError> {
        match &self.place {
            Place::Folder { folder, .. } => write_small(folder, name, body),
            #[cfg(any(test, feature = "test-util"))]
            Place::Simulated(disk) => {
                disk.put_note(name, body.to_owned());
                Ok(())
            }
        }
    }
}

/// Whether a node has used the directory. An unused one holds at most the remains of an interrupted creation; any other
/// content is an error.
fn is_used(folder: &Folder) -> Result<bool, DataDirError> {
    if has_small(folder, IDENTITY) {
        return Ok(true);
    }
    let dir = folder.path();
    let listed = |source| io_error("list", dir, source);
    for name in folder.names().map_err(listed)? {
        let ours = match name.as_str() {
            LOCK | "identity.new" | "lost+found" => true,
            LOG | SNAPSHOTS => fs::read_dir(dir.join(&name)).map_err(listed)?.next().is_none(),
            INCARNATION | MEMBER | CLUSTER => {
                return Err(DataDirError::Missing {
                    path: dir.join(IDENTITY),
                });
            }
            _ => false,
        };
        if !ours {
            let dir = dir.to_owned();
            return Err(DataDirError::NotOurs { dir, found: name });
        }
    }
    Ok(false)
}

fn open_folder(path: &Path) -> Result<Folder, DataDirError> {
    Folder::open(path).map_err(|source| io_error("open", path, source))
}

fn take_lock(dir: &Folder) -> Result<File, DataDirError> {
    let path = dir.path().join(LOCK);
    let opened = dir.file(LOCK, Access::Create);
    let mut lock = opened.map_err(|source| io_error("open", &path, source))?;
    check_lock(dir.path(), &lock, lock.try_lock())?;
    // The process id is only for another process's error message. The kernel holds the lock, and releases it
    // when this process exits.
    let noted = lock
        .set_len(0)
        .and_then(|()| writeln!(lock, "{}", std::process::id()));
    noted.map_err(|source| io_error("write", &path, source))?;
    Ok(lock)
}

fn check_lock(dir: &Path, lock: &File, attempt: Result<(), TryLockError>) -> Result<(), DataDirError> {
    attempt.map_err(|error| match error {
        TryLockError::WouldBlock => {
            let mut text = String::new();
            let _ = lock.take(SMALL_FILE_BYTES_MAX).read_to_string(&mut text);
            DataDirError::InUse {
                dir: dir.to_owned(),
                process: text.trim().parse().ok(),
            }
        }
        TryLockError::Error(source) => io_error("lock", &dir.join(LOCK), source),
    })
}

fn create(dir: &Folder, node: u64) -> Result<(u64, u64), DataDirError> {
    for name in [LOG, SNAPSHOTS] {
        let created = dir.create_folder(name).and_then(|()| dir.sync());
        created.map_err(|source| io_error("create", &dir.path().join(name), source))?;
    }
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()));
    let cluster = random.map_err(|source| io_error("generate a cluster id for", dir.path(), source))?;
    // Write the identity last, so that a crash before it leaves an unused directory.
    let identity = format!("format {FORMAT}\nnode {node}\ncluster {cluster:016x}\n");
    write_small(dir, IDENTITY, &identity)?;
    Ok((node, cluster))
}

fn read_identity(dir: &Folder) -> Result<(u64, u64), DataDirError> {
    let text = read_small(dir, IDENTITY)?;
    let number = |name, radix| number(&dir.path().join(IDENTITY), &text, name, radix);
    let found = number("format", 10)?;
    if found != FORMAT {
        let dir = dir.path().to_owned();
        return Err(DataDirError::OtherFormat { dir, found });
    }
    Ok((number("node", 10)?, number("cluster", 16)?))
}

fn raise_incarnation(dir: &Folder) -> Result<u64, DataDirError> {
    let path = dir.path().join(INCARNATION);
    let before = if has_small(dir, INCARNATION) {
        number(&path, &read_small(dir, INCARNATION)?, "incarnation", 10)?
    } else if has_small(dir, MEMBER) {
        return Err(DataDirError::Missing { path });
    } else {
        0
    };
    let incarnation = before.saturating_add(1);
    write_small(dir, INCARNATION, &format!("incarnation {incarnation}\n"))?;
    Ok(incarnation)
}

/// Creates a directory and its missing ancestors, and syncs the parent of each.
fn create_durably(dir: &Path) -> Result<(), DataDirError> {
    match fs::metadata(dir) {
        Ok(found) if found.is_dir() => return Ok(()),
        Ok(_) => {
            let source = io::Error::new(io::ErrorKind::NotADirectory, "it is a file");
            return Err(io_error("use as a directory", dir, source));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(source) => return Err(io_error("stat", dir, source)),
    }
    let parent = match dir.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    create_durably(parent)?;
    match private_files::directory().create(dir) {
        Ok(()) => {}
        // Another process has just created it. The lock decides which process may use it.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(source) => return Err(io_error("create", dir, source)),
    }
    sync_directory(parent).map_err(|source| io_error("sync", parent, source))
}

fn io_error(operation: &'static str, path: &Path, source: io::Error) -> DataDirError {
    DataDirError::Io {
        operation,
        path: path.to_owned(),
        source,
    }
}
