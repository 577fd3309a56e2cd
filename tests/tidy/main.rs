//! Tests of the repository's rules that no compiler checks: allowed imports, dependencies between packages, the
//! contents of files, and the claims of the documents.
//!
//! Each file is a group of rules, and each `#[test]` is one rule. Each rule is also run on a bad sample, to show that
//! it can fail. The tests read the working tree, and run only `cargo metadata`, which needs no network.

// Reading the working tree.
mod code;
mod finding;
mod workspace;

// The rules.
mod architecture;
mod arrows;
mod commands;
mod database_urls;
mod exports;
mod habits;
mod imports;
mod ledger_clients;
mod manifests;
mod mutants;
mod named_tests;
mod purity;
mod references;
mod sleeping;
mod walls;
