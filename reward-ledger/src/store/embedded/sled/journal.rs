//! The journal: makes a commit durable with one write and one sync, until a checkpoint has stored it in sled.
//!
//! Two files take turns. One receives commits while those of the other are checkpointed, and then the other is written
//! again from its start. Files grow by zero-filled steps, so that a sync rarely has to write their length.
//!
//! A file starts with the journal's id, which is new at each start. A record consists of that id, its digest, its commit
//! number, the previous commit's digest and the length of its body (8 bytes each, big-endian), and the body. The digest is
//! the XXH3 hash of everything after it, so it identifies the ledger's whole history.
//!
//! The journal exists because a durable commit of sled ends four buffers and wakes all of its threads.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use lease_process::directory::sync_directory;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::damage::is_bad_block;
use super::on_disk::{self, Inode};
use super::permissions::create_private_file;
use super::positioned::write_at;

pub(super) const JOURNAL_FILES: [&str; 2] = ["journal-0", "journal-1"];
const ID_BYTES: u64 = 8;
const RECORD_HEADER_BYTES: usize = 40;
const GROWTH_BYTES: usize = if cfg!(test) { 8 * 1_024 } else { 256 * 1_024 };

/// The state of a ledger after a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) commit: u64,
    pub(super) digest: u64,
}

#[derive(Debug, Clone)]
pub(super) struct Commit {
    pub(super) position: Position,
    pub(super) previous_digest: u64,
    /// A [block](super::block) of the stored rows that changed.
    pub(super) body: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Journal {
    id: u64,
    digest: u64,
    current: JournalFile,
    other: JournalFile,
    /// Where the next record goes in the current file.
    offset: u64,
    /// The commits in the current file.
    commits: Vec<Commit>,
}

#[derive(Debug)]
struct JournalFile {
    path: PathBuf,
    file: File,
    inode: Inode,
    len: u64,
}

impl Journal {
    /// Replaces the journal in `dir` with an empty one, which continues after `digest`.
    pub(super) fn create(dir: &Path, id: u64, digest: u64) -> io::Result<Self> {
        let [current, other] = JOURNAL_FILES.map(|name| -> io::Result<_> {
            let path = dir.join(name);
            let mut file = create_private_file(&path)?;
            file.write_all(&id.to_be_bytes())?;
            file.sync_all()?;
            Ok(JournalFile {
                path,
                inode: Inode::of(&file)?,
                file,
                len: ID_BYTES,
            })
        });
        sync_directory(dir)?;
        Ok(Self {
            id,
            digest,
            current: current?,
            other: other?,
            offset: ID_BYTES,
            commits: Vec::new(),
        })
    }

    /// Writes a commit, which is durable after [`Journal::sync`].
    pub(super) fn append(&mut self, commit: u64, body: Vec<u8>) -> io::Result<()> {
        let header = [commit, self.digest, body.len() as u64].map(u64::to_be_bytes);
        let hashed = [header.as_flattened(), &body].concat();
        let digest = XxHash3_64::oneshot(&hashed);
        let record = [[self.id, digest].map(u64::to_be_bytes).as_flattened(), &hashed].concat();

        let JournalFile { file, len, .. } = &mut self.current;
        write_at(file, &record, self.offset)?;
        self.offset += record.len() as u64;
        if self.offset > *len {
            write_at(file, &vec![0; GROWTH_BYTES], self.offset)?;
            *len = self.offset + GROWTH_BYTES as u64;
        }
        self.commits.push(Commit {
            position: Position { commit, digest },
            previous_digest: self.digest,
            body,
        });
        self.digest = digest;
        Ok(())
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.current.file.sync_data()
    }

    /// Whether a restart would find the file that receives the commits. An error means no, because a directory that another
    /// user has put in this one's place may be unreadable.
    pub(super) fn is_in_place(&self) -> bool {
        let JournalFile { inode, path, .. } = &self.current;
        inode
            .is_at(path)
            .inspect_err(|error| tracing::error!(%error, "cannot look up the journal"))
            .unwrap_or(false)
    }

    /// Describes a file in which a start would not find the id, or a commit that no checkpoint has taken.
    pub(super) fn find_lost_file(&self) -> io::Result<Option<String>> {
        for (own, len, commits) in [
            (&self.current, self.offset, self.commits.as_slice()),
            (&self.other, ID_BYTES, &[]),
        ] {
            let path = &own.path;
            if !own.inode.is_at(path)? {
                return Ok(Some(format!("{} was deleted or replaced", path.display())));
            }
            match on_disk::read_start(&own.file, len) {
                Ok(bytes) if after_records(&bytes, self.id, commits).is_some() => {}
                Err(error) if !is_bad_block(&error) => return Err(error),
                Ok(_) | Err(_) => return Ok(Some(format!("{} is corrupt", path.display()))),
            }
        }
        Ok(None)
    }

    /// The bytes of the commits in the current file.
    pub(super) const fn size(&self) -> u64 {
        self.offset - ID_BYTES
    }

    /// Continues in the other file, whose checkpoint must have finished. Returns the commits for the next checkpoint.
    pub(super) fn switch(&mut self) -> Vec<Commit> {
        std::mem::swap(&mut self.current, &mut self.other);
        self.offset = ID_BYTES;
        std::mem::take(&mut self.commits)
    }
}

/// The rest of a file, if it starts with `id` and the records of these commits.
fn after_records<'a>(file: &'a [u8], id: u64, commits: &[Commit]) -> Option<&'a [u8]> {
    let id = id.to_be_bytes();
    commits.iter().try_fold(file.strip_prefix(&id)?, |rest, commit| {
        read_record(rest.strip_prefix(&id)?).filter(|found| found.position == commit.position)?;
        rest.get(RECORD_HEADER_BYTES + commit.body.len()..)
    })
}

/// Whether the last journal in `dir` received a commit.
pub(super) fn was_written(dir: &Path) -> bool {
    JOURNAL_FILES
        .iter()
        .any(|name| dir.join(name).metadata().is_ok_and(|file| file.len() > ID_BYTES))
}

/// What the files hold of one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Recovered {
    /// `None` if no file has one.
    pub(super) id: Option<u64>,
    /// All intact records, in order. There can be gaps.
    pub(super) commits: Vec<Commit>,
    /// Why a file is not part of this journal.
    pub(super) problem: Option<String>,
}

impl Recovered {
    /// Reads the journal whose id is at the start of the files. If their ids differ, it takes the one with more commits.
    ///
    /// A closed ledger needs no journal, so a file that cannot be read counts as missing.
    pub(super) fn read_latest(dir: &Path) -> Self {
        let files = JOURNAL_FILES.map(|name| fs::read(dir.join(name)).ok());
        let ids = files.iter().filter_map(|bytes| bytes.as_ref()?.first_chunk());
        let mut ids = Vec::from_iter(ids.map(|id| u64::from_be_bytes(*id)));
        ids.dedup();
        // No journal has this id, and a search for it would stop at every byte of the padding.
        ids.retain(|id| *id != 0);
        let journals = ids.into_iter().map(|id| Self::find(&files, id));
        let latest = journals.max_by_key(|journal| journal.commits.len());
        latest.unwrap_or_else(|| Self {
            problem: Some("the journal is missing".to_owned()),
            ..Self::default()
        })
    }

    pub(super) fn read(dir: &Path, id: u64) -> io::Result<Self> {
        Ok(Self::find(&read_files(dir)?, id))
    }

    fn find(files: &[Option<Vec<u8>>], id: u64) -> Self {
        let mut found = Self {
            id: Some(id),
            ..Self::default()
        };
        let id = id.to_be_bytes();
        for (name, bytes) in JOURNAL_FILES.into_iter().zip(files) {
            let Some(bytes) = bytes else {
                found.problem = Some(format!("{name} is missing"));
                continue;
            };
            if !bytes.starts_with(&id) {
                found.problem = Some(format!(
                    "{name} is corrupt, or is not from the same time as the database"
                ));
            }
            // Searching for the id also finds the records behind a corrupt one.
            let starts = (0..bytes.len()).filter_map(|offset| bytes.get(offset..)?.strip_prefix(&id));
            found.commits.extend(starts.filter_map(read_record));
        }
        found.commits.sort_by_key(|commit| commit.position.commit);
        found
    }

    /// Whether both files belong to the journal with this id.
    pub(super) fn is_intact(&self, id: u64) -> bool {
        self.id == Some(id) && self.problem.is_none()
    }

    /// The number of the newest commit, or 0.
    pub(super) fn last_commit(&self) -> u64 {
        self.commits.last().map_or(0, |last| last.position.commit)
    }

    /// Whether a commit has this digest or follows it.
    pub(super) fn has_digest(&self, digest: u64) -> bool {
        let mut commits = self.commits.iter();
        commits.any(|commit| commit.position.digest == digest || commit.previous_digest == digest)
    }

    /// The unbroken sequence of commits that follows `digest`.
    pub(super) fn after(&self, digest: u64) -> &[Commit] {
        let first = self
            .commits
            .iter()
            .position(|commit| commit.previous_digest == digest);
        let (_, rest) = self.commits.split_at(first.unwrap_or(self.commits.len()));
        let mut sequences = rest.chunk_by(|one, next| one.position.digest == next.previous_digest);
        sequences.next().unwrap_or_default()
    }
}

/// The contents of [`JOURNAL_FILES`]. `None` is a missing file.
fn read_files(dir: &Path) -> io::Result<Vec<Option<Vec<u8>>>> {
    let read = |name| match fs::read(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if is_bad_block(&error) => Ok(Some(Vec::new())),
        bytes => bytes.map(Some),
    };
    JOURNAL_FILES.into_iter().map(read).collect()
}

/// Reads a record from the bytes after its id.
fn read_record(bytes: &[u8]) -> Option<Commit> {
    let (digest, hashed) = bytes.split_first_chunk()?;
    let header: &[[u8; 8]; 3] = hashed.as_chunks().0.first_chunk()?;
    let [commit, previous_digest, len] = header.map(u64::from_be_bytes);
    let body = hashed
        .get(size_of_val(header)..)?
        .get(..usize::try_from(len).ok()?)?;
    let hashed = hashed.get(..size_of_val(header) + body.len())?;
    let digest = u64::from_be_bytes(*digest);
    (XxHash3_64::oneshot(hashed) == digest).then(|| Commit {
        position: Position { commit, digest },
        previous_digest,
        body: body.to_vec(),
    })
}
