//! A leader that still answers, but too slowly to serve, is replaced before any holder loses its lease.

use std::io::{ErrorKind, Read as _};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::holders::Holders;
use tests::proxy::Impairment;
use tests::resp::words;
use tests::show::show;
use tests::sweep::sample;
use tests::{Client, http};

const SECOND: Duration = Duration::from_secs(1);
const STALLED: Duration = Duration::from_millis(900);
const SICK_SECONDS: u32 = 6;
const WRITES_RESUME_WITHIN: Duration = Duration::from_secs(5);
/// The client timeout in `docs/leases/from-redis.md`.
const CLIENT_TIMEOUT: Duration = SECOND;
/// Writes to the sick node. Their interval spreads them over the phases of a stall.
const WRITES: u32 = 12;
const WRITE_INTERVAL: Duration = Duration::from_millis(330);

fn wait_until_time(time: Instant) {
    wait_until("the time has come", || (now() >= time).then_some(()));
}

/// Stalls for most of every second.
fn stutter(stall: impl Fn(), resume: impl Fn()) {
    for _ in 0..SICK_SECONDS {
        let began = now();
        stall();
        wait_until_time(began + STALLED);
        resume();
        wait_until_time(began + SECOND);
    }
}

/// Whether the write is acknowledged within the client timeout.
fn set(node: SocketAddr, key: &str, value: &str) -> bool {
    let mut client = Client::connect(node);
    client.socket().set_read_timeout(Some(CLIENT_TIMEOUT)).unwrap();
    let reply = client.try_call(&words(&format!("SET {key} {value}")));
    reply.is_ok_and(|reply| show(&reply) == "+OK")
}

/// Writes a key through the sick node, and overwrites it through a healthy one after the client timeout.
fn overwrite(sick: SocketAddr, healthy: SocketAddr, key: &str, at: Instant) {
    wait_until_time(at);
    let sent = now();
    set(sick, key, "old");
    wait_until_time(sent + CLIENT_TIMEOUT);
    wait_until("the key is overwritten", || {
        set(healthy, key, "new").then_some(())
    });
}

fn is_ready(trio: &Trio, id: u64) -> bool {
    http::get(trio.node(id).admin(), "/readyz").status == 200
}

fn is_closed(client: &Client) -> bool {
    let mut socket = client.socket();
    socket.set_nonblocking(true).unwrap();
    let read = socket.read(&mut [0]).map_err(|error| error.kind());
    matches!(read, Ok(0) | Err(ErrorKind::ConnectionReset))
}

/// What clients observe of a sick leader.
#[derive(Debug, Default, PartialEq, Eq)]
struct Outcome {
    lost_leases: Vec<String>,
    late_writes: Vec<String>,
    /// The healthy nodes through which writes have not resumed in time.
    not_writable: Vec<u64>,
    not_ready: Vec<u64>,
    closed_clients: Vec<u64>,
}

/// Makes the given node sick for [`SICK_SECONDS`].
type Fault = fn(&Trio, u64);

fn expect_only_the_leader_to_suffer(fault: Fault) {
    let trio = Trio::form_on_wires();
    let holders = Holders::acquire("held", &trio.addresses()).unwrap();
    let sick = trio.leader();
    let [one, other] = others(sick);
    let nodes = [one, other, sick];
    let idle = nodes.map(|id| (id, trio.client(id)));
    let mut keys: Vec<_> = (0..WRITES).map(|number| format!("key-{number}")).collect();
    let mut seen = Outcome::default();

    std::thread::scope(|scope| {
        let began = now();
        scope.spawn(|| fault(&trio, sick));
        for (key, number) in keys.iter().zip(0..) {
            let (sick, healthy) = (trio.resp(sick), trio.resp(one));
            scope.spawn(move || overwrite(sick, healthy, key, began + number * WRITE_INTERVAL));
        }
        wait_until_time(began + WRITES_RESUME_WITHIN.saturating_sub(CLIENT_TIMEOUT));
        let is_writable = |id| set(trio.resp(id), "resumed", "yes");
        seen.not_writable = [one, other].into_iter().filter(|id| !is_writable(*id)).collect();
        let closed = idle.iter().filter(|(_, client)| is_closed(client));
        seen.closed_clients = closed.map(|(id, _)| *id).collect();
        seen.not_ready = nodes.into_iter().filter(|id| !is_ready(&trio, *id)).collect();
    });

    wait_until("the node is ready again", || is_ready(&trio, sick).then_some(()));
    trio.wait_for_write(sick);
    let mut reader = trio.client(one);
    keys.retain(|key| reader.say(&format!("GET {key}")) != "\"new\"");
    seen.late_writes = keys;
    seen.lost_leases = holders.losses();
    let expected = Outcome {
        not_ready: vec![sick],
        closed_clients: vec![sick],
        ..Outcome::default()
    };
    assert_eq!(seen, expected);
    assert_ne!(trio.leader(), sick);
}

mod timed {
    use super::*;

    #[test]
    fn a_leader_that_is_distant_or_is_cut_off_or_stopped_most_of_the_time_costs_no_lease() {
        let distant = |trio: &Trio, sick| {
            let _slow = trio.wires().impair_node(sick, Impairment::Latency(250));
            wait_until_time(now() + SICK_SECONDS * SECOND);
        };
        let cut_off = |trio: &Trio, sick| stutter(|| trio.wires().isolate(sick), || trio.wires().heal());
        let stopped = |trio: &Trio, sick| stutter(|| trio.pause(sick), || trio.resume(sick));
        let faults: [(&str, Fault); 3] = [("distant", distant), ("cut off", cut_off), ("stopped", stopped)];
        for (name, fault) in sample(1, faults) {
            println!("the leader is {name}");
            expect_only_the_leader_to_suffer(fault);
        }
    }

    #[test]
    fn a_leader_whose_links_drop_large_packets_is_replaced_and_costs_no_lease() {
        let (runtime, value) = (crate::client::runtime(), "x".repeat(2_000));
        for through_leader in sample(1, [true, false]) {
            let trio = Trio::form_on_wires();
            let sick = trio.leader();
            let [one, other] = others(sick);
            let servers = [sick, one, other].map(|id| trio.resp(id).to_string()).join(",");
            let client = runtime
                .block_on(fence_client::FenceClient::connect(&servers))
                .unwrap();
            let lease = runtime
                .block_on(client.lease("held").ttl(10 * SECOND).acquire())
                .unwrap();

            let (_narrow, began) = (trio.wires().impair_node(sick, Impairment::Mtu(1_400)), now());
            set(
                trio.resp(if through_leader { sick } else { one }),
                "large",
                &value,
            );
            trio.leader_among(&[one, other]);
            assert!(now() - began < WRITES_RESUME_WITHIN, "{:?}", now() - began);
            assert!(set(trio.resp(one), "large", &value));
            wait_until_time(began + 10 * SECOND);
            assert!(!is_ready(&trio, sick));
            lease.check().unwrap();
        }
    }

    #[test]
    fn a_stopped_leader_of_five_costs_no_lease_while_another_member_is_dead() {
        let mut trio = Trio::form(NODES);
        for id in [4, 5] {
            trio.spawn_joining(id);
            assert_eq!(trio.cluster_command(1, &["add", &trio.named(id)]).code, Some(0));
            trio.wait_until_ready(id);
        }
        let sick = trio.leader();
        let mut healthy: Vec<u64> = (1..=5).filter(|id| *id != sick).collect();
        trio.kill(healthy.remove(0));
        let running: Vec<_> = healthy.iter().chain([&sick]).map(|id| trio.resp(*id)).collect();
        let holders = Holders::acquire("held", &running).unwrap();

        stutter(|| trio.pause(sick), || trio.resume(sick));
        assert_eq!(holders.losses(), Vec::<String>::new());
        assert_ne!(trio.leader(), sick);
    }
}
