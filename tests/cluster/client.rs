//! The client library's held leases, waits and in-flight requests while three nodes fail.

use std::time::Duration;

use fence_client::testing::TestKit;
use fence_client::{AcquireError, FenceClient, Lease, OwnerId};
use lease_core::wire::{LeaseVerb, Reply};
use tests::Client;
use tests::clock::{SOON, now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::sweep::is_whole;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

/// Outlasts a failover and a stall of the host together.
const TTL: Duration = Duration::from_secs(10);
/// Longer than a lease lasts without a renewal, and than a cluster keeps the queue positions of a silent node.
const HELD_FOR: Duration = Duration::from_secs(11);
const WAIT: Duration = Duration::from_secs(120);

/// Returns a runtime for the clients, which run while the test thread kills nodes.
pub(crate) fn runtime() -> Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().build().unwrap()
}

/// Connects a client whose calls outlast a failover and a stall of the host together. When sweeps are whole, it has the
/// default timeout instead, which must outlast the failover alone.
pub(crate) fn patient_client(runtime: &Runtime, endpoints: &str) -> FenceClient {
    let mut builder = FenceClient::builder();
    if !is_whole() {
        builder = builder.operation_timeout(SOON);
    }
    runtime.block_on(builder.connect(endpoints)).unwrap()
}

/// Returns the addresses of all nodes, starting with `first`.
fn endpoints(trio: &Trio, first: u64) -> String {
    let [second, third] = others(first);
    let addresses = [first, second, third].map(|id| trio.resp(id).to_string());
    addresses.join(",")
}

type Acquired = JoinHandle<Result<Lease, AcquireError>>;

struct Clients {
    runtime: Runtime,
}

impl Clients {
    fn connect(&self, owner: &str, endpoints: &str, kit: &TestKit) -> FenceClient {
        let builder = FenceClient::builder()
            .owner(OwnerId::new(owner).unwrap())
            .operation_timeout(SOON)
            .test_kit(kit);
        self.runtime.block_on(builder.connect(endpoints)).unwrap()
    }

    fn ask(&self, client: &FenceClient, name: &str, wait: Duration) -> Acquired {
        let asked = client.lease(name).ttl(TTL).wait(wait);
        self.runtime.spawn(asked.acquire())
    }

    fn granted(&self, acquired: Acquired) -> Lease {
        let limited = async { tokio::time::timeout(WAIT, acquired).await };
        self.runtime.block_on(limited).unwrap().unwrap().unwrap()
    }

    fn release(&self, lease: &Lease) {
        self.runtime.block_on(lease.release()).unwrap();
    }
}

/// Returns the holder's token, or `None` if the lease is free or cannot be read now.
fn token_of(watcher: &mut Client, name: &str) -> Option<u64> {
    match watcher.call(&format!("LEASE.GET {name}")) {
        Reply::Array(fields) => match fields.get(1) {
            Some(Reply::Integer(token)) => u64::try_from(*token).ok(),
            _ => None,
        },
        _ => None,
    }
}

#[test]
fn a_killed_leader_costs_a_holder_nothing_a_waiter_no_place_and_a_request_in_flight_no_second_token() {
    let clients = Clients { runtime: runtime() };
    let mut trio = Trio::form(NODES);
    let leader = trio.leader();
    let [here, _] = others(leader);
    let all = endpoints(&trio, leader);
    let kit = TestKit::new();
    let holder = clients.connect("holder", &all, &TestKit::new());
    let held = clients.granted(clients.ask(&holder, "job", Duration::ZERO));
    let mut watcher = trio.client(here);
    let waiter = clients.connect("waiter", &all, &TestKit::new());
    let first = clients.ask(&waiter, "job", WAIT);
    watcher.wait_for_waiters("job", 1);
    let behind = clients.connect("behind", &trio.resp(here).to_string(), &TestKit::new());
    let second = clients.ask(&behind, "job", WAIT);
    watcher.wait_for_waiters("job", 2);
    // The leader grants the lease, and dies before the reply arrives.
    let asking = clients.connect("asking", &all, &kit);
    let gate = kit.hold_next_answer(LeaseVerb::Acquire);
    let under_way = clients.ask(&asking, "other", Duration::ZERO);
    clients.runtime.block_on(gate.reached());
    let granted = wait_until("it is granted", || token_of(&mut watcher, "other"));

    let killed_at = now();
    trio.kill(leader);
    kit.lose_leader();
    gate.open();
    kit.elect_leader();
    let answered = clients.granted(under_way);
    assert_eq!(
        answered.token().get(),
        granted,
        "the same grant, at the new leader"
    );
    wait_until("the lease was held for longer than its ttl", || {
        assert!(held.is_valid(), "lost: {:?}", held.renewal_failure());
        (killed_at.elapsed() > HELD_FOR).then_some(())
    });
    watcher.wait_for_waiters("job", 2);
    assert_eq!(token_of(&mut watcher, "job"), Some(held.token().get()));

    clients.release(&held);
    let next = clients.granted(first);
    assert!(next.token() > held.token());
    clients.release(&next);
    let last = clients.granted(second);
    assert!(last.token() > next.token());
    clients.release(&last);
    clients.release(&answered);
}

#[test]
fn a_wait_at_a_paused_leader_keeps_its_place_at_another_node() {
    let clients = Clients { runtime: runtime() };
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    let [here, there] = others(leader);
    let mut watcher = trio.client(here);
    let holder = clients.connect("holder", &endpoints(&trio, here), &TestKit::new());
    let held = clients.granted(clients.ask(&holder, "job", Duration::ZERO));
    let waiter = clients.connect("waiter", &endpoints(&trio, leader), &TestKit::new());
    let first = clients.ask(&waiter, "job", WAIT);
    watcher.wait_for_waiters("job", 1);
    let behind = clients.connect("behind", &trio.resp(there).to_string(), &TestKit::new());
    let second = clients.ask(&behind, "job", WAIT);
    watcher.wait_for_waiters("job", 2);

    trio.pause(leader);
    let stopped_at = now();
    trio.leader_among(&[here, there]);
    wait_until("the lease was held meanwhile", || {
        assert!(held.is_valid(), "lost: {:?}", held.renewal_failure());
        (stopped_at.elapsed() > HELD_FOR).then_some(())
    });
    watcher.wait_for_waiters("job", 2);
    clients.release(&held);
    let next = clients.granted(first);
    assert!(!second.is_finished(), "out of turn");
    clients.release(&next);
    let last = clients.granted(second);
    assert!(last.token() > next.token() && next.token() > held.token());
    trio.resume(leader);
    clients.release(&last);
}

#[test]
fn co_holders_and_a_waiter_for_several_names_outlive_a_killed_leader() {
    let mut trio = Trio::form(NODES);
    trio.wait_for_latest_version();
    let leader = trio.leader();
    let clients = Clients { runtime: runtime() };
    let client = clients.connect("worker", &endpoints(&trio, leader), &TestKit::new());
    let read = || client.lease("season").shared().ttl(WAIT).try_acquire();
    let readers = [(); 2].map(|()| clients.runtime.block_on(read()).unwrap());
    let mut leaders = client.election("report").observe().unwrap();
    assert_eq!(clients.runtime.block_on(leaders.next()).unwrap(), None);
    let closing = client.leases(["report", "season"]).wait(WAIT).acquire_all();
    let closing = clients.runtime.spawn(closing);
    let is_reserved = |trio: &Trio, id| trio.client(id).say("LEASE.LIST PREFIX season").contains(":1]");
    wait_until("it waits", || is_reserved(&trio, leader).then_some(()));

    trio.kill(leader);
    let [survivor, _] = others(leader);
    trio.wait_for_write(survivor);
    assert!(is_reserved(&trio, survivor) && !closing.is_finished());
    readers.iter().for_each(|reader| clients.release(reader));
    let closing = clients.runtime.block_on(closing).unwrap().unwrap();
    assert!(closing.fence("season").unwrap().token > readers[1].holder_token());
    let seen = clients.runtime.block_on(leaders.next()).unwrap().unwrap();
    assert_eq!(seen.token, closing.fence("report").unwrap().token);
}
