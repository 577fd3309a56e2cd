//! The client against the real lease machine, without sockets in paused time and over TCP, and against the real store,
//! embedded and as a server.
//!
//! Names begin with the case or scenario that they stand for.

mod acquire_cases;
mod cluster_cases;
mod connecting;
mod durations;
mod fake_server;
mod hold_cases;
mod inspection;
mod locks;
mod machine_store;
mod minimum_hold;
mod pending_releases;
pub(crate) mod real_store;
mod release_cases;
mod tcp_cases;
mod two_clients;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use lease_core::wire::LeaseVerb;

use crate::client::FenceClient;
use crate::client::builder::ClientBuilder;
use crate::testing::{ManualClock, TestKit};
use machine_store::{CountedFrom, Direct, MachineStore};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A TTL in real time. Two thirds of it are left at each renewal, which outlasts a stall of the host.
const STALL_PROOF_TTL: Duration = Duration::from_secs(6);

/// For tests of timeouts, in real time.
fn quick() -> ClientBuilder {
    FenceClient::builder()
        .connect_timeout(ms(500))
        .request_timeout(ms(300))
        .operation_timeout(ms(3_000))
        .backoff(ms(5), ms(40))
}

/// For the other tests in real time. A stall of the host ends none of its timeouts.
fn unhurried() -> ClientBuilder {
    quick()
        .connect_timeout(ms(30_000))
        .request_timeout(ms(30_000))
        .operation_timeout(ms(30_000))
}

/// A client with its own clock and faults.
struct Side {
    client: FenceClient,
    kit: TestKit,
    clock: ManualClock,
}

impl Side {
    fn new(store: &Arc<MachineStore>) -> Self {
        Self::with(store, Duration::ZERO, |builder| builder)
    }

    fn with(
        store: &Arc<MachineStore>,
        latency_max: Duration,
        settings: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Self {
        Self::counting(store, CountedFrom::Send, latency_max, settings)
    }

    fn counting(
        store: &Arc<MachineStore>,
        counted_from: CountedFrom,
        latency_max: Duration,
        settings: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Self {
        let clock = ManualClock::new();
        let kit = TestKit::with_clock(&clock);
        let builder = settings(FenceClient::builder().test_kit(&kit));
        let shown = builder.clock();
        let direct = Direct {
            store: Arc::clone(store),
            clock: shown.clone(),
            latency_max,
            counted_from,
        };
        let client = builder.assemble(Arc::new(direct), shown).unwrap();
        Self { client, kit, clock }
    }

    fn renewals_sent(&self) -> u64 {
        self.kit.sent(LeaseVerb::RenewMany)
    }
}

/// Waits for what other tasks do; in paused time the clock goes on meanwhile.
async fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    for _ in 0..30_000 {
        if is_so() {
            return;
        }
        tokio::time::sleep(ms(1)).await;
    }
    panic!("never: {what}");
}
