//! From version 5, one entry grants or times out a bounded number of names for shared and multi-name waiters.

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::lock_words::{latest, lock, shared};
use super::words::{Lab, ask, caller, cancel, key, release, reloaded, renew, snapshot_of};
use crate::format::snapshot::Presence;
use crate::machine::{Command, Effect, Lock, LockGrant, Operation, Outcome, Wait};
use crate::types::{FenceToken, Timestamp};

const READERS: u64 = 100;
const NAMES: usize = 64;
/// Waiters of 64 names that one entry serves.
const PER_ENTRY: usize = 16;

/// Readers `0..READERS` wait for 64 names behind a writer of `n0`, whose token is returned.
fn crowd(for_ms: u64) -> (Lab, FenceToken) {
    let mut lab = latest();
    let writer = lab.grant(0, ask("n0", "writer", 60_000));
    let names = Vec::from_iter((0..NAMES).map(|number| format!("n{number}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let readers = (0..READERS).map(|number| {
        let attachment = caller(number);
        Operation::Lock(Box::new(Lock {
            wait: Some(Wait { for_ms, attachment }),
            ..shared(&names, &format!("reader-{number}"))
        }))
    });
    lab.operations(0, &Vec::from_iter(readers));
    assert_eq!(lab.waiters(), READERS);
    (lab, writer)
}

/// The callers that the last entry answered, and whether each was granted.
fn answered(lab: &Lab) -> Vec<(u64, bool)> {
    let answered = Vec::from_iter(lab.effects.iter().filter_map(|effect| match effect {
        Effect::Woken { attachment, outcome } => {
            Some((attachment.number, !LockGrant::of(outcome).is_empty()))
        }
        _ => None,
    }));
    assert!(answered.len() <= PER_ENTRY + 1, "{} at once", answered.len());
    answered
}

/// Ticks while something is due, and returns the answers from the last entry on. A replica that starts from a snapshot
/// before each tick must do the same.
fn drain(lab: &mut Lab, millis: u64) -> Vec<(u64, bool)> {
    let (mut all, at) = (answered(lab), Timestamp::from_millis(millis));
    while lab.machine.next_due().is_some_and(|due| due <= at) {
        let mut replica = reloaded(&lab.machine);
        assert_eq!(replica.next_due(), lab.machine.next_due());
        lab.at(millis, Command::Tick);
        assert_eq!(replica.apply(at, &[Command::Tick]).unwrap().effects, lab.effects);
        assert_eq!(snapshot_of(&replica), lab.snapshot());
        all.extend(answered(lab));
    }
    all
}

#[test]
fn a_release_grants_a_crowd_in_order_over_several_entries_between_which_others_are_served() {
    let (mut lab, writer) = crowd(5_000);
    let other = lab.grant(0, ask("other", "a", 50));
    lab.at(0, ask("other", "b", 50).waiting(50, caller(900)));
    lab.at(1, release("n0", writer));
    let mut all = answered(&lab);
    let outcomes = lab.entry(1, &[renew("other", other, 50), release("other", other)]);
    assert!(matches!(
        outcomes[..],
        [Outcome::Renewed { .. }, Outcome::Released { .. }]
    ));
    all.extend(drain(&mut lab, 1));
    assert_eq!(all.remove(PER_ENTRY), (900, true));
    assert_eq!(all, Vec::from_iter((0..READERS).map(|number| (number, true))));
    assert_eq!(lab.owners("n63").len() as u64, READERS);
}

#[test]
fn nobody_overtakes_a_deferred_waiter_and_its_departure_strands_nobody() {
    let (mut lab, writer) = crowd(5_000);
    let late = [shared(&["n5"], "late"), lock(&["n5"], "late")].map(|late| Operation::Lock(Box::new(late)));
    let entry = [
        release("n0", writer).into(),
        late[0].clone(),
        late[1].clone(),
        cancel("n9", "reader-16", "r").into(),
        Command::Detach {
            attachment: caller(17),
        }
        .into(),
    ];
    let (outcomes, _) = lab.operations(1, &entry);
    assert!(matches!(
        outcomes[1..4],
        [Outcome::Held(_), Outcome::Held(_), Outcome::Cancelled]
    ));
    assert_eq!(
        drain(&mut lab, 1).last(),
        Some(&(16, false)),
        "a detached waiter keeps its turn"
    );
    lab.at(2_001, Command::Tick);
    let rest = (17..READERS).map(|number| (number, number > 17));
    assert_eq!(drain(&mut lab, 2_001), Vec::from_iter(rest));
}

#[test]
fn a_crowd_times_out_over_several_entries_and_none_of_it_is_granted_late() {
    let (mut lab, writer) = crowd(10);
    lab.grant(0, ask("other", "a", 10));
    lab.at(10, release("n0", writer));
    assert_eq!(lab.holder("other"), None, "leases expire meanwhile");
    let all = drain(&mut lab, 10);
    assert_eq!(all, Vec::from_iter((0..READERS).map(|number| (number, false))));
    assert_eq!(lab.machine.stats().leases, 0);
}

#[test]
fn the_crowd_of_a_lost_node_leaves_over_several_entries() {
    let (mut lab, _) = crowd(60_000);
    lab.at(
        0,
        Command::NodeLost {
            node: 1,
            incarnation: 1,
        },
    );
    assert_eq!(drain(&mut lab, 2_000).len() as u64, READERS);
    assert_eq!(lab.waiters(), 0);
}

#[test]
fn a_shared_name_is_held_until_its_last_holder_expires() {
    let mut lab = latest();
    let x = lab.hold(0, shared(&["A"], "x"))[0];
    let y = lab.hold(10, shared(&["A"], "y"))[0];
    let remaining = |lab: &mut Lab| match lab.at(20, ask("A", "writer", 5)) {
        Outcome::Held(holder) => holder.remaining_ms,
        other => panic!("{other:?}"),
    };
    assert_eq!(remaining(&mut lab), Some(90));
    lab.at(20, renew("A", x.token, 500));
    lab.machine = reloaded(&lab.machine);
    assert_eq!(remaining(&mut lab), Some(500));
    lab.at(20, release("A", x.token));
    assert_eq!(remaining(&mut lab), Some(90));
    lab.at(20, renew("A", y.token, 30));
    assert_eq!(remaining(&mut lab), Some(30));
    lab.at(20, super::words::pexpire("A", 7));
    assert_eq!(remaining(&mut lab), Some(7));
}

/// One random request, departure or release in an entry that may be full. A repeated request is a retry.
fn random_operation(random: &mut TestRng, lab: &Lab, attempt: u64) -> Operation {
    let mut below = |bound: u64| random.next_u64() % bound;
    let (number, name) = (below(200), format!("n{}", below(66)));
    let holders = lab.machine.holders(&key(&name), 1);
    match (below(8), holders.first()) {
        (0, _) => cancel(&name, &format!("reader-{number}"), "r").into(),
        (1, _) => Command::Detach {
            attachment: caller(number),
        }
        .into(),
        (2, Some((holder, _))) => release(&name, holder.token).into(),
        _ => {
            let (first, count) = if number < READERS {
                (0, 64)
            } else {
                (number % 3, 1 << (number % 4 * 2))
            };
            let names = Vec::from_iter((first..first + count).map(|number| format!("n{number}")));
            let names = Vec::from_iter(names.iter().map(String::as_str));
            let mode = if number >= READERS && number % 7 == 0 {
                lock
            } else {
                shared
            };
            let (for_ms, attachment) = (1 + below(3_000), caller(1_000 + attempt));
            Operation::Lock(Box::new(Lock {
                wait: Some(Wait { for_ms, attachment }),
                ..mode(&names, &format!("reader-{number}"))
            }))
        }
    }
}

#[test]
fn whatever_happens_to_a_crowd_no_waiter_that_fits_is_left_once_nothing_is_due() {
    for seed in 0..6 {
        let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let ((mut lab, writer), mut now) = (crowd(2_000), 1);
        lab.at(now, release("n0", writer));
        for round in 0..20 {
            let entry =
                Vec::from_iter((0..30).map(|at| random_operation(&mut random, &lab, round * 30 + at)));
            lab.operations(now, &entry);
            if round % 3 == 0 {
                continue;
            }
            while lab.machine.next_due().is_some_and(|due| due.as_millis() <= now) {
                lab.at(now, Command::Tick);
            }
            for (slot, wait) in lab
                .machine
                .state
                .waits
                .iter()
                .filter(|(_, wait)| wait.presence != Presence::Detached)
            {
                let blocked = lab.machine.state.first_blocked(
                    wait.records(),
                    (wait.sharing, wait.is_plain()),
                    Some(slot),
                );
                assert!(
                    matches!(blocked, Ok(Some(_))),
                    "seed {seed}, round {round}: {wait:?}"
                );
            }
            now += random.next_u64() % 400;
        }
    }
}
