//! Enables every feature of `syn` that the workspace's procedural macros use.
//!
//! Each set of those features rebuilds the macros and all crates that use them, so `scripts/verify` selects this package
//! beside the one that it checks. The checked package's own dependencies gain no feature.
