//! Runs a command beside temporary servers, and names them in its environment.

use std::error::Error;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use reward_ledger::testing::server::{PgBouncer, PostgresServer, SHARED_SERVER_VARIABLE};
use rustix::process::{Pid, Signal, kill_process};
use test_servers::cluster::{NODES, Trio, free_address};
use test_servers::redis_server::{Redis, RedisLaunch};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// A memory file system. The Rust tests leave 150,000 small files, which take minutes to sync to a disk and to delete.
const IN_MEMORY: &str = "/dev/shm";
/// About twice the size of all the Rust tests' databases.
const FREE_BYTES_MIN: u64 = 8 << 30;

/// Runs a command beside temporary servers, and exits with its code. The servers' files are under TMPDIR.
#[derive(Parser)]
#[command(name = "with-servers")]
#[expect(clippy::struct_excessive_bools, reason = "each is a command-line flag")]
struct Options {
    /// Three lease-store nodes. Sets LEASE_SENTINELS to their client addresses, and LEASE_NODES to a line for each:
    /// client address, admin address and process id
    #[arg(long)]
    cluster: bool,
    /// PostgreSQL with its default settings. Sets PGHOST, PGPORT, PGUSER, PGDATABASE and LEASE_TEST_POSTGRES_PID
    #[arg(long)]
    postgres: bool,
    /// The PostgreSQL that Rust tests share, in memory if there is room. Sets LEASE_TEST_POSTGRES to its socket's directory
    #[arg(long, conflicts_with_all = ["cluster", "postgres", "redis"])]
    shared_postgres: bool,
    /// PgBouncer in transaction mode, with three server connections. Sets LEASE_TEST_PGBOUNCER_PORT
    #[arg(long, requires = "postgres", value_name = "VERSION")]
    pgbouncer: Option<PoolerVersion>,
    /// An additional line of pgbouncer.ini
    #[arg(long, requires = "pgbouncer", value_name = "NAME=VALUE")]
    pgbouncer_setting: Vec<String>,
    /// Redis. Sets LEASE_TEST_REDIS_PORT and LEASE_TEST_REDIS_PIDS
    #[arg(long, value_name = "TOPOLOGY")]
    redis: Option<Topology>,
    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

#[derive(Clone, Copy, ValueEnum)]
enum PoolerVersion {
    /// The oldest one installed, without support for prepared statements
    Oldest,
    /// 1.21 or later, which scripts/suites/pgbouncer provides
    Current,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Topology {
    /// One server without persistence
    Single,
    /// A primary and two replicas, which sync every write
    Replicated,
    /// The same with three sentinels, whose ports are in LEASE_TEST_REDIS_SENTINELS
    Sentinel,
}

fn join(values: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    Vec::from_iter(values.into_iter().map(|value| value.to_string())).join(separator)
}

fn start_cluster(command: &mut Command) -> Trio {
    let trio = Trio::form(NODES);
    let lines = NODES.map(|id| {
        let node = trio.node(id);
        format!("{} {} {}", node.resp(), node.admin(), node.process_id())
    });
    command.env("LEASE_NODES", join(lines, "\n"));
    command.env("LEASE_SENTINELS", join(trio.addresses(), ","));
    trio
}

async fn start_postgres(command: &mut Command) -> Result<PostgresServer> {
    let address = free_address();
    let server = PostgresServer::start_with_defaults(address).await?;
    // Settings for the user's own server, such as PGHOSTADDR, would override these.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("PG") {
            command.env_remove(name);
        }
    }
    command
        .env("PGHOST", address.ip().to_string())
        .env("PGPORT", address.port().to_string())
        .env("PGUSER", "postgres")
        .env("PGDATABASE", "postgres")
        .env("LEASE_TEST_POSTGRES_PID", server.process_id()?.to_string());
    Ok(server)
}

/// cargo-nextest gives each test a process of its own, which would otherwise also start a server of its own.
async fn start_shared_postgres(command: &mut Command) -> Result<PostgresServer> {
    let space = rustix::fs::statvfs(IN_MEMORY);
    if space.is_ok_and(|space| space.f_bavail * space.f_frsize >= FREE_BYTES_MIN) {
        tempfile::env::override_temp_dir(Path::new(IN_MEMORY))
            .map_err(|_| "the temporary directory is already set")?;
    }
    let server = PostgresServer::start_shared().await?;
    command.env(SHARED_SERVER_VARIABLE, server.socket_dir());
    Ok(server)
}

async fn start_pgbouncer(
    server: &PostgresServer,
    version: PoolerVersion,
    settings: &[String],
    command: &mut Command,
) -> Result<PgBouncer> {
    let port = free_address().port();
    command.env("LEASE_TEST_PGBOUNCER_PORT", port.to_string());
    Ok(match version {
        PoolerVersion::Oldest => PgBouncer::oldest(server, Some(port), settings).await?,
        PoolerVersion::Current => PgBouncer::current(server, Some(port), settings).await?,
    })
}

fn start_redis(topology: Topology, command: &mut Command) -> Vec<Redis> {
    let launch = match topology {
        Topology::Single => RedisLaunch::in_memory(),
        Topology::Replicated | Topology::Sentinel => RedisLaunch::synced(),
    };
    let primary = launch.start();
    command.env("LEASE_TEST_REDIS_PORT", primary.address.port().to_string());
    let mut servers = Vec::new();
    if topology != Topology::Single {
        servers.extend(launch.start_replicas(&primary, primary.address));
    }
    if topology == Topology::Sentinel {
        let sentinels = primary.start_sentinels();
        let ports = sentinels.iter().map(|sentinel| sentinel.address.port());
        command.env("LEASE_TEST_REDIS_SENTINELS", join(ports, ","));
        servers.extend(sentinels);
    }
    servers.push(primary);
    let ids = servers.iter().map(|server| server.process.process_id());
    command.env("LEASE_TEST_REDIS_PIDS", join(ids, ","));
    servers
}

async fn run(options: Options) -> Result<ExitCode> {
    // This process survives these signals, to stop the servers. The terminal sends Ctrl-C to the command too.
    let mut interrupted = signal(SignalKind::interrupt())?;
    let mut hung_up = signal(SignalKind::hangup())?;
    let mut terminated = signal(SignalKind::terminate())?;
    let (program, arguments) = options.command.split_first().ok_or("no command")?;
    let mut command = Command::new(program);
    command.args(arguments);

    let postgres = if options.shared_postgres {
        Some(start_shared_postgres(&mut command).await?)
    } else if options.postgres {
        Some(start_postgres(&mut command).await?)
    } else {
        None
    };
    let _pooler = match postgres.as_ref().zip(options.pgbouncer) {
        Some((server, version)) => {
            Some(start_pgbouncer(server, version, &options.pgbouncer_setting, &mut command).await?)
        }
        None => None,
    };
    let _cluster = options.cluster.then(|| start_cluster(&mut command));
    let _redis = options.redis.map(|topology| start_redis(topology, &mut command));

    if tokio::time::timeout(Duration::ZERO, interrupted.recv())
        .await
        .is_ok()
    {
        return Err("interrupted".into());
    }
    let spawned = command.spawn();
    let mut child = spawned.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    let status = loop {
        let received = tokio::select! {
            biased;
            status = child.wait() => break status?,
            _ = hung_up.recv() => Signal::HUP,
            _ = terminated.recv() => Signal::TERM,
        };
        if let Some(process) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process(process, received)?;
        }
    };
    // As a shell reports it.
    let code = status.code().or(status.signal().map(|number| 128 + number));
    let code = code.and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

#[tokio::main(flavor = "current_thread")]
#[expect(clippy::print_stderr, reason = "it reports why the command did not run")]
async fn main() -> ExitCode {
    run(Options::parse()).await.unwrap_or_else(|error| {
        eprintln!("with-servers: {error}");
        ExitCode::from(2)
    })
}
