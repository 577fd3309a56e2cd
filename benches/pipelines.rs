//! Shorthand for `cargo bench -p benches --bench comparison -- --row pipelines`.

use std::path::Path;
use std::process::ExitCode;

use benches::Error;
use benches::comparison::options::Options;
use benches::comparison::run;
use clap::Parser as _;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<ExitCode, Error> {
    let options = Options::parse_from(std::env::args().chain(["--row=pipelines".to_owned()]));
    run::main(&options, Path::new(env!("CARGO_TARGET_TMPDIR")))
}
