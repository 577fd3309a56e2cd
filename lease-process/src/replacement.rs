//! The permissions of a file that replaces another.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

/// Gives `draft`, a private file, the mode, ACL, group and owner of the file at `destination`, if there is one.
///
/// What is not permitted is logged. No step opens the draft to anyone who cannot read `destination`.
pub fn keep_permissions(draft: &File, destination: &Path) {
    let Some(old) = fs::metadata(destination).ok().filter(Metadata::is_file) else {
        return;
    };
    let file = destination.display();
    let group = fchown(draft, None, Some(old.gid()));
    let mode = acl::read(destination).and_then(|acl| {
        let (mode, acl) = match (&group, acl) {
            (Ok(()), acl) => (old.mode() & 0o777, acl),
            (Err(_), None) => (for_another_group(old.mode()), None),
            (Err(_), Some(_)) => (old.mode() & 0o700, None),
        };
        acl::write(draft, acl.as_deref())?;
        draft.set_permissions(Permissions::from_mode(mode))
    });
    // Last, because only the owner may change the mode.
    let owner = fchown(draft, Some(old.uid()), None);
    if let Err(error) = group {
        tracing::warn!(%file, group = old.gid(), %error, "cannot keep the file's group, which loses its access");
    }
    if let Err(error) = mode {
        tracing::warn!(%file, %error, "cannot keep the file's mode");
    }
    if let Err(error) = owner {
        tracing::warn!(%file, owner = old.uid(), %error, "cannot keep the file's owner");
    }
}

/// Users move between the group and the others, so each class keeps only what both had.
const fn for_another_group(mode: u32) -> u32 {
    let shared = (mode >> 3) & mode & 0o7;
    (mode & 0o700) | (shared << 3) | shared
}

/// With an ACL, the group's bits of the mode are only a mask. The mode alone would give them to the whole group.
#[cfg(target_os = "linux")]
mod acl {
    use rustix::fs::{XattrFlags, fremovexattr, fsetxattr, getxattr};
    use rustix::io::Errno;

    use super::{File, Path, io};

    const NAME: &str = "system.posix_acl_access";
    /// Linux's limit for an extended attribute.
    const BYTES_MAX: usize = 65_536;

    pub(super) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
        let mut acl = vec![0; BYTES_MAX];
        match getxattr(path, NAME, acl.as_mut_slice()) {
            Ok(length) => acl.truncate(length),
            Err(Errno::NODATA | Errno::NOTSUP) => return Ok(None),
            Err(error) => return Err(error.into()),
        }
        Ok(Some(acl))
    }

    /// `None` removes the ACL that the file has inherited from its directory.
    pub(super) fn write(file: &File, acl: Option<&[u8]>) -> io::Result<()> {
        match acl {
            Some(acl) => Ok(fsetxattr(file, NAME, acl, XattrFlags::empty())?),
            None => match fremovexattr(file, NAME) {
                Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
                removed => Ok(removed?),
            },
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod acl {
    use super::{File, Path, io};

    pub(super) fn read(_: &Path) -> io::Result<Option<Vec<u8>>> {
        Ok(None)
    }

    pub(super) fn write(_: &File, _: Option<&[u8]>) -> io::Result<()> {
        Ok(())
    }
}
