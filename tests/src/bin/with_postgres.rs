//! Runs a command beside a temporary PostgreSQL server, which the tests that it starts share.
//!
//! cargo-nextest gives each test a process of its own, which would otherwise also start a server of its own.

use std::error::Error;
use std::path::Path;
use std::process::{Command, ExitCode};

use reward_ledger::testing::server::{PostgresServer, SHARED_SERVER_VARIABLE};

/// A memory file system. The tests leave 150,000 small files, which take minutes to sync to a disk and to delete.
/// Tests that crash PostgreSQL start a server of their own, on the disk.
const IN_MEMORY: &str = "/dev/shm";
/// About twice the size of all the tests' databases.
const FREE_BYTES_MIN: u64 = 8 << 30;

fn has_room(directory: &str) -> bool {
    rustix::fs::statvfs(directory).is_ok_and(|space| space.f_bavail * space.f_frsize >= FREE_BYTES_MIN)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments
        .next()
        .ok_or("usage: with-postgres COMMAND [ARGUMENT..]")?;
    if has_room(IN_MEMORY) {
        tempfile::env::override_temp_dir(Path::new(IN_MEMORY))
            .map_err(|_| "the temporary directory is already set")?;
    }
    let server = PostgresServer::start(&[]).await?;
    let status = Command::new(program)
        .args(arguments)
        .env(SHARED_SERVER_VARIABLE, server.socket_dir())
        .status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
