//! A PostgreSQL server of the run's own, with its data on a disk.

use std::os::unix::fs::{MetadataExt as _, chown};
use std::time::Duration;

use reward_ledger::testing::server::PostgresServer;

use crate::embedded::Flavour;
use crate::scratch::on_a_disk;
use crate::{Error, distance, hand_written};

/// Each way, as between two availability zones.
const DELAY: Duration = Duration::from_micros(500);

/// The server, and the file system that it keeps its data on. It ends with this.
#[derive(Debug)]
pub struct Database {
    server: PostgresServer,
    file_system: String,
}

impl Database {
    /// Starts one below the system's folder for temporary files (`TMPDIR`), with the settings of the tests: `fsync` and
    /// `synchronous_commit` on, 64 MB of shared buffers.
    ///
    /// # Errors
    /// PostgreSQL is not installed or does not start, or that folder is in memory.
    pub fn start() -> Result<Self, Error> {
        let server = Flavour::CurrentThread
            .runtime()?
            .block_on(PostgresServer::start(&[]))?;
        let file_system = on_a_disk(server.socket_dir())
            .map_err(|in_memory| format!("{in_memory}: set TMPDIR to a directory on a disk"))?;
        Ok(Self { server, file_system })
    }

    /// A new, empty database, as a URL.
    ///
    /// # Errors
    /// The operating system gives no runtime.
    pub fn create(&self) -> Result<String, Error> {
        let settings = Flavour::CurrentThread.runtime()?.block_on(self.server.database());
        let (_, name) = settings
            .rsplit_once("dbname=")
            .ok_or("the database has no name")?;
        Ok(self.server.uri("postgres", name))
    }

    /// Like [`Database::create`], reached with a delay of 0.5 ms each way.
    ///
    /// # Errors
    /// The relay cannot listen.
    pub fn create_at_a_distance(&self) -> Result<String, Error> {
        let url = self.create()?;
        let (_, name) = url.rsplit_once('/').ok_or("the database has no name")?;
        let near = self.server.socket_dir().join(name);
        std::fs::create_dir(&near)?;
        // The server's user deletes the whole directory at the end.
        chown(&near, Some(self.server.socket_dir().metadata()?.uid()), None)?;
        distance::relay(&near, self.server.socket_dir(), DELAY)?;
        Ok(format!("host={} user=postgres dbname={name}", near.display()))
    }

    /// The size in bytes of the database at `url`, without the write-ahead log.
    ///
    /// # Errors
    /// The server does not answer.
    pub fn size(url: &str) -> Result<f64, Error> {
        Flavour::CurrentThread.runtime()?.block_on(async {
            let client = hand_written::connect(url).await?;
            let query = "SELECT pg_database_size(current_database())::float8";
            Ok(client.query_one(query, &[]).await?.try_get(0)?)
        })
    }

    /// The name of the file system, such as `ext4`.
    #[must_use]
    pub fn file_system(&self) -> &str {
        &self.file_system
    }
}
