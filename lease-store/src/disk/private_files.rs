//! Data files hold owner ids and values, so only their user may access them.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;

/// A builder for directories with mode 0700.
pub(crate) fn directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}
