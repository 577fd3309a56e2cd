//! Tests of the server binary as a separate process, with real sockets and files.
//!
//! Each file covers one subject, and each test starts the nodes that it needs. Every wait has a deadline, and a node
//! never outlives its test.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    reason = "in a test, a panic is the failure of the test, and any other reply is one"
)]

mod access;
mod acl;
mod admin;
mod admin_client;
mod cases;
mod collections;
mod connections;
mod damage;
mod dashboard;
mod decoder;
mod deploy;
mod differential;
mod fence;
mod first_release;
mod hostile;
mod keys;
mod keyspace;
mod kills;
mod later_releases;
mod leases;
mod ledger_pages;
mod limits;
mod locks;
mod overload;
mod pipelines;
mod plain_text;
mod pubsub;
mod quotas;
mod refusals;
mod released_data;
mod rust_guide;
mod saved_files;
mod scripts;
mod second_release;
mod sessions;
mod settings;
mod start;
mod stop;
mod storage;
mod tls;
mod transactions;
mod users;
mod waits;
