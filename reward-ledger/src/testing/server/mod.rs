//! A temporary PostgreSQL server for tests. It listens on a private Unix socket, and is removed when the process exits.
//!
//! PostgreSQL must be installed (on Debian, the package `postgresql`). Under root, the server runs as the user
//! `postgres`.

mod databases;
mod pair;
mod pgbouncer;

use std::fs;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::sync::OnceCell;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

pub use self::pair::PostgresPair;
pub use self::pgbouncer::PgBouncer;
use crate::clock::monotonic_now;

/// How long a server may take to answer, on a busy machine.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Between two looks whether it answers.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Whom it runs as under root; Debian's package makes this user.
const USER: &str = "postgres";
/// A supervisor script. It runs the server until standard input closes, even if that is because the parent
/// was killed, and then removes the directory. Each input line stops the server without a checkpoint, and
/// restarts it. The signal is repeated, because a server that is still starting ignores it.
const KEEPER: &str = "dir=$1; shift; again=0; while [ $again = 0 ]; do \"$@\" >>\"$dir/log\" 2>&1 & server=$!; \
    read -r _; again=$?; kill -CONT $server 2>/dev/null; while kill -QUIT $server 2>/dev/null; do sleep 0.05; done; \
    wait $server; done; rm -rf \"$dir\"";

/// Names the socket directory of a running server, which [`PostgresServer::shared`] then uses.
pub const SHARED_SERVER_VARIABLE: &str = "LEASE_TEST_POSTGRES";

static SHARED: OnceCell<PostgresServer> = OnceCell::const_new();

/// A running server.
#[derive(Debug)]
pub struct PostgresServer {
    dir: PathBuf,
    /// Its standard input is the leash. `None` if another process started the server.
    keeper: Option<Child>,
    /// Over TCP, where it listens there; its socket is named after it, too.
    port: Option<u16>,
    /// Whether many tests use it.
    is_shared: bool,
}

impl PostgresServer {
    /// Returns the server that all tests in this process share. It is started on first use, unless
    /// [`SHARED_SERVER_VARIABLE`] names one.
    ///
    /// # Panics
    /// If it does not start.
    ///
    /// # Cancel safety
    /// Safe.
    #[expect(clippy::expect_used, reason = "a test cannot go on without its server")]
    pub async fn shared() -> &'static Self {
        let find_or_start = async || match std::env::var_os(SHARED_SERVER_VARIABLE) {
            Some(dir) => Self {
                dir: dir.into(),
                keeper: None,
                port: None,
                is_shared: true,
            },
            None => Self::start_shared().await.expect("a PostgreSQL server"),
        };
        SHARED.get_or_init(find_or_start).await
    }

    /// Starts a server for many short tests, which other processes can use through [`SHARED_SERVER_VARIABLE`].
    ///
    /// # Errors
    /// As [`PostgresServer::start`].
    ///
    /// # Cancel safety
    /// As [`PostgresServer::start`].
    pub async fn start_shared() -> io::Result<Self> {
        // Autovacuum would start a worker every minute for the database of each finished test.
        let mut server = Self::start(&[("autovacuum", "off")]).await?;
        server.is_shared = true;
        Ok(server)
    }

    /// Starts a server with these additional settings.
    ///
    /// # Errors
    /// PostgreSQL is not installed, or does not start.
    ///
    /// # Cancel safety
    /// Safe: cancellation stops the server.
    pub async fn start(settings: &[(&str, &str)]) -> io::Result<Self> {
        Self::start_with(settings, &[], None, None).await
    }

    /// Starts a server that also listens on this loopback address.
    ///
    /// # Errors
    /// As [`PostgresServer::start`].
    ///
    /// # Cancel safety
    /// As [`PostgresServer::start`].
    pub async fn start_at(address: SocketAddr) -> io::Result<Self> {
        Self::listen(address, &[]).await
    }

    /// Like [`PostgresServer::start_at`], but with PostgreSQL's default connection limit and buffers.
    ///
    /// # Errors
    /// As [`PostgresServer::start`].
    ///
    /// # Cancel safety
    /// As [`PostgresServer::start`].
    pub async fn start_with_defaults(address: SocketAddr) -> io::Result<Self> {
        Self::listen(
            address,
            &[("max_connections", "100"), ("shared_buffers", "128MB")],
        )
        .await
    }

    async fn listen(address: SocketAddr, settings: &[(&str, &str)]) -> io::Result<Self> {
        let (host, port) = (address.ip().to_string(), address.port().to_string());
        let settings = [&[("listen_addresses", host.as_str()), ("port", &port)], settings].concat();
        Self::start_with(&settings, &[], Some(address.port()), None).await
    }

    /// Starts a server that also listens on a loopback port, with TLS. The certificate and the key are PEM text.
    ///
    /// # Errors
    /// As [`PostgresServer::start`].
    ///
    /// # Cancel safety
    /// As [`PostgresServer::start`].
    pub async fn start_with_tls(certificate: &str, key: &str) -> io::Result<Self> {
        let port = free_port()?;
        let number = port.to_string();
        let settings = [
            ("listen_addresses", "127.0.0.1"),
            ("port", &number),
            ("ssl", "on"),
            ("ssl_cert_file", "../server.pem"),
            ("ssl_key_file", "../server.key"),
        ];
        let files = [("server.pem", certificate), ("server.key", key)];
        Self::start_with(&settings, &files, Some(port), None).await
    }

    /// Starts a streaming standby of this server.
    ///
    /// # Errors
    /// As [`PostgresServer::start`].
    ///
    /// # Cancel safety
    /// As [`PostgresServer::start`].
    pub async fn standby(&self) -> io::Result<Self> {
        Self::start_with(&[], &[], None, Some(self)).await
    }

    async fn start_with(
        settings: &[(&str, &str)],
        files: &[(&str, &str)],
        port: Option<u16>,
        primary: Option<&Self>,
    ) -> io::Result<Self> {
        let programs = programs()?;
        let dir = tempfile::Builder::new().prefix("ledger-postgres-").tempdir()?;
        let user = user_of(&dir)?;
        if let Some((uid, gid)) = user {
            chown(dir.path(), Some(uid), Some(gid))?;
        }
        let mut make = as_user(
            &programs.join(primary.map_or("initdb", |_| "pg_basebackup")),
            user,
        );
        match primary {
            Some(primary) => make.args(["-R", "--checkpoint=fast", "-d", &primary.url(USER)]),
            None => make.args(["--auth=trust", "--encoding=UTF8", "--locale=C", "-U", USER]),
        };
        let made = make
            .args(["--no-sync", "-D"])
            .arg(dir.path().join("data"))
            .current_dir(dir.path())
            .output()?;
        if !made.status.success() {
            return Err(io::Error::other(
                String::from_utf8_lossy(&made.stderr).into_owned(),
            ));
        }
        for (name, text) in files {
            let file = dir.path().join(name);
            fs::write(&file, text)?;
            // The server takes no key that others may read.
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600))?;
            if let Some((uid, gid)) = user {
                chown(&file, Some(uid), Some(gid))?;
            }
        }
        // The supervisor removes the directory.
        let dir = dir.keep();
        let mut command = as_user(Path::new("sh"), user);
        command
            .args(["-c", KEEPER, "sh"])
            .arg(&dir)
            .arg(programs.join("postgres"));
        command.arg("-D").arg(dir.join("data")).arg("-k").arg(&dir);
        let usual = [
            ("listen_addresses", ""),
            ("max_connections", "300"),
            ("shared_buffers", "64MB"),
        ];
        for (name, value) in usual.iter().chain(settings) {
            command.arg("-c").arg(format!("{name}={value}"));
        }
        // Ctrl-C must not reach the supervisor, which has to clean up afterwards.
        command.process_group(0);
        let keeper = command.current_dir(&dir).stdin(Stdio::piped()).spawn()?;
        let server = Self {
            dir,
            keeper: Some(keeper),
            port,
            is_shared: false,
        };
        wait_until_it_answers(&server.url(USER), &server.dir).await?;
        Ok(server)
    }

    /// Triggers an immediate shutdown and a restart with crash recovery. Does not wait for either.
    ///
    /// # Errors
    /// The server's supervisor has exited, or belongs to another process.
    pub fn crash(&self) -> io::Result<()> {
        let leash = self.keeper.as_ref().and_then(|keeper| keeper.stdin.as_ref());
        leash.ok_or(io::ErrorKind::BrokenPipe)?.write_all(b"\n")
    }

    /// The id of the server's main process.
    ///
    /// # Errors
    /// The server is not running.
    pub fn process_id(&self) -> io::Result<u32> {
        let file = fs::read_to_string(self.dir.join("data/postmaster.pid"))?;
        let first_line = file.lines().next().unwrap_or_default();
        first_line.parse().map_err(io::Error::other)
    }

    /// The server's log.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// The superuser's connection string for a database.
    #[must_use]
    pub fn url(&self, database: &str) -> String {
        let port = self.port.map_or_else(String::new, |port| format!(" port={port}"));
        format!("host={}{port} user={USER} dbname={database}", self.dir.display())
    }

    /// The TCP port, or `None` if the server listens only on a Unix socket.
    #[must_use]
    pub const fn port(&self) -> Option<u16> {
        self.port
    }

    /// The directory of the Unix socket, which clients accept as a host.
    #[must_use]
    pub fn socket_dir(&self) -> &Path {
        &self.dir
    }

    /// The `postgres://` URI of a database, as `--store` takes it.
    #[must_use]
    pub fn uri(&self, role: &str, database: &str) -> String {
        socket_uri(&self.dir, self.port.unwrap_or(5432), role, database)
    }
}

/// Whether PostgreSQL is installed, for a test that also runs without it. If not, reports that part as skipped.
#[must_use]
pub fn installed_or_skip() -> bool {
    programs().inspect_err(|error| skip(&error.to_string())).is_ok()
}

/// Reports the calling test as skipped, bypassing the test harness's output capture.
pub fn skip(reason: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let _closed = io::stderr().write_all(format!("\n!!! SKIPPED: {test} ({reason})\n").as_bytes());
}

/// Runs SQL in a new session, and returns the first column of each row as text.
///
/// # Errors
/// The connection or a statement failed.
///
/// # Cancel safety
/// The statements may still run.
pub async fn execute(url: &str, sql: &str) -> io::Result<Vec<String>> {
    let client = connect(url).await.map_err(io::Error::other)?;
    let mut values = Vec::new();
    for message in client.simple_query(sql).await.map_err(io::Error::other)? {
        if let SimpleQueryMessage::Row(row) = message {
            values.push(row.get(0).unwrap_or_default().to_owned());
        }
    }
    Ok(values)
}

fn socket_uri(dir: &Path, port: u16, role: &str, database: &str) -> String {
    let host = dir.to_string_lossy().replace('/', "%2F");
    format!("postgres://{role}@{host}:{port}/{database}")
}

async fn wait_until_it_answers(url: &str, dir: &Path) -> io::Result<()> {
    let until = monotonic_now() + START_TIME_MAX;
    while let Err(error) = connect(url).await {
        if monotonic_now() > until {
            let log = fs::read_to_string(dir.join("log")).unwrap_or_default();
            return Err(io::Error::other(format!(
                "the server did not start: {error:?}\n{log}"
            )));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        if let Some(keeper) = &mut self.keeper {
            // Waiting closes its standard input first.
            let _gone = keeper.wait();
        }
    }
}

/// A plain session, for what a test does behind the ledger's back.
///
/// # Errors
/// The server's.
///
/// # Cancel safety
/// Safe.
#[expect(
    clippy::disallowed_methods,
    reason = "the session's bytes must be moved, and it ends with the session"
)]
pub(crate) async fn connect(url: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(async move {
        let _ended = connection.await;
    });
    Ok(client)
}

/// A port that nobody had a moment ago. PostgreSQL chooses none itself.
fn free_port() -> io::Result<u16> {
    Ok(std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

/// Where the server's programs are: on the path, or where Debian keeps the newest.
fn programs() -> io::Result<PathBuf> {
    let on_path = std::env::var_os("PATH")
        .iter()
        .flat_map(std::env::split_paths)
        // The path may have links to only some of the programs.
        .filter_map(|dir| Some(dir.join("initdb").canonicalize().ok()?.parent()?.to_owned()))
        .find(|dir| dir.join("postgres").exists());
    if let Some(dir) = on_path {
        return Ok(dir);
    }
    let versions = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    versions
        .map(|version| version.path().join("bin"))
        .filter(|dir| dir.join("initdb").exists())
        .max_by_key(|dir| version_of(dir))
        .ok_or_else(|| {
            io::Error::other("PostgreSQL's server is not installed; on Debian: apt-get install postgresql")
        })
}

fn version_of(programs: &Path) -> u32 {
    let version = programs
        .parent()
        .and_then(Path::file_name)
        .and_then(|name| name.to_str());
    version.and_then(|name| name.parse().ok()).unwrap_or(0)
}

/// User and group to run as; `None`: as we are.
fn user_of(dir: &TempDir) -> io::Result<Option<(u32, u32)>> {
    if fs::metadata(dir.path())?.uid() != 0 {
        return Ok(None);
    }
    let users = fs::read_to_string("/etc/passwd")?;
    let entry = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        (fields.next() == Some(USER)).then(|| (fields.nth(1), fields.next()))
    });
    let number = |text: Option<&str>| text.and_then(|text| text.parse().ok());
    match entry.and_then(|(uid, gid)| Some((number(uid)?, number(gid)?))) {
        Some(user) => Ok(Some(user)),
        None => Err(io::Error::other(
            "PostgreSQL cannot run as root, and the user postgres does not exist",
        )),
    }
}

fn as_user(program: &Path, user: Option<(u32, u32)>) -> Command {
    let mut command = Command::new(program);
    command.env_remove("PGPORT");
    if let Some((uid, gid)) = user {
        command.uid(uid).gid(gid);
    }
    command
}
