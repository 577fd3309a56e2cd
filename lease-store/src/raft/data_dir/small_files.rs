//! The metadata files: lines of text, of which the last is the checksum of the others.
//!
//! One is changed by writing and syncing a new file, renaming it over the old one, and syncing the directory.

use std::io::{Read as _, Write as _};
use std::path::Path;

use super::{DataDirError, io_error};
use crate::disk::crash_point::CrashPoint;
use crate::disk::folder::{Access, Folder};

/// The size limit of a metadata file.
pub(super) const SMALL_FILE_BYTES_MAX: u64 = 4_096;

/// Reads a numeric field from the `text` of the file at `path`.
pub(super) fn number(path: &Path, text: &str, name: &str, radix: u32) -> Result<u64, DataDirError> {
    let number = field(text, name).and_then(|value| u64::from_str_radix(value, radix).ok());
    number.ok_or_else(|| DataDirError::Damaged { path: path.into() })
}

pub(super) fn field<'text>(text: &'text str, name: &str) -> Option<&'text str> {
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
}

pub(super) fn has_small(dir: &Folder, name: &str) -> bool {
    dir.has(name).unwrap_or(false)
}

/// Returns the lines before the checksum.
pub(super) fn read_small(dir: &Folder, name: &str) -> Result<String, DataDirError> {
    let path = dir.path().join(name);
    let mut bytes = Vec::new();
    let file = dir.file(name, Access::Read);
    let read = file.and_then(|file| file.take(SMALL_FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|source| io_error("read", &path, source))?;
    let text = String::from_utf8(bytes).ok();
    let checked = text.as_deref().and_then(|text| text.rsplit_once("checksum "));
    match checked {
        Some((body, sum)) if sum == format!("{:08x}\n", crc32fast::hash(body.as_bytes())) => {
            Ok(body.to_owned())
        }
        _ => Err(DataDirError::Damaged { path }),
    }
}

pub(super) fn write_small(dir: &Folder, name: &str, body: &str) -> Result<(), DataDirError> {
    let draft = format!("{name}.new");
    let path = dir.path().join(&draft);
    let text = format!("{body}checksum {:08x}\n", crc32fast::hash(body.as_bytes()));
    let written = dir.file(&draft, Access::Truncate).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(|source| io_error("write", &path, source))?;
    CrashPoint::NoteSynced.pass();
    dir.rename(&draft, name)
        .map_err(|source| io_error("rename", &path, source))?;
    CrashPoint::NoteRenamed.pass();
    dir.sync().map_err(|source| io_error("sync", dir.path(), source))
}
