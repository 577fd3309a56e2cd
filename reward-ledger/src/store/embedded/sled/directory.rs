//! Opening a ledger's directory: one process, whole files, the right format, nothing lost.

use std::any::Any;
use std::fs::{self, File, TryLockError};
use std::io;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread;
use std::time::Duration;

use super::barrier::Barrier;
use super::config::SledConfig;
use super::database::{Checkpoint, Database};
use super::hold::LogHold;
use super::index::INDEX;
use super::journal::{self, Journal, Position, Recovered};
use super::rows::SledRows;
use super::tree::Tree;
use super::witness::Witness;
use super::{conversion, permissions, random_id, recovery};
use crate::core::Protections;
use crate::error::{Cause, OpenError, StorageFailure};
use crate::store::schema::Tables as _;

/// The folder of the database, within that of the ledger.
pub(super) const DATABASE: &str = "sled";
pub(super) const LOCK: &str = "lock";
pub(super) const WITNESS: &str = "witness";
/// An operator creates this file to open a ledger that has lost commits. It applies to one start.
const ACCEPT_LOSS: &str = "accept-loss";
/// The format of the rows: their keys and which there are. Each record has a version of its own besides.
pub(super) const FORMAT: u32 = 8;
/// The oldest format whose rows need no conversion.
const CONVERTED_FORMAT: u32 = 5;
pub(super) const FORMAT_KEY: &[u8] = b"mformat";
/// The oldest format that is converted when it is opened.
const OLDEST_FORMAT: u32 = 2;
/// A dropped ledger holds the directory until its last checkpoint ends, and sled's threads hold their file a little longer.
const LOCK_TRIES: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// An open directory, held until the lock is dropped.
#[derive(Debug)]
pub(super) struct Opened {
    pub(super) rows: SledRows,
    pub(super) database: Database,
    pub(super) journal: Journal,
    pub(super) witness: Witness,
    pub(super) lock: Lock,
}

/// Keeps other processes out of the directory.
#[derive(Debug)]
pub(super) struct Lock(File);

impl Drop for Lock {
    /// Closing is not enough: a child that another thread has forked shares the lock until it executes its program.
    fn drop(&mut self) {
        // If this fails, the last close does it.
        let _ = self.0.unlock();
    }
}

pub(super) fn open(config: &SledConfig) -> Result<Opened, OpenError> {
    let dir = config.dir.as_path();
    let database = dir.join(DATABASE);
    permissions::create_private_dir(&database).map_err(files(dir, "create or enter the directory"))?;
    permissions::create_private_dir(&dir.join(INDEX)).map_err(files(dir, "create the directory"))?;
    let lock = lock(dir)?;
    let opened = open_locked(config, &database);
    permissions::restrict(dir);
    let (rows, database, journal, witness) = opened?;
    Ok(Opened {
        rows,
        database,
        journal,
        witness,
        lock,
    })
}

type Parts = (SledRows, Database, Journal, Witness);

fn open_locked(config: &SledConfig, database: &Path) -> Result<Parts, OpenError> {
    let dir = config.dir.as_path();
    Barrier::settle(database).map_err(files(dir, "sync the database"))?;
    remove_torn_snapshots(database).map_err(files(dir, "remove an unfinished snapshot"))?;
    let db = open_sled(config, database)?;
    // Recovery can take long enough to be interrupted.
    permissions::restrict(dir);
    // sled can panic over a damaged page. The log may then be held, so that dropping sled would wait for ever.
    let error = match catch_unwind(AssertUnwindSafe(|| recover(config, Tree(db.clone())))) {
        // After a storage error sled must not be dropped: it would sync again, and panic if that fails too.
        Ok(Err(error @ OpenError::Files { .. })) => error,
        Ok(result) => return result,
        Err(panic) => corrupt(dir)(panic_text(&*panic)),
    };
    mem::forget(db);
    Err(error)
}

/// sled writes a snapshot at each start, and would take an unfinished one for corruption. The previous snapshot and the log
/// are still there. A complete one stays, because an earlier start may have recovered from it.
///
/// Source: `pagecache/snapshot.rs` of sled 0.34. A snapshot ends with its length (8 bytes) and its CRC-32.
fn remove_torn_snapshots(database: &Path) -> io::Result<()> {
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "generating") {
            continue;
        }
        let is_complete = fs::read(&path)?
            .split_last_chunk::<12>()
            .is_some_and(|(body, end)| {
                !body.is_empty() && end.ends_with(&crc32fast::hash(body).to_le_bytes())
            });
        if !is_complete {
            tracing::warn!(file = %path.display(), "removing the snapshot of an interrupted start");
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Checks that no acknowledged commit is lost, completes the database and the index, and starts a new journal.
fn recover(config: &SledConfig, tree: Tree) -> Result<Parts, OpenError> {
    let dir = config.dir.as_path();
    let accepts_loss = dir.join(ACCEPT_LOSS).exists();
    if tree.0.is_empty() && journal::was_written(dir) && !accepts_loss {
        return Err(corrupt(dir)(
            "the journal has commits, but the database is missing or empty",
        ));
    }
    check_format(dir, &tree)?;
    let is_converting = tree.get(conversion::CONVERTING).map_err(corrupt(dir))?.is_some();
    let checkpoint = read_checkpoint(dir, &tree)?;
    let journal = checkpoint.journal.map(|journal| Recovered::read(dir, journal.id));
    let journal = journal
        .transpose()
        .map_err(files(dir, "read the journal"))?
        .unwrap_or_default();
    let (mut witness, acknowledged) =
        Witness::open(&dir.join(WITNESS)).map_err(files(dir, "open the witness"))?;
    if acknowledged == 0 && !journal.commits.is_empty() {
        tracing::warn!("the witness is missing or empty, so an older copy of the journal cannot be detected");
    }
    match check_complete(dir, &checkpoint, &journal, acknowledged) {
        Err(error) if accepts_loss => {
            tracing::warn!(%error, "opening the ledger because {ACCEPT_LOSS} exists")
        }
        checked => checked?,
    }

    let barrier = make_durable(&dir.join(DATABASE), &tree).map_err(files(dir, "sync the database"))?;
    let mut database = Database::new(tree, barrier, checkpoint, config);
    if is_converting {
        conversion::convert(&mut database).map_err(files(dir, "convert the ledger"))?;
    }
    let rows = recovery::recover(&mut database, &journal, config).map_err(unrecoverable(dir))?;
    let position = database.checkpoint.position;
    if position.commit != acknowledged {
        witness
            .reset(position.commit)
            .map_err(files(dir, "write the witness"))?;
    }
    if accepts_loss {
        fs::remove_file(dir.join(ACCEPT_LOSS)).map_err(files(dir, "remove accept-loss"))?;
    }

    let id = random_id().map_err(files(dir, "create the journal"))?;
    let journal = Journal::create(dir, id, position.digest).map_err(files(dir, "create the journal"))?;
    permissions::restrict(dir);
    database.set_journal(Some(id)).map_err(unrecoverable(dir))?;
    Ok((rows, database, journal, witness))
}

/// A database without a checkpoint gets a random digest, which no index has.
fn read_checkpoint(dir: &Path, tree: &Tree) -> Result<Checkpoint, OpenError> {
    if let Some(checkpoint) = Checkpoint::read(tree).map_err(corrupt(dir))? {
        return Ok(checkpoint);
    }
    let position = Position {
        commit: tree.head().map_err(corrupt(dir))?.unwrap_or_default().commits,
        digest: random_id().map_err(files(dir, "create the journal"))?,
    };
    Ok(Checkpoint {
        position,
        journal: None,
    })
}

fn check_complete(
    dir: &Path,
    checkpoint: &Checkpoint,
    journal: &Recovered,
    acknowledged: u64,
) -> Result<(), OpenError> {
    let (dir, found) = (
        dir.to_owned(),
        recovery::last_position(checkpoint, journal).commit,
    );
    match recovery::journal_problem(checkpoint, journal, acknowledged) {
        Some(problem) => Err(OpenError::Journal { dir, problem }),
        None if found < acknowledged => Err(OpenError::LostCommits {
            dir,
            found,
            acknowledged,
        }),
        None => Ok(()),
    }
}

/// Syncs what sled has recovered, and the format row.
fn make_durable(database: &Path, tree: &Tree) -> Result<Barrier, Cause> {
    let mut barrier = Barrier::open(database)?;
    barrier.sync_names(database)?;
    LogHold::new(&tree.0, Protections::ALL).drain()?;
    barrier.wait(&tree.0, || Ok(()))?;
    Ok(barrier)
}

fn unrecoverable(dir: &Path) -> impl FnOnce(StorageFailure) -> OpenError {
    move |failure| match failure.is_of_one_request() {
        true => corrupt(dir)(failure),
        false => files(dir, "recover the ledger")(failure),
    }
}

fn lock(dir: &Path) -> Result<Lock, OpenError> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(dir.join(LOCK))
        .map_err(files(dir, "open the lock"))?;
    for _ in 0..LOCK_TRIES {
        match file.try_lock() {
            Ok(()) => return Ok(Lock(file)),
            Err(TryLockError::WouldBlock) => thread::park_timeout(LOCK_PAUSE),
            Err(TryLockError::Error(source)) => return Err(files(dir, "lock the directory")(source)),
        }
    }
    Err(OpenError::InUse { dir: dir.to_owned() })
}

/// Opens sled, waiting briefly for its lock. A panic over damaged files is caught.
fn open_sled(config: &SledConfig, database: &Path) -> Result<::sled::Db, OpenError> {
    let dir = config.dir.as_path();
    for _ in 0..LOCK_TRIES {
        let sled = ::sled::Config::new()
            .path(database)
            .segment_size(config.segment_bytes)
            .cache_capacity(config.cache_log_bytes())
            // The barrier flushes. A flusher of sled's own would log failed syncs and carry on.
            .flush_every_ms(None)
            .use_compression(false)
            .print_profile_on_drop(false);
        let opened = catch_unwind(AssertUnwindSafe(|| sled.open()));
        match opened.map_err(|panic| corrupt(dir)(panic_text(&*panic)))? {
            Err(error) if is_locked(&error) => thread::park_timeout(LOCK_PAUSE),
            Err(::sled::Error::Io(source)) if source.kind() != io::ErrorKind::UnexpectedEof => {
                return Err(files(dir, "open the database")(source));
            }
            opened => return opened.map_err(corrupt(dir)),
        }
    }
    Err(OpenError::InUse { dir: dir.to_owned() })
}

fn is_locked(error: &::sled::Error) -> bool {
    matches!(error, ::sled::Error::Io(error) if error.to_string().starts_with("could not acquire lock"))
}

pub(super) fn panic_text(panic: &(dyn Any + Send)) -> String {
    panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()))
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

/// Marks an empty database with the format, begins the conversion of an older one, and refuses any other.
fn check_format(dir: &Path, rows: &Tree) -> Result<(), OpenError> {
    let row = |format: u32| (FORMAT_KEY.to_vec(), Some(format.to_be_bytes().to_vec()));
    match rows.get(FORMAT_KEY).map_err(corrupt(dir))? {
        Some(bytes) => {
            let bytes = (*bytes)
                .try_into()
                .map_err(|_| corrupt(dir)("the format row is not a number"))?;
            match u32::from_be_bytes(bytes) {
                CONVERTED_FORMAT..=FORMAT => Ok(()),
                OLDEST_FORMAT..CONVERTED_FORMAT => rows
                    .apply(
                        [
                            row(CONVERTED_FORMAT),
                            (conversion::CONVERTING.to_vec(), Some(Vec::new())),
                        ]
                        .into(),
                    )
                    .map_err(files(dir, "write the format")),
                found => Err(OpenError::Format {
                    dir: dir.to_owned(),
                    found,
                    known: FORMAT,
                }),
            }
        }
        None if rows.scan(&[], None, 1).map_err(corrupt(dir))?.is_empty() => rows
            .apply([row(FORMAT)].into())
            .map_err(files(dir, "write the format")),
        None => Err(corrupt(dir)("the format row is missing")),
    }
}

pub(super) fn files<E: Into<Cause>>(dir: &Path, action: &'static str) -> impl FnOnce(E) -> OpenError {
    move |source| OpenError::Files {
        dir: dir.to_owned(),
        action,
        source: source.into(),
    }
}

fn corrupt<E: Into<Cause>>(dir: &Path) -> impl FnOnce(E) -> OpenError {
    move |source| OpenError::Corrupt {
        dir: dir.to_owned(),
        source: source.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_directory_is_free_while_a_forked_child_still_has_its_descriptor() {
        let dir = tempfile::tempdir().unwrap();
        let held = lock(dir.path()).unwrap();
        let _of_the_child = held.0.try_clone().unwrap();
        assert!(matches!(lock(dir.path()), Err(OpenError::InUse { .. })));
        drop(held);
        lock(dir.path()).unwrap();
    }
}
