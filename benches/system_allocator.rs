//! The machine's memory and times under the system's allocator; `ratios` measures them under the server's (mimalloc).
//!
//! An embedder's choice: mimalloc asks for huge pages, and a million leases miss the page table less.
#![expect(clippy::print_stdout, reason = "the figures are what this program is for")]

use benches::options::Options;
use benches::population::{BATCH, LEASES};
use benches::{Error, host, machine_times};
use clap::Parser as _;

fn main() -> Result<(), Error> {
    let options = Options::parse();
    if !options.bench {
        return Ok(());
    }
    println!("{}\n", host::describe());
    let each = machine_times::bytes_of_one_lease()?;
    println!("{each:.0} bytes per live lease (process growth).\n");
    let times = machine_times::measure(options.effort)?;
    println!(
        "{LEASES} live leases, entries of {BATCH} commands\n\n{}",
        times.table
    );
    Ok(())
}
