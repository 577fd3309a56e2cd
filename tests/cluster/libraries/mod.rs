//! Redis clients and lock libraries for Rust. Each acquires, contends for, extends, loses and releases locks. It does
//! so on a single node, and through a follower of three nodes whose leader is killed while locks are held.
//!
//! `scripts/suites/libraries` tests the libraries of other languages.

mod fred;
mod redis_rs;
mod rslock;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tests::Launch;
use tests::clock::eventually;
use tests::cluster::{NODES, Trio, others};
use tokio::runtime::Runtime;

/// Longer than any test takes.
const LONG: Duration = Duration::from_secs(600);
/// Short enough to expire while another client waits.
const SHORT: Duration = Duration::from_millis(50);

const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end";

fn runtime() -> Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().build().unwrap()
}

/// Returns a unique key.
fn key() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("lock:{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap()
}

/// Runs the tests that need no failover.
async fn use_locks(address: SocketAddr) {
    for protocol in redis_rs::PROTOCOLS {
        redis_rs::use_locks(address, protocol).await;
    }
    for version in fred::VERSIONS {
        fred::use_locks(address, version).await;
    }
    rslock::use_locks(address).await;
}

/// The libraries repeat no command, so a stall of the host would fail them.
mod timed {
    use super::*;

    #[test]
    fn redis_rs_fred_and_rslock_take_extend_lose_and_release_locks_at_one_node() {
        let node = Launch::in_memory().start();
        runtime().block_on(use_locks(node.resp()));
    }

    #[test]
    fn locks_of_redis_rs_fred_and_rslock_through_a_follower_outlive_the_leader() {
        let runtime = runtime();
        let mut trio = Trio::form(NODES);
        let leader = trio.leader();
        let [here, _] = others(leader);
        let address = trio.resp(here);
        let (of_redis_rs, of_fred, of_rslock) = runtime.block_on(async {
            use_locks(address).await;
            (
                redis_rs::Held::take(address).await,
                fred::Held::take(address).await,
                rslock::Held::take(address).await,
            )
        });
        trio.kill(leader);
        trio.wait_for_write(here);
        runtime.block_on(async {
            of_redis_rs.goes_on().await;
            of_fred.goes_on().await;
            of_rslock.goes_on().await;
            use_locks(address).await;
        });
    }
}
