//! Tells what a restart would find on the disk, which neither an open handle nor the page cache shows.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read as _, Seek as _};
#[cfg(target_os = "linux")]
use std::os::fd::AsFd;
use std::path::Path;

#[cfg(target_os = "linux")]
use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};

/// Whether `path` still names this open file.
pub(super) fn is_in_place(file: &File, path: &Path) -> io::Result<bool> {
    Inode::of(file)?.is_at(path)
}

/// Identifies a file for as long as it is open. After that, a new file can get the same numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Inode {
    device: u64,
    number: u64,
}

impl Inode {
    pub(super) fn of(file: &File) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if let Some(inode) = Self::without_times(file, Path::new(""), AtFlags::EMPTY_PATH)? {
            return Ok(inode);
        }
        Ok(Self::in_metadata(&file.metadata()?))
    }

    fn at(path: &Path) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if let Some(inode) = Self::without_times(CWD, path, AtFlags::empty())? {
            return Ok(inode);
        }
        Ok(Self::in_metadata(&path.metadata()?))
    }

    /// Whether `path` names this file.
    pub(super) fn is_at(self, path: &Path) -> io::Result<bool> {
        match Self::at(path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(false),
            named => Ok(named? == self),
        }
    }

    /// Once a file's times have been read, its next write updates them, which slows the sync.
    #[cfg(target_os = "linux")]
    fn without_times(base: impl AsFd, path: &Path, flags: AtFlags) -> io::Result<Option<Self>> {
        match statx(base, path, flags, StatxFlags::INO) {
            Ok(found) => Ok(Some(Self {
                device: makedev(found.stx_dev_major, found.stx_dev_minor),
                number: found.stx_ino,
            })),
            // An old kernel, or a filter of system calls.
            Err(rustix::io::Errno::NOSYS) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    #[cfg(unix)]
    fn in_metadata(metadata: &Metadata) -> Self {
        use std::os::unix::fs::MetadataExt as _;

        Self {
            device: metadata.dev(),
            number: metadata.ino(),
        }
    }

    /// Here all files look alike, so only a missing one is noticed.
    #[cfg(not(unix))]
    const fn in_metadata(_metadata: &Metadata) -> Self {
        Self { device: 0, number: 0 }
    }
}

/// Drops the file's synced pages from the page cache, so that the next read goes to the disk.
#[cfg(target_os = "linux")]
pub(super) fn evict(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn evict(_file: &File) -> io::Result<()> {
    Ok(())
}

/// Reads up to `len` bytes at the start of the file from the disk. This moves the file's cursor.
pub(super) fn read_start(mut file: &File, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    evict(file)?;
    file.rewind()?;
    file.take(len).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_open_file_is_found_only_under_its_current_name() {
        let dir = tempfile::tempdir().unwrap();
        let (path, moved) = (dir.path().join("first"), dir.path().join("moved"));
        let file = File::create(&path).unwrap();
        let inode = Inode::of(&file).unwrap();
        assert_eq!(inode, Inode::in_metadata(&file.metadata().unwrap()));
        assert!(inode.is_at(&path).unwrap());
        assert!(!inode.is_at(&path.join("below-a-file")).unwrap());

        fs::rename(&path, &moved).unwrap();
        assert!(inode.is_at(&moved).unwrap());
        assert!(!inode.is_at(&path).unwrap());

        fs::remove_file(&moved).unwrap();
        fs::write(&moved, "").unwrap();
        assert!(!inode.is_at(&moved).unwrap());
    }
}
