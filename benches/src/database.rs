//! The PostgreSQL server of a baseline.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use reward_ledger::testing::server::PostgresServer;
use tokio_postgres::{Client, NoTls};

use crate::Error;

/// Starts a server with PostgreSQL's default buffers and durability. It keeps its files under `TMPDIR`, which must be on
/// the same file system as the other servers' `data`.
pub(crate) async fn start(data: &Path) -> Result<PostgresServer, Error> {
    let server = PostgresServer::start(&[("shared_buffers", "128MB")]).await?;
    if server.socket_dir().metadata()?.dev() != data.metadata()?.dev() {
        return Err(format!(
            "set TMPDIR to a directory on the file system of {}",
            data.display()
        )
        .into());
    }
    Ok(server)
}

#[expect(clippy::disallowed_methods, reason = "the task ends with its client")]
pub(crate) async fn connect(url: &str) -> Result<Client, Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(async move {
        let _ended = connection.await;
    });
    Ok(client)
}
