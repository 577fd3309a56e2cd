//! C15, L25: a leader that resumes after a pause does not contradict its successor.

use std::time::{Duration, Instant};

use lease_core::wire::{RenewReply, Reply};
use tests::Client;
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::history::{Op, Outage, Outcome, Record};
use tests::load::Load;
use tests::resp::Gone;
use tests::resp::has_no_outcome;

use crate::disks::Disks;

/// Every third client waits longer than the pause, so the old leader's late replies are recorded too.
const PATIENCE: [Duration; 3] = [
    Duration::from_secs(3),
    Duration::from_secs(3),
    Duration::from_secs(20),
];
/// How long a fault outlasts the TTL, so that the lease has expired by the old leader's clock when it resumes.
const PAST_THE_TTL: Duration = Duration::from_secs(1);
/// Long enough for the old leader to process its backlog.
const GOES_ON: Duration = Duration::from_secs(2);
/// Outlasts the replacement of the leader and a stall of the host together.
const TTL: Duration = Duration::from_secs(8);
const RENEW_EVERY: Duration = Duration::from_millis(250);

/// Pauses the leader while a holder renews a lease of `ttl`. Returns the stopped load, and when the leader was paused.
fn hold_through_a_pause(trio: &Trio, ttl: Duration) -> (Load, Outage) {
    let mut load = Load::start(trio.addresses(), 9, &PATIENCE);
    load.mark();
    load.wait_for_grants(60);
    let old = trio.leader();
    let mut holder = Holder::acquire(trio, others(old), &load, ttl);

    trio.pause(old);
    let from = load.mark();
    let stopped_at = now();
    holder.hold_until("others are granted while the leader is paused", || {
        stopped_at.elapsed() >= ttl + PAST_THE_TTL && load.grants() >= 20
    });
    assert_ne!(trio.leader_among(&others(old)), old);
    let to = load.clock.micros();
    trio.resume(old);
    holder.hold_after_the_fault();
    load.stop();
    (load, Outage { from, to })
}

/// Like [`hold_through_a_pause`], but only the leader's disk hangs. It stays reachable throughout.
fn hold_through_a_hung_sync(trio: &Trio, disks: &Disks, ttl: Duration) -> (Load, Outage) {
    let mut load = Load::start(trio.addresses(), 9, &PATIENCE);
    load.mark();
    load.wait_for_grants(60);
    let stuck = trio.leader();
    let mut holder = Holder::acquire(trio, others(stuck), &load, ttl);

    disks.hang(stuck);
    let from = load.mark();
    let hung_at = now();
    holder.hold_until("the disk has hung for longer than the ttl", || {
        hung_at.elapsed() >= ttl + PAST_THE_TTL
    });
    println!("while the leader's disk hung: {} grants", load.grants());
    disks.go_on(stuck);
    let to = load.clock.micros();
    holder.hold_after_the_fault();
    load.stop();
    (load, Outage { from, to })
}

#[test]
fn c15_a_leader_that_was_paused_ends_no_lease_that_was_renewed_elsewhere_and_contradicts_no_node() {
    let trio = Trio::form(NODES);
    let (load, _) = hold_through_a_pause(&trio, TTL);
    load.expect_no_violation();
}

#[test]
fn l25_a_leader_that_hangs_in_a_sync_ends_no_live_lease_and_contradicts_nobody() {
    let disks = Disks::new();
    let trio = disks.form();
    let (load, _) = hold_through_a_hung_sync(&trio, &disks, TTL);
    load.expect_no_violation();
}

/// A holder that renews at the other two nodes.
struct Holder<'a> {
    trio: &'a Trio,
    at: [u64; 2],
    client: Option<Client>,
    token: u64,
    ttl_ms: u64,
    load: &'a Load,
    asked_at: Instant,
}

impl<'a> Holder<'a> {
    const LEASE: &'static str = "held";

    fn acquire(trio: &'a Trio, at: [u64; 2], load: &'a Load, ttl: Duration) -> Self {
        let [first, _] = at;
        let mut client = trio.client(first);
        let (call, asked_at) = (load.clock.micros(), now());
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap();
        let granted = client.call(&format!("LEASE.ACQUIRE {} me {ttl_ms} REQ r", Self::LEASE));
        let token = match &granted {
            Reply::Array(fields) => match fields.as_slice() {
                [_, Reply::Integer(token), ..] => u64::try_from(*token).unwrap(),
                _ => panic!("{granted:?}"),
            },
            _ => panic!("{granted:?}"),
        };
        load.history.add(Record {
            process: 0,
            op: Op::Acquire,
            resource: Self::LEASE.to_owned(),
            request_id: None,
            call,
            returned: Some(load.clock.micros()),
            outcome: Outcome::Ok,
            token: Some(token),
            ttl_ms: Some(ttl_ms),
        });
        Self {
            trio,
            at,
            client: Some(client),
            token,
            ttl_ms,
            load,
            asked_at,
        }
    }

    /// Renews until `condition` holds, and panics if a renewal is refused.
    fn hold_until(&mut self, what: &str, condition: impl Fn() -> bool) {
        wait_until(what, || {
            if self.asked_at.elapsed() >= RENEW_EVERY {
                self.renew();
            }
            condition().then_some(())
        });
    }

    /// Renews until the old leader has processed its backlog, and the nodes agree on a leader.
    fn hold_after_the_fault(&mut self) {
        let (resumed_at, load) = (now(), self.load);
        load.mark();
        self.hold_until("the old leader has gone on for a while", || {
            resumed_at.elapsed() >= GOES_ON && load.grants() >= 50
        });
        self.trio.leader();
    }

    fn renew(&mut self) {
        let asked_at = now();
        let [here, next] = self.at;
        let mut client = self.client.take().unwrap_or_else(|| self.trio.client(here));
        let ttl_ms = self.ttl_ms;
        let args = [
            "LEASE.RENEW",
            Self::LEASE,
            &self.token.to_string(),
            &ttl_ms.to_string(),
        ];
        let mut record = Record {
            process: 0,
            op: Op::Renew,
            resource: Self::LEASE.to_owned(),
            request_id: None,
            call: self.load.clock.micros(),
            returned: None,
            outcome: Outcome::Unknown,
            token: Some(self.token),
            ttl_ms: Some(ttl_ms),
        };
        let answer: Result<Reply, Gone> = client.try_call(&args);
        match answer {
            Ok(reply) if !has_no_outcome(&reply) => {
                let renewed = RenewReply::from_reply(reply).unwrap();
                assert!(
                    matches!(renewed, RenewReply::Renewed { .. }),
                    "{renewed:?}, {:?} after the last renewal that was confirmed",
                    self.asked_at.elapsed()
                );
                record.returned = Some(self.load.clock.micros());
                record.outcome = Outcome::Ok;
                self.asked_at = asked_at;
                self.client = Some(client);
            }
            _ => self.at = [next, here],
        }
        self.load.history.add(record);
    }
}

mod timed {
    use tests::sweep::sample;

    use super::*;

    #[test]
    fn a_paused_or_hung_leader_costs_no_lease_of_five_seconds_and_delays_expiries_only_while_it_lasts() {
        let ttl = Duration::from_secs(5);
        for only_its_disk in sample(1, [false, true]) {
            let disks = Disks::new();
            let trio = disks.form();
            let (load, outage) = if only_its_disk {
                hold_through_a_hung_sync(&trio, &disks, ttl)
            } else {
                hold_through_a_pause(&trio, ttl)
            };
            load.expect_no_violation_or_late_expiry(&[outage]);
        }
    }
}
