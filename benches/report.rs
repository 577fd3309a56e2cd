//! Times a ledger's report on both stores: `cargo bench -p benches --bench report [-- --help]`.

use std::path::PathBuf;
use std::process::ExitCode;

use benches::{Error, period_report};
use clap::Parser;

/// As in the service.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Compares a month's report with a hand-written GROUP BY, and times grants on sled during it
#[derive(Parser)]
struct Options {
    /// Directory for the sled ledger, on the file system of TMPDIR
    #[arg(long, default_value = env!("CARGO_TARGET_TMPDIR"))]
    dir: PathBuf,
    /// Claims in the month
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    claims: u64,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

#[tokio::main]
async fn main() -> Result<ExitCode, Error> {
    let options = Options::parse();
    let holds = period_report::run(&options.dir, options.claims).await?;
    Ok(if holds {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
