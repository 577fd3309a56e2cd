//! The commands `export`, `verify` and `import`.

mod backups;
pub(crate) mod import;
