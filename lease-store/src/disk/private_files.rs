//! Data files hold owner ids and values, so only their user may access them.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// Options that open a file for writing, and create it with mode 0600 if asked to.
pub(crate) fn options() -> OpenOptions {
    let mut options = File::options();
    options.write(true).mode(0o600);
    options
}

/// [`File::create`] with mode 0600.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    options().create(true).truncate(true).open(path)
}

/// A builder for directories with mode 0700.
pub(crate) fn directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

/// Removes group and other access. Some volumes do not allow that, which is no reason to refuse to start.
pub(crate) fn restrict(path: &Path) {
    let restricted = fs::metadata(path).and_then(|found| match found.permissions().mode() {
        mode if mode & 0o077 == 0 => Ok(()),
        mode => fs::set_permissions(path, Permissions::from_mode(mode & !0o077)),
    });
    if let Err(error) = restricted {
        tracing::warn!(path = %path.display(), %error, "cannot restrict permissions; other users may read the data");
    }
}
