//! A load generator: clients that acquire, renew and release leases, and record every attempt in a history.
//!
//! A client retries a request of unknown outcome on the next node, with the same request id.
//!
//! The clients run at full speed while the test waits for their progress, and just afterward, when it injects a fault.
//! At other times they rest between requests, unless sweeps are [whole](crate::sweep::is_whole).

mod worker;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use lease_core::wire::{GetReply, LeaseView};

use self::worker::{Role, Worker};
use crate::clock::{SOON, Stopwatch};
use crate::history::{
    History, Micros, Op, Outage, Outcome, Promise, REQUESTS_REMEMBERED, Record, check, check_times,
};
use crate::random::Random;
use crate::resp::Client;

/// The default for `LEASE_TEST_SEED`.
const SEED: u64 = 20_261_130;
/// An expired lease is replaced within these times, on a busy host.
const PROMISE: Promise = Promise {
    commit: 1_000_000,
    leader_change: 200_000,
};
/// How long the clients stay at full speed after a mark or a wait.
const HURRY: Micros = 150_000;
/// The process number of the final reads. Clients count from 1.
const READER: u32 = 0;

/// Running clients and their history.
#[derive(Debug)]
pub struct Load {
    /// Every attempt so far.
    pub history: Arc<History>,
    /// The clock of the history.
    pub clock: Stopwatch,
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    /// Signals a change of the counts.
    progressed: Condvar,
    /// Signals new addresses, a hurry or a stop.
    redirected: Condvar,
}

#[derive(Debug, Default)]
struct State {
    addresses: Vec<SocketAddr>,
    marked_at: Micros,
    /// Grants that were requested after the mark.
    grants: u64,
    /// Replies with a known outcome since the mark.
    replies: u64,
    stopped: bool,
    /// The clients do not rest before this time.
    hurries_until: Micros,
    /// The percentage of requests before which a client moves to the next node.
    roaming_percent: u64,
}

impl Load {
    /// Starts clients of which every second one takes short leases and abandons some.
    ///
    /// The clients take their reply timeouts from `timeouts` in turn.
    #[must_use]
    pub fn start(addresses: Vec<SocketAddr>, clients: u32, timeouts: &[Duration]) -> Self {
        let role = |process: u32| match process.is_multiple_of(2) {
            true => Role::ShortLeases,
            false => Role::LongLeases,
        };
        Self::start_with(addresses, (1..=clients).map(role), timeouts)
    }

    /// Starts clients whose leases never expire during a test. The last one locks with a plain `SET`.
    #[must_use]
    pub fn without_expiry(address: SocketAddr, clients: usize) -> Self {
        let roles = std::iter::repeat_n(Role::LastingLeases, clients - 1).chain([Role::PlainSet]);
        Self::start_with(vec![address], roles, &[SOON])
    }

    fn start_with(
        addresses: Vec<SocketAddr>,
        roles: impl Iterator<Item = Role>,
        timeouts: &[Duration],
    ) -> Self {
        let mut load = Self {
            history: Arc::new(History::new()),
            clock: Stopwatch::start(),
            shared: Arc::default(),
            threads: Vec::new(),
        };
        load.redirect(addresses);
        for ((process, role), timeout) in (1..).zip(roles).zip(timeouts.iter().cycle()) {
            let worker = Worker::new(&load, process, role, *timeout);
            load.threads.push(std::thread::spawn(move || worker.run()));
        }
        load
    }

    /// Sets where new connections go. With no address, a client whose connection breaks waits for one.
    pub fn redirect(&self, addresses: Vec<SocketAddr>) {
        self.shared.lock().addresses = addresses;
        self.shared.redirected.notify_all();
    }

    /// Makes clients change their node now and then, so that every node has some.
    pub fn roam(&self) {
        self.shared.lock().roaming_percent = 5;
    }

    /// Resets the counts of grants and replies, and returns the time.
    #[expect(clippy::must_use_candidate, reason = "tests also call it only to reset")]
    pub fn mark(&self) -> Micros {
        let mut state = self.shared.lock();
        (state.grants, state.replies) = (0, 0);
        state.marked_at = self.clock.micros();
        state.hurries_until = state.marked_at + HURRY;
        self.shared.redirected.notify_all();
        state.marked_at
    }

    /// The number of grants that were requested after the mark.
    #[must_use]
    pub fn grants(&self) -> u64 {
        self.shared.lock().grants
    }

    /// Waits for `count` grants that were requested after the mark.
    pub fn wait_for_grants(&self, count: u64) {
        self.wait_for(count, "grants", |state| state.grants);
    }

    /// Waits for `count` replies since the mark.
    pub fn wait_for_replies(&self, count: u64) {
        self.wait_for(count, "replies", |state| state.replies);
    }

    fn wait_for(&self, count: u64, what: &str, counter: fn(&State) -> u64) {
        let mut state = self.shared.lock();
        state.hurries_until = Micros::MAX;
        self.shared.redirected.notify_all();
        let progressed = &self.shared.progressed;
        let waited = progressed.wait_timeout_while(state, SOON, |state| counter(state) < count);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.hurries_until = self.clock.micros() + HURRY;
        let reached = counter(&state);
        assert!(reached >= count, "the clients got {reached} {what} of {count}");
    }

    /// Lets each client finish its request, unless there is no address to send it to, and waits for all.
    pub fn stop(&mut self) {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            assert!(thread.join().is_ok(), "a client failed");
        }
    }

    /// Reads every lease that was ever requested, records the reads, and returns the leases that are held.
    #[expect(clippy::must_use_candidate, reason = "tests also call it only to record")]
    pub fn read_all(&self, address: SocketAddr) -> Vec<(String, LeaseView)> {
        let records = self.history.records().into_iter();
        let resources: BTreeSet<String> = records.map(|record| record.resource).collect();
        let mut client = Client::connect(address).reconnecting();
        let mut held = Vec::new();
        for resource in resources {
            let call = self.clock.micros();
            let reply = GetReply::from_reply(client.call_args(&["LEASE.GET", &resource]));
            let lease = reply.unwrap_or_else(|error| panic!("{resource}: {error}")).lease;
            self.history.add(Record {
                process: READER,
                op: Op::Read,
                resource: resource.clone(),
                request_id: None,
                call,
                returned: Some(self.clock.micros()),
                outcome: Outcome::Ok,
                token: lease.as_ref().map(|lease| lease.token.get()),
                ttl_ms: lease.as_ref().and_then(|lease| lease.remaining_ms),
            });
            held.extend(lease.map(|lease| (resource, lease)));
        }
        held
    }

    /// Reads every lease on every node, and checks the whole history against the rules that hold through any pause.
    #[track_caller]
    pub fn expect_no_violation(&self) {
        // Cluster time is paused while the host stalls, which it may do at any time.
        self.expect_no_violation_or_late_expiry(&[Outage {
            from: 0,
            to: Micros::MAX,
        }]);
    }

    /// Like [`Load::expect_no_violation`], and checks that leases expire in time if the cluster was unavailable only
    /// during `outages`. A test that calls this belongs in a module `timed`.
    #[track_caller]
    pub fn expect_no_violation_or_late_expiry(&self, outages: &[Outage]) {
        let addresses = self.shared.lock().addresses.clone();
        for address in addresses {
            self.read_all(address);
        }
        let records = self.history.records();
        let mut violations = check(&records, REQUESTS_REMEMBERED);
        let (about_times, judged) = check_times(&records, outages, PROMISE);
        violations.extend(about_times);
        let lines: Vec<String> = violations.iter().take(20).map(ToString::to_string).collect();
        assert!(
            violations.is_empty(),
            "LEASE_TEST_SEED={}: {} violations\n{}",
            seed(),
            violations.len(),
            lines.join("\n")
        );
        assert!(judged.ends > 0 && judged.told > 0, "{judged:?}");
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // After a failed test, the threads end by themselves.
        self.shared.stop();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stop(&self) {
        self.lock().stopped = true;
        self.redirected.notify_all();
    }
}

/// The seed of the clients' choices.
#[must_use]
pub fn seed() -> u64 {
    Random::seed(SEED)
}

/// The prefix of every owner id that a client uses.
#[must_use]
pub fn owner_prefix(process: u32) -> String {
    format!("p{process}-")
}
