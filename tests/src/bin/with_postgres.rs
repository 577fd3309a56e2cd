//! Runs a command beside a temporary PostgreSQL server, which the tests that it starts share.
//!
//! cargo-nextest gives each test a process of its own, which would otherwise also start a server of its own.

use std::error::Error;
use std::process::{Command, ExitCode};

use reward_ledger::testing::server::{PostgresServer, SHARED_SERVER_VARIABLE};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments
        .next()
        .ok_or("usage: with-postgres COMMAND [ARGUMENT..]")?;
    let server = PostgresServer::start(&[]).await?;
    let status = Command::new(program)
        .args(arguments)
        .env(SHARED_SERVER_VARIABLE, server.socket_dir())
        .status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
