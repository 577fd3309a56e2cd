//! A primary with a synchronous standby, and the faults of a failover.

use std::io;
use std::process::{Command, Stdio};

use super::{LOOK_EVERY, PostgresServer, START_TIME_MAX, USER, connect, execute, free_port};
use crate::clock::monotonic_now;

const SENDERS: &str = "SELECT pid FROM pg_stat_replication";
const PROCESSES: &str = "SELECT pid::text FROM pg_stat_activity";
const CANCEL_WAITS: &str = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
const SYNCHRONOUS_SENDERS: &str = "SELECT pid FROM pg_stat_replication WHERE sync_state = 'sync'";

/// Two servers on loopback ports, with PostgreSQL's default settings. A commit waits until the standby has flushed it.
///
/// Every method returns the error of a statement, a signal or a server's start.
///
/// # Cancel safety
/// After a dropped call, drop the pair.
#[derive(Debug)]
pub struct PostgresPair {
    primary: Member,
    standby: Member,
    /// Former primaries that are still frozen, and so still accept TCP connections.
    abandoned: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    /// `None` once it is killed.
    server: Option<PostgresServer>,
    port: u16,
    /// The ids of the processes that were sent SIGSTOP.
    stopped: Vec<String>,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type's documentation covers every method"
)]
impl PostgresPair {
    /// Starts both servers, and waits until the standby is synchronous.
    pub async fn start() -> io::Result<Self> {
        let primary = Member::start(free_port()?, None).await?;
        let url = primary.url()?;
        // The standby copies this file, so it also waits for a standby once it is promoted.
        execute(&url, "ALTER SYSTEM SET synchronous_standby_names = '*'").await?;
        execute(&url, "SELECT pg_reload_conf()").await?;
        let standby = primary.attach_standby(free_port()?).await?;
        Ok(Self {
            primary,
            standby,
            abandoned: Vec::new(),
        })
    }

    /// The current primary. It is an error if that was killed.
    pub fn primary(&self) -> io::Result<&PostgresServer> {
        self.primary.server()
    }

    /// The ports of the primary and of the standby.
    #[must_use]
    pub const fn ports(&self) -> [u16; 2] {
        [self.primary.port, self.standby.port]
    }

    /// Stops the primary's WAL sender, so that commits wait and the standby receives nothing.
    pub async fn stall(&mut self) -> io::Result<()> {
        let senders = execute(&self.primary.url()?, SENDERS).await?;
        self.primary.stop(senders);
        Ok(())
    }

    /// Cancels the commits that wait for the standby, and returns their number.
    pub async fn cancel_waits(&self) -> io::Result<usize> {
        Ok(execute(&self.primary.url()?, CANCEL_WAITS).await?.len())
    }

    /// Stops every process of the primary. Its port still accepts connections, but nothing responds.
    pub async fn freeze(&mut self) -> io::Result<()> {
        let main = self.primary.server()?.process_id()?.to_string();
        if self.primary.stopped.contains(&main) {
            return Ok(());
        }
        let session = connect(&self.primary.url()?).await.map_err(io::Error::other)?;
        // No process can start between the query and the signals.
        self.primary.stop(vec![main]);
        let rows = session.query(PROCESSES, &[]).await;
        let rows = rows.map_err(io::Error::other)?;
        self.primary.stop(rows.iter().map(|row| row.get(0)).collect());
        Ok(())
    }

    /// Ends a stall or a freeze of the primary.
    pub fn resume(&mut self) {
        signal("CONT", &std::mem::take(&mut self.primary.stopped));
    }

    /// Kills the primary. What it has not sent to the standby is lost.
    pub async fn kill(&mut self) -> io::Result<()> {
        self.freeze().await?;
        self.primary.kill();
        Ok(())
    }

    /// Promotes the standby, and gives it a synchronous standby. That takes the former primary's port if it was killed.
    pub async fn promote(&mut self) -> io::Result<()> {
        execute(&self.standby.url()?, "SELECT pg_promote()").await?;
        let port = match self.primary.server {
            Some(_) => free_port()?,
            None => self.primary.port,
        };
        let standby = self.standby.attach_standby(port).await?;
        let promoted = std::mem::replace(&mut self.standby, standby);
        self.abandoned
            .push(std::mem::replace(&mut self.primary, promoted));
        Ok(())
    }
}

impl Member {
    async fn start(port: u16, primary: Option<&PostgresServer>) -> io::Result<Self> {
        let number = port.to_string();
        let settings = [
            ("listen_addresses", "127.0.0.1"),
            ("port", &number),
            ("max_connections", "100"),
            ("shared_buffers", "128MB"),
        ];
        let server = PostgresServer::start_with(&settings, &[], Some(port), primary).await?;
        Ok(Self {
            server: Some(server),
            port,
            stopped: Vec::new(),
        })
    }

    async fn attach_standby(&self, port: u16) -> io::Result<Self> {
        let standby = Self::start(port, Some(self.server()?)).await?;
        let until = monotonic_now() + START_TIME_MAX;
        while execute(&self.url()?, SYNCHRONOUS_SENDERS).await?.is_empty() {
            if monotonic_now() > until {
                return Err(io::Error::other("the standby did not become synchronous"));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(standby)
    }

    fn server(&self) -> io::Result<&PostgresServer> {
        let killed = || io::Error::other("the server was killed");
        self.server.as_ref().ok_or_else(killed)
    }

    fn url(&self) -> io::Result<String> {
        Ok(self.server()?.url(USER))
    }

    fn stop(&mut self, processes: Vec<String>) {
        signal("STOP", &processes);
        self.stopped.extend(processes);
    }

    /// The main process is not killed outright, so that it removes its shared memory.
    fn kill(&mut self) {
        let Some(server) = self.server.take() else {
            return;
        };
        let main = Vec::from_iter(server.process_id().map(|id| id.to_string()));
        signal("QUIT", &main);
        self.stopped.retain(|id| !main.contains(id));
        signal("KILL", &std::mem::take(&mut self.stopped));
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A session can end before its signal arrives, so a failure is ignored.
fn signal(name: &str, processes: &[String]) {
    let mut kill = Command::new("sh");
    kill.args(["-c", "kill -s \"$0\" \"$@\"", name]).args(processes);
    let _ended = kill.stderr(Stdio::null()).status();
}
