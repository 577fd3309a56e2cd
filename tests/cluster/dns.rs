//! `fence` and the ledger while DNS is slow or fails. `addresses.rs` covers peers.

use std::fs;
use std::net::TcpStream;

use reward_ledger::testing::server::{PostgresServer, execute};
use tempfile::TempPath;
use tests::clock::wait_until;
use tests::cluster::free_address;
use tests::fence::fence_under;
use tests::{Launch, Node, artifact, http};

use crate::ledger_health::uri;

const WORKS: &str = "dns 127.0.0.1";
const SLOW: &str = "dns slow\ndns 127.0.0.1";
const FAILS: &str = "";

fn orders(order: &str) -> TempPath {
    let orders = tempfile::NamedTempFile::new().unwrap().into_temp_path();
    fs::write(&orders, order).unwrap();
    orders
}

fn fence(node: &Node, orders: &TempPath, servers: &str, arguments: &[&str]) -> Node {
    let environment = [
        format!("LD_PRELOAD={}", artifact::fault_library().display()),
        format!("FAULTS_UNDER={}", orders.display()),
        format!("FAULTS_ORDER={}", orders.display()),
    ];
    let servers = servers.replace("PORT", &node.resp().port().to_string());
    let arguments = [&["--servers", &servers], arguments].concat();
    fence_under(
        &environment.each_ref().map(String::as_str),
        node.resp(),
        arguments,
    )
}

#[test]
fn fence_connects_while_dns_is_slow() {
    let (node, orders) = (Launch::in_memory().start(), orders(SLOW));
    for servers in ["a.test:PORT", "a.test:PORT,b.test:PORT,c.test:PORT"] {
        let locked = fence(&node, &orders, servers, &["lock", "job", "--", "true"]);
        locked.wait().expect_clean();
    }
    let watch = fence(&node, &orders, "a.test:PORT", &["watch", "job", "--count", "1"]);
    let mut client = node.client();
    wait_until("an event is printed", || {
        client.call("SET job me NX");
        client.call("DEL job");
        watch.stdout().text().contains("job").then_some(())
    });
}

#[test]
fn fence_reports_a_name_that_never_resolved() {
    let (node, orders) = (Launch::in_memory().start(), orders(FAILS));
    let exit = fence(&node, &orders, "a.test:PORT", &["get", "job"]).wait();
    exit.expect_failure(&["a.test", "failed to lookup address"]);
}

#[test]
fn a_held_lease_reconnects_while_dns_fails_or_is_slow() {
    for fault in [FAILS, SLOW] {
        let (node, orders) = (Launch::in_memory().start(), orders(WORKS));
        let job = "echo running; while kill -0 $PPID; do sleep 0.1; done";
        let arguments = ["lock", "job", "--ttl", "6s", "--", "sh", "-c", job];
        let lock = fence(&node, &orders, "a.test:PORT", &arguments);
        lock.stdout().wait_for_text("running");
        fs::write(&orders, fault).unwrap();
        let mut client = node.client();
        assert_ne!(client.say("CLIENT KILL TYPE normal"), ":0");
        wait_until("a new connection renews the lease", || {
            assert_eq!(client.say("EXISTS job"), ":1", "{fault:?}");
            client.say("CLIENT LIST").contains("renew").then_some(())
        });
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_ledger_reconnects_to_postgres_while_dns_fails() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (database, address, orders) = (free_address(), free_address(), orders(WORKS));
    let server = runtime.block_on(PostgresServer::start_at(database)).unwrap();
    let url = runtime.block_on(server.database_with_ledger());
    let store = uri(&runtime, &url, &format!("db.test:{}", database.port()));
    let launch = Launch::ledger_on(&store, &address.to_string());
    let _ledger = launch.faults(&orders, &orders).spawn();
    wait_until("the ledger listens", || TcpStream::connect(address).ok());
    fs::write(&orders, FAILS).unwrap();
    let disconnect = "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity \
        WHERE application_name = 'reward-ledger'";
    assert!(!runtime.block_on(execute(&url, disconnect)).unwrap().is_empty());
    wait_until("the ledger serves again", || {
        (http::get(address, "/v1/outbox").status == 200).then_some(())
    });
}
