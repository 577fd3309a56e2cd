//! A rolling restart, as in an upgrade, while clients keep working.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use fence_client::{FenceClient, Lease};
use lease_core::machine::MachineVersion;
use tests::Launch;
use tests::artifact::{old_server_binary, server_binary};
use tests::clock::{SOON, now, wait_until};
use tests::cluster::{NODES, Trio, free_address};
use tests::sweep::is_whole;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use crate::client::{patient_client, runtime};

const WORKERS: usize = 8;
const HELD: usize = 50;
const TTL: Duration = Duration::from_secs(10);
/// The shortest time between the starts of a worker's rounds, unless sweeps are whole.
const ROUND: Duration = Duration::from_millis(80);

/// The latest state machine version that the old server supports.
fn old_version() -> u16 {
    match std::env::var("LEASE_TEST_OLD_VERSION") {
        Ok(version) => version.parse().unwrap(),
        Err(_) if old_server_binary() == server_binary() => u16::MAX,
        Err(_) => 1,
    }
}

/// Repeatedly acquires, reads and releases its own lease. No call may fail.
async fn work(client: FenceClient, name: String, stop: Arc<AtomicBool>) -> (u64, Duration) {
    let (mut rounds, mut slowest) = (0, Duration::ZERO);
    let mut last = 0;
    let mut turns = tokio::time::interval(ROUND);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !stop.load(Ordering::Relaxed) {
        if !is_whole() {
            turns.tick().await;
        }
        let asked_at = now();
        let lease = client.lease(&name).ttl(TTL).acquire().await;
        let lease = lease.unwrap_or_else(|error| panic!("acquire {rounds} of {name}: {error}"));
        assert!(
            lease.token().get() > last,
            "{name}: {} after {last}",
            lease.token()
        );
        last = lease.token().get();
        let released = lease.release().await;
        released.unwrap_or_else(|error| panic!("release {rounds} of {name}: {error}"));
        slowest = slowest.max(asked_at.elapsed());
        rounds += 1;
    }
    (rounds, slowest)
}

#[test]
fn a_rolling_restart_under_load_shows_clients_no_error_and_costs_no_lease() {
    let runtime = runtime();
    // `scripts/compat` makes this an upgrade from the last release, and a downgrade to it.
    let mut trio = Trio::form_by(NODES, |trio, id| trio.spawn_as(id, trio.launch(id).old_server()));
    let endpoints: Vec<String> = trio.addresses().iter().map(ToString::to_string).collect();
    let endpoints = endpoints.join(",");
    let connect = || patient_client(&runtime, &endpoints);
    let holder = connect();
    let held: Vec<Lease> = (0..HELD)
        .map(|number| {
            let asked = holder.lease(format!("held-{number}")).ttl(TTL);
            runtime.block_on(asked.acquire()).unwrap()
        })
        .collect();
    let stop = Arc::new(AtomicBool::new(false));
    let mut workers = JoinSet::new();
    for number in 0..WORKERS {
        let worker = work(connect(), format!("job-{number}"), Arc::clone(&stop));
        workers.spawn_on(worker, runtime.handle());
    }
    for id in NODES {
        trio.take(id).stop();
        trio.start(id);
        trio.leader();
    }
    // Without an old server, the downgrade is only a second rolling restart.
    let downgrades = old_server_binary() != server_binary() || is_whole();
    // Once a newer state machine version is active, an older release refuses the data.
    if downgrades && old_version() >= MachineVersion::LATEST.get() {
        for id in NODES {
            trio.take(id).stop();
            trio.spawn_as(id, trio.launch(id).old_server());
            trio.wait_until_ready(id);
            trio.leader();
        }
    }
    stop.store(true, Ordering::Relaxed);
    let worked = runtime.block_on(workers.join_all());
    let rounds: u64 = worked.iter().map(|(rounds, _)| rounds).sum();
    let slowest = worked.iter().map(|(_, slowest)| *slowest).max();
    println!("rolling restarts: {rounds} leases taken and given back, the slowest in {slowest:?}");
    assert!(worked.iter().all(|(rounds, _)| *rounds > 0), "{worked:?}");
    for lease in &held {
        assert!(lease.is_valid(), "lost: {:?}", lease.renewal_failure());
    }
}

#[test]
fn newer_commands_are_refused_among_older_nodes_and_served_after_their_upgrade() {
    const LOCK: &str = "LEASE.LOCK 2 a b me 60000 r1";
    const NEWER: [(&str, u16); 5] = [
        ("HSET h field 1", 3),
        (LOCK, 4),
        ("HGETALL h", 5),
        ("EVAL redis.call('ltrim','l',0,0) 0", 5),
        ("EVAL string.format('') 0", 5),
    ];
    // `scripts/compat` makes node 1 the last release, and says which state machine version that supports.
    let mut trio = Trio::form_by(NODES, |trio, id| {
        let launch = trio.launch(id);
        trio.spawn_as(id, if id == 1 { launch.old_server() } else { launch });
    });
    let old_version = old_version();
    for (command, since) in NEWER.into_iter().filter(|(_, since)| *since > old_version) {
        let refused = trio.client(3).say(command);
        assert!(
            refused.contains(&format!("needs state machine version {since}")),
            "{refused}"
        );
    }
    if old_version < 4 {
        let refused = runtime().block_on(async {
            let client = FenceClient::connect(&trio.resp(3).to_string()).await.unwrap();
            client.lease("a").shared().acquire().await.unwrap_err()
        });
        assert!(!refused.may_have_applied(), "{refused}");
    }
    NODES.into_iter().for_each(|id| trio.wait_for_write(id));
    trio.take(1).stop();
    trio.start(1);
    for (command, _) in NEWER {
        wait_until("the command is served", || {
            (!trio.client(3).say(command).starts_with('-')).then_some(())
        });
    }
}

/// A hello to node 1 from node 9, which supports peer protocol versions 7 to 9. Its layout never changes.
const HELLO_OF_ANOTHER_AGE: [u8; 44] = [
    0x4c, 0x53, 0x50, 0x45, 0x45, 0x52, 0x53, 0x0a, 0x1e, 0x00, 0x59, 0xd0, 0x3b, 0x00, 0x07, 0x00, 0x09,
    0x00, 0x01, 0x01, 0xc1, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x09, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
];

#[test]
fn a_build_that_speaks_no_common_version_is_refused_and_each_side_can_say_why() {
    let directory = tempfile::tempdir().unwrap();
    let peers = free_address();
    let node = Launch::on_new_store(directory.path())
        .args(["--peer-listen", &peers.to_string()])
        .start();
    let mut socket = TcpStream::connect(peers).unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    socket.write_all(&HELLO_OF_ANOTHER_AGE).unwrap();
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).unwrap();
    // After the magic, length and checksum come the verdict, no chosen version, and this build's version range.
    assert_eq!(answer.get(14..21), Some(&[1, 0, 0, 1, 0, 1, 0][..]), "{answer:?}");
    node.stderr()
        .wait_for_text("supports versions 1 to 1, the peer 7 to 9");
    assert_eq!(node.client().say("SET job me NX PX 60000"), "+OK");
    node.stop();
}
