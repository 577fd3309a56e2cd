//! C40: tens of thousands of leases on three nodes are renewed and expired on time, without delaying an election.
//!
//! The default run is smaller and shorter. The full run prints figures, and needs a release build and a dedicated host:
//! `LEASE_TEST_LEASES=50000 LEASE_TEST_TTL_S=20 cargo test --release -p tests --test cluster -- --nocapture c40`.

use std::time::{Duration, Instant};

use lease_core::wire::{AcquireReply, RenewReply, Reply};
use tests::Client;
use tests::clock::{SOON, now, wait_within};
use tests::cluster::{NODES, Trio, others};
use tests::resp::encoded;
use tests::resp::has_no_outcome;
use tests::show::show;
use tests::sweep::is_whole;

use crate::kills::number;

/// `LEASE_TEST_LEASES` overrides this.
const LEASES: u64 = 2_000;
/// `LEASE_TEST_TTL_S` overrides this.
const TTL_S: u64 = 6;
/// The leases per renewal command. `PIPELINE` commands are sent before the first reply is read.
const BATCH: usize = 200;
const PIPELINE: usize = 25;
/// Measured from the last lease's deadline.
const FREED_WITHIN: Duration = Duration::from_secs(5);
/// Far longer than an election takes on a busy host.
const GRANTS_WITHIN: Duration = Duration::from_secs(10);

/// A lease, and when its last successful request was sent.
struct Held {
    name: String,
    token: u64,
    asked_at: Instant,
}

struct Fleet {
    held: Vec<Held>,
    /// The greatest age of any lease at its renewal.
    oldest: Duration,
    lost: usize,
}

impl Fleet {
    fn acquire(client: &mut Client, prefix: &str, count: usize) -> Self {
        let mut held = Vec::with_capacity(count);
        let names: Vec<String> = (0..count).map(|number| format!("{prefix}-{number}")).collect();
        let ttl_ms = ttl().as_millis().to_string();
        for names in names.chunks(BATCH * PIPELINE / 10) {
            let asked_at = now();
            let requests: Vec<u8> = names
                .iter()
                .flat_map(|name| encoded(&["LEASE.ACQUIRE", name, "me", &ttl_ms, "REQ", name]))
                .collect();
            client.send_raw(&requests);
            for name in names {
                match AcquireReply::from_reply(client.receive()).unwrap() {
                    AcquireReply::Granted { token, .. } => held.push(Held {
                        name: name.clone(),
                        token: token.get(),
                        asked_at,
                    }),
                    other => panic!("{name}: {other:?}"),
                }
            }
        }
        Self {
            held,
            oldest: Duration::ZERO,
            lost: 0,
        }
    }

    /// Renews every lease that is due, and returns how long that took. A renewal with an unknown outcome stays due.
    fn renew_due(&mut self, client: &mut Client) -> Duration {
        let began = now();
        let due = |held: &&mut Held| held.asked_at.elapsed() >= ttl() / 3;
        let mut due: Vec<&mut Held> = self.held.iter_mut().filter(due).collect();
        for group in due.chunks_mut(BATCH * PIPELINE) {
            let asked_at = now();
            for batch in group.chunks(BATCH) {
                client.send_raw(&renewal(batch));
            }
            for batch in group.chunks_mut(BATCH) {
                let (oldest, lost) = take_answer(batch, client.receive(), asked_at);
                self.oldest = self.oldest.max(oldest);
                self.lost += lost;
            }
        }
        began.elapsed()
    }

    /// Renews leases until `condition` holds, and returns the duration of the longest round.
    fn live_until(&mut self, client: &mut Client, what: &str, condition: impl Fn() -> bool) -> Duration {
        let mut longest = Duration::ZERO;
        wait_within(ttl() * 10, what, || {
            if condition() {
                return Some(());
            }
            longest = longest.max(self.renew_due(client));
            None
        });
        longest
    }

    #[track_caller]
    fn expect_all_held(&self) {
        assert_eq!(
            self.lost, 0,
            "lost; the oldest renewal came after {:?}",
            self.oldest
        );
        assert!(self.oldest < ttl(), "{:?}", self.oldest);
    }
}

/// Applies a reply. Returns the age of the oldest renewed lease, and the number of lost leases.
fn take_answer(batch: &mut [&mut Held], reply: Reply, asked_at: Instant) -> (Duration, usize) {
    let (mut oldest, mut lost) = (Duration::ZERO, 0);
    if has_no_outcome(&reply) {
        return (oldest, lost);
    }
    let Reply::Array(replies) = reply else {
        panic!("{}", show(&reply));
    };
    let answered = batch.iter_mut().zip(replies);
    for (held, reply) in answered.filter(|(_, reply)| !has_no_outcome(reply)) {
        match RenewReply::from_reply(reply).unwrap() {
            RenewReply::Renewed { .. } => {
                oldest = oldest.max(held.asked_at.elapsed());
                held.asked_at = asked_at;
            }
            RenewReply::Lost { .. } => lost += 1,
        }
    }
    (oldest, lost)
}

fn renewal(batch: &[&mut Held]) -> Vec<u8> {
    let mut words = vec!["LEASE.MRENEW".to_owned()];
    for held in batch {
        words.extend([held.name.clone(), held.token.to_string()]);
    }
    encoded(&words).to_vec()
}

fn leases() -> usize {
    usize::try_from(number("LEASE_TEST_LEASES", LEASES)).unwrap()
}

fn ttl() -> Duration {
    Duration::from_secs(number("LEASE_TEST_TTL_S", TTL_S))
}

/// Returns the number of live leases in a node's metrics.
fn live(trio: &Trio, id: u64) -> usize {
    let metrics = tests::http::get(trio.node(id).admin(), "/metrics").body;
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix("lease_leases_held "));
    line.unwrap_or_else(|| panic!("{metrics}")).parse().unwrap()
}

/// With renewals stopped, checks how long after the last deadline all leases are gone.
fn expect_freed_in_time(trio: &Trio, id: u64, fleet: &Fleet) {
    let last = fleet.held.iter().map(|held| held.asked_at).max().unwrap();
    let left = (ttl() + SOON).saturating_sub(last.elapsed());
    wait_within(left, "all leases have expired", || {
        (live(trio, id) == 0).then_some(())
    });
    let freed = last.elapsed().saturating_sub(ttl());
    println!("all renewals stopped: all are free {freed:?} after the last one's time");
    assert!(freed < FREED_WITHIN, "{freed:?}");
}

fn expect_renewal_and_expiry(trio: &Trio) {
    let leader = trio.leader();
    let mut client = trio.client(leader);
    let began = now();
    let mut fleet = Fleet::acquire(&mut client, "first", leases());
    println!("{} leases taken in {:?}", leases(), began.elapsed());
    let until = now() + ttl() * 3 / 2;
    let longest = fleet.live_until(&mut client, "one and a half ttls have passed", || now() >= until);
    println!(
        "held through one and a half ttls: the longest round of renewals took {longest:?}, the oldest lease was {:?} old",
        fleet.oldest
    );
    fleet.expect_all_held();
    expect_freed_in_time(trio, leader, &fleet);
}

fn expect_renewal_and_expiry_through_a_leader_kill(trio: &mut Trio) {
    let leader = trio.leader();
    let mut client = trio.client(leader);
    let mut fleet = Fleet::acquire(&mut client, "second", leases());
    fleet.renew_due(&mut client);
    trio.kill(leader);
    let killed_at = now();
    let [one, other] = others(leader);
    let mut client = trio.client(one);
    assert_eq!(client.say("SET probe me NX PX 60000"), "+OK");
    let grants_after = killed_at.elapsed();
    let until = now() + ttl();
    let longest = fleet.live_until(&mut client, "a ttl has passed", || now() >= until);
    println!(
        "the leader was killed: another one granted after {grants_after:?}; the longest round took {longest:?}, the oldest \
         lease was {:?} old",
        fleet.oldest
    );
    fleet.expect_all_held();
    assert!(grants_after < GRANTS_WITHIN, "{grants_after:?}");
    client.expect_effect("DEL probe", ":1");
    trio.leader_among(&[one, other]);
    expect_freed_in_time(trio, one, &fleet);
}

/// Tests that bound the time until a renewal, an expiry and an election.
mod timed {
    use super::*;

    #[test]
    fn c40_a_fleet_of_leases_is_renewed_in_time_and_freed_in_time_also_through_a_leader_kill() {
        let mut trio = Trio::form(NODES);
        if is_whole() || std::env::var_os("LEASE_TEST_LEASES").is_some() {
            expect_renewal_and_expiry(&trio);
        }
        expect_renewal_and_expiry_through_a_leader_kill(&mut trio);
    }
}
