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
use super::hold::LogHold;
use super::receipts::Receipts;
use super::rows::SledRows;
use super::startup;
use super::tree::Tree;
use super::witness::Witness;
use crate::core::Protections;
use crate::error::{Cause, OpenError};
use crate::store::schema::{Row, Tables as _};

/// The folder of the database, within that of the ledger.
pub(super) const DATABASE: &str = "sled";
/// The format of the rows: their keys and which there are. Each record has a version of its own besides.
const FORMAT: u32 = 5;
/// Replaces [`FORMAT`] when a setting or a payment's details are first stored, which older versions cannot read.
const FORMAT_WITH_SETTINGS: u32 = 6;
/// Replaces either when a spend is first stored, or the ledger starts to keep balances.
const FORMAT_WITH_SPENDS: u32 = 7;
pub(super) const FORMAT_KEY: &[u8] = b"mformat";
/// The oldest format that is converted when it is opened.
const OLDEST_FORMAT: u32 = 2;
/// sled's own threads may hold its file for a moment after the ledger that used it is closed.
const SLED_LOCK_TRIES: u32 = 200;
const SLED_LOCK_PAUSE: Duration = Duration::from_millis(10);

/// An open directory, held until the lock is dropped.
#[derive(Debug)]
pub(super) struct Opened {
    pub(super) rows: SledRows,
    pub(super) barrier: Barrier,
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
    create_private(&database).map_err(files(dir, "create the directory"))?;
    let lock = lock(dir)?;
    Barrier::settle(&database).map_err(files(dir, "sync the database"))?;
    remove_torn_snapshots(&database).map_err(files(dir, "remove an unfinished snapshot"))?;
    let (witness, acknowledged) =
        Witness::open(&dir.join("witness")).map_err(files(dir, "open the witness"))?;
    let receipts = Receipts::create(dir).map_err(files(dir, "create the receipt cache"))?;
    let mut rows = SledRows::new(open_sled(config, &database)?, receipts);
    #[cfg(unix)]
    if let Err(error) = restrict(dir) {
        tracing::warn!(dir = %dir.display(), %error, "cannot restrict permissions; other users may read the ledger");
    }
    // sled can panic over a damaged page. The log may then be held, so that dropping sled would wait for ever.
    let checked = catch_unwind(AssertUnwindSafe(|| {
        check_and_sync(dir, &database, &mut rows, acknowledged)
    }));
    let error = match checked {
        Ok(Ok(barrier)) => {
            return Ok(Opened {
                rows,
                barrier,
                witness,
                lock,
            });
        }
        // After a storage error sled must not be dropped: it would sync again, and panic if that fails too.
        Ok(Err(error @ OpenError::Files { .. })) => error,
        Ok(Err(error)) => return Err(error),
        Err(panic) => corrupt(dir)(panic_text(&*panic)),
    };
    mem::forget(rows);
    Err(error)
}

fn create_private(database: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(database)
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

/// Removes group and other access from the ledger's files. sled has no setting for file modes, so files that it creates
/// later are protected by their directory.
#[cfg(unix)]
fn restrict(dir: &Path) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    let ours = [DATABASE, "lock", "witness"].map(|name| Ok(dir.join(name)));
    let sleds = fs::read_dir(dir.join(DATABASE))?.map(|entry| entry.map(|entry| entry.path()));
    for path in ours.into_iter().chain(sleds) {
        let path = path?;
        let mode = fs::metadata(&path)?.permissions().mode();
        fs::set_permissions(path, fs::Permissions::from_mode(mode & !0o077))?;
    }
    Ok(())
}

/// Checks what recovery found, and makes it durable: it is about to be answered with.
fn check_and_sync(
    dir: &Path,
    database: &Path,
    rows: &mut SledRows,
    acknowledged: u64,
) -> Result<Barrier, OpenError> {
    let mut barrier = Barrier::open(database).map_err(files(dir, "open the database file"))?;
    check_format(dir, rows.tree())?;
    let found = rows.head().map_err(corrupt(dir))?.unwrap_or_default().commits;
    if found < acknowledged {
        return Err(OpenError::LostCommits {
            dir: dir.to_owned(),
            found,
            acknowledged,
        });
    }
    barrier
        .sync_names(database)
        .map_err(files(dir, "sync the database"))?;
    // The format row may still be unwritten, and no watchdog runs yet.
    LogHold::new(rows.db(), Protections::ALL)
        .drain()
        .map_err(files(dir, "sync the database"))?;
    barrier
        .wait(rows.db(), |_| Ok(()))
        .map_err(files(dir, "sync the database"))?;
    startup::convert(rows, &mut barrier).map_err(files(dir, "convert the ledger"))?;
    startup::load(rows, &mut barrier).map_err(|failure| match failure.is_of_one_request() {
        true => corrupt(dir)(failure),
        false => files(dir, "read the ledger")(failure),
    })?;
    Ok(barrier)
}

fn lock(dir: &Path) -> Result<Lock, OpenError> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(dir.join("lock"))
        .map_err(files(dir, "open the lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(OpenError::InUse { dir: dir.to_owned() }),
        Err(TryLockError::Error(source)) => Err(files(dir, "lock the directory")(source)),
    }
}

/// Opens sled, waiting briefly for its lock. A panic over damaged files is caught.
fn open_sled(config: &SledConfig, database: &Path) -> Result<::sled::Db, OpenError> {
    let dir = config.dir.as_path();
    for _ in 0..SLED_LOCK_TRIES {
        let sled = ::sled::Config::new()
            .path(database)
            .segment_size(config.segment_bytes)
            .cache_capacity(config.cache_log_bytes())
            // The writer flushes. A flusher of sled's own would log failed syncs and carry on.
            .flush_every_ms(None)
            .use_compression(false)
            .print_profile_on_drop(false);
        let opened = catch_unwind(AssertUnwindSafe(|| sled.open()));
        match opened.map_err(|panic| corrupt(dir)(panic_text(&*panic)))? {
            Err(error) if is_locked(&error) => thread::park_timeout(SLED_LOCK_PAUSE),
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

/// The format that a row requires, if [`FORMAT`] cannot hold it.
pub(super) fn format_for(row: &Row) -> Option<u32> {
    if matches!(row, Row::Claim(.., receipt) if receipt.is_spend()) {
        return Some(FORMAT_WITH_SPENDS);
    }
    if matches!(row, Row::Settings(settings) if settings.keeps_balances()) {
        return Some(FORMAT_WITH_SPENDS);
    }
    let has_details = matches!(row, Row::Payment(_, payment) if payment.details.is_some());
    (has_details || matches!(row, Row::Settings(_))).then_some(FORMAT_WITH_SETTINGS)
}

/// Marks an empty database with the format, begins the conversion of an older one, and refuses any other.
fn check_format(dir: &Path, rows: &Tree) -> Result<(), OpenError> {
    let current = (FORMAT_KEY.to_vec(), Some(FORMAT.to_be_bytes().to_vec()));
    match rows.get(FORMAT_KEY).map_err(corrupt(dir))? {
        Some(bytes) => {
            let bytes = (*bytes)
                .try_into()
                .map_err(|_| corrupt(dir)("the format row is not a number"))?;
            match u32::from_be_bytes(bytes) {
                FORMAT..=FORMAT_WITH_SPENDS => Ok(()),
                OLDEST_FORMAT..FORMAT => rows
                    .apply([current, (startup::CONVERTING.to_vec(), Some(Vec::new()))].into())
                    .map_err(files(dir, "write the format")),
                found => Err(OpenError::Format {
                    dir: dir.to_owned(),
                    found,
                    known: FORMAT_WITH_SPENDS,
                }),
            }
        }
        None if rows.scan(&[], None, 1).map_err(corrupt(dir))?.is_empty() => rows
            .apply([current].into())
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
