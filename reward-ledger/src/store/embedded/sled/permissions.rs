//! The ledger's files belong to the owner of its database, and nobody else can read them.

use std::fs::{self, File};
use std::io;
use std::path::Path;

pub(super) fn create_private_dir(dir: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(dir)
}

/// Creates or replaces a file. The old one may be that of an interrupted process of root.
pub(super) fn create_private_file(path: &Path) -> io::Result<File> {
    let _absent = fs::remove_file(path);
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.read(true).write(true).create_new(true).open(path)
}

/// Removes group and other access from the ledger's files, and gives those that root has created to the ledger's owner.
///
/// sled has no setting for file modes, so files that it creates later are protected by their directory.
#[cfg(unix)]
pub(super) fn restrict(dir: &Path) {
    if let Err(error) = unix::restrict(dir) {
        tracing::warn!(dir = %dir.display(), %error, "cannot restrict permissions; other users may read the ledger");
    }
}

#[cfg(not(unix))]
pub(super) fn restrict(_dir: &Path) {}

#[cfg(unix)]
mod unix {
    use std::ffi::OsStr;
    use std::fs::{self, File, Metadata, Permissions};
    use std::io;
    use std::os::unix::ffi::OsStrExt as _;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
    use std::path::Path;

    use rustix::fs::{Dir, Mode, OFlags, openat};
    use rustix::io::Errno;

    use super::super::directory::{DATABASE, LOCK, NEW_DATABASE, WITNESS};
    use super::super::index::INDEX;
    use super::super::journal::JOURNAL_FILES;

    const ROOT: u32 = 0;

    pub(super) fn restrict(dir: &Path) -> io::Result<()> {
        // Root may have repaired one copy. If it created both, as an import does, the owner is that of the directory.
        let mut copies = [DATABASE, INDEX]
            .into_iter()
            .filter_map(|name| fs::metadata(dir.join(name)).ok());
        let owner = copies.find(|copy| copy.uid() != ROOT);
        let owner = owner.map_or_else(|| fs::metadata(dir), Ok)?;
        let parent = File::open(dir)?;
        let mut names = [DATABASE, NEW_DATABASE, INDEX, LOCK, WITNESS]
            .into_iter()
            .chain(JOURNAL_FILES);
        names.try_for_each(|name| restrict_tree(&parent, name.as_ref(), &owner))
    }

    /// Skips links, which may lead to files that are not the ledger's. Each file is checked and changed through one
    /// descriptor, so that the directory's owner cannot replace it with a link in between.
    fn restrict_tree(parent: &File, name: &OsStr, owner: &Metadata) -> io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match openat(parent, name, flags, Mode::empty()) {
            // A merge can remove a file at any time.
            Err(Errno::NOENT | Errno::LOOP) => return Ok(()),
            opened => File::from(opened?),
        };
        let found = file.metadata()?;
        if !found.is_dir() && found.nlink() > 1 {
            return Ok(());
        }
        if found.mode() & 0o077 != 0 {
            file.set_permissions(Permissions::from_mode(found.mode() & !0o077))?;
        }
        if found.uid() == ROOT && owner.uid() != ROOT {
            fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
        }
        if !found.is_dir() {
            return Ok(());
        }
        for entry in Dir::read_from(&file)? {
            match entry?.file_name().to_bytes() {
                b"." | b".." => {}
                name => restrict_tree(&file, OsStr::from_bytes(name), owner)?,
            }
        }
        Ok(())
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn files_behind_links_keep_their_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("sled")).unwrap();
        let names = ["witness", "symbolic", "hard"];
        for name in names {
            fs::write(path(name), "").unwrap();
            fs::set_permissions(path(name), fs::Permissions::from_mode(0o644)).unwrap();
        }
        symlink(path("symbolic"), path("sled/symbolic")).unwrap();
        fs::hard_link(path("hard"), path("sled/hard")).unwrap();
        restrict(dir.path());
        let modes = names.map(|name| path(name).metadata().unwrap().mode() & 0o777);
        assert_eq!(modes, [0o600, 0o644, 0o644]);
    }
}
