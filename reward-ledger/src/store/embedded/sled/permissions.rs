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
    options.write(true).create_new(true).open(path)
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
    use std::fs::{self, Metadata, Permissions};
    use std::io;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
    use std::path::Path;

    use super::super::directory::{DATABASE, LOCK, WITNESS};
    use super::super::index::INDEX;
    use super::super::journal::JOURNAL_FILES;

    const ROOT: u32 = 0;

    pub(super) fn restrict(dir: &Path) -> io::Result<()> {
        // If root created the database, as an import does, the owner is that of the directory.
        let database = fs::metadata(dir.join(DATABASE))?;
        let owner = match database.uid() {
            ROOT => fs::metadata(dir)?,
            _ => database,
        };
        let mut names = [DATABASE, INDEX, LOCK, WITNESS].into_iter().chain(JOURNAL_FILES);
        names.try_for_each(|name| restrict_if_present(&dir.join(name), &owner))
    }

    /// A merge can remove a file at any time.
    fn restrict_if_present(path: &Path, owner: &Metadata) -> io::Result<()> {
        match restrict_tree(path, owner) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn restrict_tree(path: &Path, owner: &Metadata) -> io::Result<()> {
        let found = fs::symlink_metadata(path)?;
        // A link may lead to a file that is not the ledger's.
        if found.is_symlink() || (found.is_file() && found.nlink() > 1) {
            return Ok(());
        }
        if found.mode() & 0o077 != 0 {
            fs::set_permissions(path, Permissions::from_mode(found.mode() & !0o077))?;
        }
        if found.uid() == ROOT && owner.uid() != ROOT {
            lchown(path, Some(owner.uid()), Some(owner.gid()))?;
        }
        if found.is_dir() {
            fs::read_dir(path)?.try_for_each(|entry| restrict_if_present(&entry?.path(), owner))?;
        }
        Ok(())
    }
}
