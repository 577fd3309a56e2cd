//! A PgBouncer in transaction mode in front of a test server. It listens on a private socket and ends with the process.

use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{env, fs, io};

use super::{PostgresServer, USER, skip, socket_uri, user_of, wait_until_it_answers};

/// The first version that tracks prepared statements.
const CURRENT: (u32, u32) = (1, 21);
const MISSING: &str = "PgBouncer is missing or too old; run scripts/suites/pgbouncer";
/// Runs the program until standard input closes, then removes its directory.
const SUPERVISOR: &str =
    "dir=$1; shift; \"$@\" >\"$dir/log\" 2>&1 & read -r _; kill -KILL $!; wait; rm -rf \"$dir\"";

/// A running PgBouncer with three server connections per role and database, fewer than one ledger opens.
#[derive(Debug)]
pub struct PgBouncer {
    dir: PathBuf,
    port: u16,
    supervisor: Child,
}

impl PgBouncer {
    /// Starts PgBouncer 1.21 or later, which `scripts/suites/pgbouncer` provides. If there is none, prints a message and returns
    /// `None`.
    ///
    /// # Panics
    /// If it does not start.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn start(server: &PostgresServer) -> Option<Self> {
        skip_if_missing(Self::current(server, None, &[]).await)
    }

    /// Like [`PgBouncer::start`], but runs the oldest installed version without support for prepared statements.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn start_without_prepared_statements(server: &PostgresServer) -> Option<Self> {
        skip_if_missing(Self::oldest(server, None, &[]).await)
    }

    /// Like [`PgBouncer::start`], with additional lines of `pgbouncer.ini`. With a `port`, it also listens on loopback.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn current(server: &PostgresServer, port: Option<u16>, lines: &[String]) -> io::Result<Self> {
        let newest = installed().pop().filter(|(version, _)| *version >= CURRENT);
        Self::spawn(server, newest, 200, port, lines).await
    }

    /// Like [`PgBouncer::current`], but runs the oldest installed version without support for prepared statements.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn oldest(server: &PostgresServer, port: Option<u16>, lines: &[String]) -> io::Result<Self> {
        Self::spawn(server, installed().into_iter().next(), 0, port, lines).await
    }

    /// The `postgres://` URI for connecting through the pooler.
    #[must_use]
    pub fn uri(&self, role: &str, database: &str) -> String {
        socket_uri(&self.dir, self.port, role, database)
    }

    async fn spawn(
        server: &PostgresServer,
        program: Option<Program>,
        statements: u32,
        port: Option<u16>,
        lines: &[String],
    ) -> io::Result<Self> {
        let (version, path) = program.ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, MISSING))?;
        let dir = tempfile::Builder::new().prefix("ledger-pgbouncer-").tempdir()?;
        let mut settings = format!(
            "[databases]\n* = host={} port={} auth_user={USER}\n[pgbouncer]\nunix_socket_dir = {}\n\
             auth_type = trust\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 3\n",
            server.dir.display(),
            server.port.unwrap_or(5432),
            dir.path().display()
        );
        if version >= CURRENT {
            settings.push_str(&format!("max_prepared_statements = {statements}\n"));
        }
        if let Some((uid, gid)) = user_of(&dir)? {
            chown(dir.path(), Some(uid), Some(gid))?;
            settings.push_str(&format!("user = {USER}\n"));
        }
        if let Some(port) = port {
            settings.push_str(&format!("listen_addr = 127.0.0.1\nlisten_port = {port}\n"));
        }
        settings.push_str(&lines.join("\n"));
        fs::write(dir.path().join("pgbouncer.ini"), settings)?;
        fs::write(dir.path().join("users"), format!("\"{USER}\" \"\"\n"))?;
        let dir = dir.keep();
        let mut command = Command::new("sh");
        command
            .args(["-c", SUPERVISOR, "sh"])
            .args([&dir, &path])
            .arg("pgbouncer.ini");
        let supervisor = command
            .current_dir(&dir)
            .process_group(0)
            .stdin(Stdio::piped())
            .spawn()?;
        let pooler = Self {
            dir,
            port: port.unwrap_or(6432),
            supervisor,
        };
        wait_until_it_answers(&pooler.uri(USER, USER), &pooler.dir).await?;
        Ok(pooler)
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        // Waiting closes its standard input first.
        let _gone = self.supervisor.wait();
    }
}

#[expect(clippy::expect_used, reason = "a test cannot go on without its pooler")]
fn skip_if_missing(started: io::Result<PgBouncer>) -> Option<PgBouncer> {
    match started {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
            skip(MISSING);
            None
        }
        started => Some(started.expect("PgBouncer starts")),
    }
}

/// A major and minor version, and the path of the program.
type Program = ((u32, u32), PathBuf);

/// Oldest first.
fn installed() -> Vec<Program> {
    let cache = env::var_os("XDG_CACHE_HOME")
        .filter(|dir| !dir.is_empty())
        .map(PathBuf::from);
    let cache = cache.or_else(|| Some(env::home_dir()?.join(".cache")));
    let built = cache.map(|cache| cache.join("lease-store/pgbouncer"));
    let paths = built
        .into_iter()
        .chain(["pgbouncer".into(), "/usr/sbin/pgbouncer".into()]);
    let mut found: Vec<_> = paths.filter_map(|path| Some((version(&path)?, path))).collect();
    found.sort();
    found
}

fn version(program: &Path) -> Option<(u32, u32)> {
    let text = String::from_utf8(Command::new(program).arg("--version").output().ok()?.stdout).ok()?;
    let mut numbers = text.strip_prefix("PgBouncer ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
