//! C17, L26: repeated leader losses neither shorten a lease nor extend it beyond the published bound.

use std::time::Duration;

use lease_core::wire::{GetReply, RenewReply};
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};

const ELECTIONS: u32 = 5;
const TTL: Duration = Duration::from_secs(8);
/// The published allowance for each leader change, in addition to the time without a leader.
const LEADER_CHANGE: Duration = Duration::from_millis(200);
/// The allowance for a commit and for polling, on a busy host.
const COMMIT: Duration = Duration::from_secs(1);

/// Returns the remaining TTL of the dead holder's lease, or `None` if it is free.
fn left_of_dead(trio: &Trio, id: u64) -> Option<Duration> {
    let lease = GetReply::from_reply(trio.client(id).call("LEASE.GET dead"))
        .unwrap()
        .lease;
    Some(Duration::from_millis(lease?.remaining_ms.unwrap()))
}

#[test]
fn a_killed_leader_is_replaced_before_the_election_timeout() {
    let mut trio = Trio::form_by(NODES, |trio, id| {
        trio.spawn_as(id, trio.launch(id).args(["--election-timeout", "10s"]));
    });
    let leader = trio.leader();
    let killed_at = now();
    trio.kill(leader);
    for id in others(leader) {
        trio.wait_for_write(id);
    }
    // An ordinary election starts after 15 s at the earliest.
    assert!(killed_at.elapsed() < Duration::from_secs(14));
}

/// Tests that depend on the length of a leader change.
mod timed {
    use super::*;

    #[test]
    fn c17_l26_five_elections_reset_no_ttl_and_a_live_holder_keeps_what_it_was_promised() {
        let mut trio = Trio::form(NODES);
        let ttl_ms = TTL.as_millis();
        let leader = trio.leader();
        let mut client = trio.client(leader);
        // Two holders: one dies at once, the other one renews after each election.
        let granted_at = now();
        for name in ["dead", "live"] {
            assert_eq!(client.say(&format!("SET {name} me NX PX {ttl_ms}")), "+OK");
        }
        let granted_by = now();
        let token = client
            .say("LEASE.TOKEN live me")
            .trim_start_matches(':')
            .to_owned();
        let mut stood_still = Duration::ZERO;
        let (mut renewed_at, mut seen_free) = (granted_at, false);
        for election in 1..=ELECTIONS {
            let leader = trio.leader();
            let [one, _] = others(leader);
            let killed_at = now();
            trio.kill(leader);
            let renew = format!("LEASE.RENEW live {token} {ttl_ms}");
            let sent = now();
            let renewed = RenewReply::from_reply(trio.client(one).call(&renew)).unwrap();
            assert!(
                matches!(renewed, RenewReply::Renewed { .. }),
                "a lease of {TTL:?} is lost {:?} after its last renewal: {renewed:?}",
                renewed_at.elapsed()
            );
            renewed_at = sent;
            stood_still += killed_at.elapsed() + LEADER_CHANGE;
            let seen = now();
            match left_of_dead(&trio, one) {
                Some(left) => {
                    let most =
                        (TTL + stood_still).saturating_sub(granted_by.elapsed().min(seen - granted_by));
                    assert!(
                        left <= TTL && left <= most,
                        "election {election}: {left:?} are left, at most {most:?} may be"
                    );
                }
                None => {
                    assert!(granted_at.elapsed() >= TTL - TTL / 1_000, "before its time");
                    seen_free = true;
                }
            }
            trio.start(leader);
        }
        let id = trio.leader();
        wait_until("the dead one's lease is free", || {
            left_of_dead(&trio, id).is_none().then_some(())
        });
        let after = granted_at.elapsed();
        println!("across {ELECTIONS} elections a dead holder's lease of {TTL:?} was free after {after:?}");
        // If the lease was free earlier, no read observed it then.
        assert!(
            seen_free || after <= TTL + stood_still + COMMIT,
            "after {after:?}, and the cluster stood still for {stood_still:?}"
        );
        assert_eq!(
            trio.client(id).say("LEASE.TOKEN live me"),
            format!(":{token}"),
            "the live one is held"
        );
    }
}
