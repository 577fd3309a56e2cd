//! Pipelined workloads: `SET NX` with its token beside Redis, and reads beside writes on three nodes.
//!
//! `cargo bench -p benches --bench pipelines`. It fails if a ratio is below its target.
#![expect(clippy::print_stdout, reason = "the figures are the output")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use benches::comparison::resp::Connection;
use benches::comparison::servers::{Running, Starter, Target};
use benches::comparison::systems::System;
use benches::scratch::Scratch;
use benches::stopwatch::Stopwatch;
use benches::{Error, host};
use lease_core::wire::Reply;
use tokio::task::JoinSet;

const ROUNDS: usize = 11;
const TURN: Duration = Duration::from_millis(300);
/// Operations in one write, as when this many callers share a connection.
const DEPTH: usize = 64;
const OWNER: &str = "owner:00000000";

#[derive(Debug, Clone, Copy)]
enum Work {
    /// `SET NX PX`, then `LEASE.TOKEN`.
    SetAndToken,
    /// `SET NX PX`, then `PTTL`, since Redis has no token.
    SetAndTtl,
    Set,
    Get,
}

/// One side of a ratio: a server, a workload and a number of connections.
type Side = (SocketAddr, Work, usize);

/// Runs one connection for a turn and returns its operations. Every reply is checked.
async fn drive(address: SocketAddr, work: Work, prefix: String) -> Result<u32, Error> {
    let mut connection = Connection::open(address).await?;
    for index in 0..DEPTH {
        connection.add(&["SET", &format!("{prefix}:{index}"), OWNER, "PX", "5000"]);
    }
    connection.send().await?;
    for _ in 0..DEPTH {
        connection.receive().await?;
    }
    let (began, mut done) = (Stopwatch::start(), 0);
    while began.elapsed() < TURN {
        for index in 0..DEPTH {
            if matches!(work, Work::Get) {
                connection.add(&["GET", &format!("{prefix}:{index}")]);
                continue;
            }
            let name = format!("{prefix}:{done}:{index}");
            connection.add(&["SET", &name, OWNER, "NX", "PX", "600000"]);
            match work {
                Work::SetAndToken => connection.add(&["LEASE.TOKEN", &name, OWNER]),
                Work::SetAndTtl => connection.add(&["PTTL", &name]),
                Work::Set | Work::Get => {}
            }
        }
        connection.send().await?;
        for _ in 0..DEPTH {
            let reply = connection.receive().await?;
            let is_right = match work {
                Work::Get => reply == Reply::bulk(OWNER),
                Work::Set => reply == Reply::OK,
                Work::SetAndToken | Work::SetAndTtl => {
                    reply == Reply::OK && matches!(connection.receive().await?, Reply::Integer(1..))
                }
            };
            if !is_right {
                return Err(format!("unexpected reply to {work:?}, at or after {reply:?}").into());
            }
            done += 1;
        }
    }
    Ok(done)
}

async fn rate((address, work, connections): Side, round: usize) -> Result<f64, Error> {
    let prefix = |connection| format!("{}:{work:?}:{round}:{connection}", address.port());
    let drivers: JoinSet<_> = (0..connections)
        .map(|connection| drive(address, work, prefix(connection)))
        .collect();
    let done: Result<u32, Error> = drivers.join_all().await.into_iter().sum();
    Ok(f64::from(done?) / TURN.as_secs_f64())
}

/// Alternates the two sides, prints the medians, and returns whether the median ratio meets the target.
async fn compare(title: &str, [one, other]: [Side; 2], target: f64) -> Result<bool, Error> {
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        rounds.push(if round % 2 == 0 {
            (rate(one, round).await?, rate(other, round).await?)
        } else {
            let second = rate(other, round).await?;
            (rate(one, round).await?, second)
        });
    }
    let median = |of: fn(&(f64, f64)) -> f64| {
        let mut values: Vec<f64> = rounds.iter().map(of).collect();
        values.sort_by(f64::total_cmp);
        values.get(ROUNDS / 2).copied().unwrap_or_default()
    };
    let (first, second, ratio) = (median(|it| it.0), median(|it| it.1), median(|it| it.0 / it.1));
    println!("| {title} | {first:.0} / {second:.0} | {ratio:.2} | {target:.1} |");
    Ok(ratio >= target)
}

fn address(running: &Running) -> Result<SocketAddr, Error> {
    match running.target {
        Target::LeaseStore(address, _) | Target::Redis(address, _) => Ok(address),
        Target::Embedded(_) | Target::Etcd(_) => Err("not a RESP server".into()),
    }
}

fn main() -> Result<ExitCode, Error> {
    // `cargo test --benches` starts benchmarks too.
    if !std::env::args().any(|argument| argument == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut starter = Starter {
        server: std::env::var_os("LEASE_BENCH_SERVER").map(Into::into),
        scratch: Scratch::below(Path::new(env!("CARGO_TARGET_TMPDIR")))?,
    };
    let mut start = |system| Ok::<_, Error>(starter.start(system, &runtime)?.ok_or("install redis-server")?);
    println!(
        "{}\n\n| Workloads | Operations per second | Ratio | Target |\n|---|---:|---:|---:|",
        host::describe()
    );

    let (node, redis) = (start(System::OneNode)?, start(System::RedisSynced)?);
    let sides = [
        (address(&node)?, Work::SetAndToken, 1),
        (address(&redis)?, Work::SetAndTtl, 1),
    ];
    let mut met = runtime.block_on(compare("SET NX and token, one node / Redis", sides, 1.0))?;
    drop((node, redis));

    for at_leader in [true, false] {
        let cluster = start(System::ThreeNodes)?;
        let (title, node) = if at_leader {
            ("GET / SET, at the leader", address(&cluster)?)
        } else {
            (
                "GET / SET, at a follower",
                cluster.follower().ok_or("no follower")?,
            )
        };
        met &= runtime.block_on(compare(title, [(node, Work::Get, 4), (node, Work::Set, 4)], 1.5))?;
    }
    Ok(if met { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
