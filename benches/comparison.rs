//! Compares lease-store with Redis and etcd: `cargo bench -p benches --bench comparison [-- --help]`.

use std::path::Path;
use std::process::ExitCode;

use benches::Error;
use benches::comparison::options::Options;
use benches::comparison::run;
use clap::Parser as _;

/// As in the server, for the embedded store.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<ExitCode, Error> {
    run::main(&Options::parse(), Path::new(env!("CARGO_TARGET_TMPDIR")))
}
