//! An open directory, through which a node creates, renames and removes all of its files.
//!
//! A path can come to lead elsewhere, as when a volume is mounted on it. Names are therefore resolved relative to the
//! open directory, so no change can reach another one. A change also fails once the path leads elsewhere, because a
//! restart would not find it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{AtFlags, Dir, Mode, OFlags};
use rustix::io::Errno;

/// An open directory. Clones share its descriptor. Every method blocks.
#[derive(Debug, Clone)]
pub(crate) struct Folder {
    path: Arc<Path>,
    handle: Arc<File>,
}

/// How a file is opened. All but [`Access::Read`] allow both reads and writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// The file must exist.
    Write,
    /// Creates the file if it is missing.
    Create,
    /// Creates or empties the file.
    Truncate,
    /// The file must not exist.
    CreateNew,
}

impl Folder {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self {
            handle: Arc::new(rustix::fs::open(path, flags, Mode::empty())?.into()),
            path: path.into(),
        })
    }

    /// The path at which it was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Fails unless the path still leads to this directory.
    pub(crate) fn check_in_place(&self) -> io::Result<()> {
        check_leads_to(&self.path, &self.handle)
    }

    pub(crate) fn has(&self, name: &str) -> io::Result<bool> {
        match rustix::fs::statat(&*self.handle, name, AtFlags::empty()) {
            Ok(_) => Ok(true),
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The names of its entries, in no particular order.
    pub(crate) fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&*self.handle)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| name != "." && name != "..");
        Ok(names)
    }

    /// Opens a file. Data files hold owner ids and values, so only its user may access a new one.
    pub(crate) fn file(&self, name: &str, access: Access) -> io::Result<File> {
        if access != Access::Read {
            self.check_in_place()?;
        }
        let flags = match access {
            Access::Read => OFlags::RDONLY,
            Access::Write => OFlags::RDWR,
            Access::Create => OFlags::RDWR | OFlags::CREATE,
            Access::Truncate => OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC,
            Access::CreateNew => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
        };
        let mode = Mode::RUSR | Mode::WUSR;
        Ok(rustix::fs::openat(&*self.handle, name, flags | OFlags::CLOEXEC, mode)?.into())
    }

    /// Creates a private subdirectory, unless it exists.
    pub(crate) fn create_folder(&self, name: &str) -> io::Result<()> {
        self.check_in_place()?;
        match rustix::fs::mkdirat(&*self.handle, name, Mode::RWXU) {
            Ok(()) | Err(Errno::EXIST) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.check_in_place()?;
        Ok(rustix::fs::renameat(&*self.handle, from, &*self.handle, to)?)
    }

    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        self.check_in_place()?;
        Ok(rustix::fs::unlinkat(&*self.handle, name, AtFlags::empty())?)
    }

    /// Makes the creation, renaming and removal of its files durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    /// Removes group and other access. Some volumes do not allow that, which is no reason to refuse to start.
    pub(crate) fn restrict(&self) {
        let mode = self.handle.metadata().map(|found| found.permissions().mode());
        let restricted = mode.and_then(|mode| match mode & 0o077 {
            0 => Ok(()),
            _ => self.handle.set_permissions(Permissions::from_mode(mode & !0o077)),
        });
        if let Err(error) = restricted {
            tracing::warn!(path = %self.path.display(), %error, "cannot restrict permissions; other users may read the data");
        }
    }
}

/// Fails unless `path` leads to the open `file`. It opens nothing, so it works without a free file descriptor.
pub(crate) fn check_leads_to(path: &Path, file: &File) -> io::Result<()> {
    let held = file.metadata()?;
    match fs::metadata(path) {
        Ok(found) if (found.dev(), found.ino()) == (held.dev(), held.ino()) => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(_) | Err(_) => Err(replaced(path)),
    }
}

pub(crate) fn replaced(path: &Path) -> io::Error {
    io::Error::other(format!("{} was deleted or replaced", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_changed_once_the_path_leads_elsewhere() {
        let root = tempfile::tempdir().unwrap();
        let [path, moved] = ["data", "moved"].map(|name| root.path().join(name));
        fs::create_dir(&path).unwrap();
        fs::write(path.join("file"), "ours").unwrap();
        let folder = Folder::open(&path).unwrap();
        fs::rename(&path, moved).unwrap();
        fs::create_dir(&path).unwrap();
        fs::write(path.join("file"), "theirs").unwrap();

        let opened = [Access::Write, Access::Create, Access::Truncate, Access::CreateNew]
            .map(|access| folder.file("file", access).map(drop));
        let changed = [
            folder.create_folder("log"),
            folder.rename("file", "other"),
            folder.remove("file"),
        ];
        for result in opened.into_iter().chain(changed) {
            let error = result.unwrap_err().to_string();
            assert!(error.contains("was deleted or replaced"), "{error}");
        }
        assert_eq!(Folder::open(&path).unwrap().names().unwrap(), ["file"]);
        assert_eq!(fs::read_to_string(path.join("file")).unwrap(), "theirs");
        let ours = folder.file("file", Access::Read).unwrap();
        assert_eq!(io::read_to_string(ours).unwrap(), "ours");
    }
}
