//! The rules of locks, checked on random histories without the model.

use std::cell::RefCell;
use std::collections::BTreeMap;

use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

use super::lock_steps::lock_steps;
use super::properties::{apply_operations, cases, entry_after, one_by_one};
use super::steps::all_keys;
use super::words::Lab;
use crate::format::snapshot::Presence;
use crate::machine::{
    Applied, Command, Effect, LeaseKey, LeaseMachine, LockGrant, Operation, Outcome, Refusal,
};
use crate::types::{Attachment, FenceToken, Sharing};

#[derive(Debug, Clone)]
struct Request {
    keys: Vec<LeaseKey>,
    sharing: Option<Sharing>,
    /// Its place in the order of arrival, if it was waiting.
    place: Option<u64>,
}

#[derive(Debug)]
struct Waiter {
    attachment: Attachment,
    presence: Presence,
    request: Request,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Holding {
    token: FenceToken,
    fence: FenceToken,
    sharing: Option<Sharing>,
}

/// What clients and subscribers learn from outcomes and effects.
#[derive(Debug, Default)]
struct Observer {
    held: BTreeMap<LeaseKey, Vec<Holding>>,
    highest: BTreeMap<LeaseKey, FenceToken>,
    /// The cases that this history reached.
    reached: Vec<&'static str>,
}

/// In order of arrival.
fn waiters(machine: &LeaseMachine) -> Vec<Waiter> {
    let key = |slot| machine.state.leases.get(slot).unwrap().key.clone();
    let mut waiters = Vec::from_iter(machine.state.waits.iter().map(|(_, wait)| Waiter {
        attachment: wait.attachment,
        presence: wait.presence,
        request: Request {
            keys: wait.records().map(key).collect(),
            sharing: wait.sharing,
            place: Some(wait.id.0),
        },
    }));
    waiters.sort_by_key(|waiter| waiter.request.place);
    waiters
}

fn attached(waiters: &[Waiter]) -> impl Iterator<Item = &Request> {
    let attached = waiters
        .iter()
        .filter(|waiter| waiter.presence == Presence::Attached);
    attached.map(|waiter| &waiter.request)
}

/// The waiters for a name that come before a request. Among requests for one exclusive name, a detached one is passed.
fn ahead<'a>(waiters: &'a [Waiter], key: &LeaseKey, request: &Request) -> Vec<&'a Request> {
    let is_plain = |request: &Request| request.keys.len() == 1 && request.sharing.is_none();
    let is_ahead = |waiter: &&Waiter| {
        let other = &waiter.request;
        let is_passed = waiter.presence == Presence::Detached && is_plain(other) && is_plain(request);
        other.keys.contains(key) && !is_passed && (request.place.is_none() || other.place < request.place)
    };
    waiters
        .iter()
        .filter(is_ahead)
        .map(|waiter| &waiter.request)
        .collect()
}

fn request_of(operation: &Operation) -> Option<Request> {
    let (keys, sharing) = match operation {
        Operation::Command(Command::Acquire(acquire)) => (vec![acquire.key.clone()], None),
        Operation::Lock(lock) => {
            let keys = lock
                .names
                .iter()
                .map(|name| LeaseKey::new(lock.database, name.clone()));
            (keys.collect(), lock.sharing)
        }
        _ => return None,
    };
    Some(Request {
        keys,
        sharing,
        place: None,
    })
}

/// The requests that an entry of one operation answered: waiters first, then the operation itself.
fn answers(before: &[Waiter], own: Option<&Request>, applied: &Applied) -> Vec<(Request, Outcome)> {
    let mut waiting = BTreeMap::from_iter(before.iter().map(|waiter| (waiter.attachment, &waiter.request)));
    let mut answers = Vec::new();
    for effect in &applied.effects {
        if let Effect::Woken { attachment, outcome } = effect {
            // An attachment that was not waiting is the operation's own, which has taken over an earlier place.
            let request = waiting.remove(attachment).cloned().unwrap_or_else(|| Request {
                place: Some(0),
                ..own.unwrap().clone()
            });
            answers.push((request, outcome.clone()));
        }
    }
    answers.extend(own.map(|own| (own.clone(), applied.outcomes[0].clone())));
    answers
}

/// Whether a request may hold a name beside these holders.
fn fits(holders: &[Holding], sharing: Option<Sharing>) -> bool {
    let Some(sharing) = sharing else {
        return holders.is_empty();
    };
    let shares: Vec<Sharing> = holders.iter().filter_map(|holder| holder.sharing).collect();
    let permits: u32 = shares.iter().chain([&sharing]).map(|share| share.permits()).sum();
    shares.len() == holders.len()
        && shares.iter().all(|share| share.limit() == sharing.limit())
        && sharing.limit().is_none_or(|limit| permits <= limit)
}

impl Observer {
    fn apply(&mut self, machine: &mut LeaseMachine, at: u64, operation: &Operation) {
        let (before, last_token) = (waiters(machine), machine.stats().last_token);
        let applied = apply_operations(machine, at, std::slice::from_ref(operation));
        let (after, own) = (waiters(machine), request_of(operation));
        let mut promised = BTreeMap::new();
        for (request, outcome) in answers(&before, own.as_ref(), &applied) {
            self.reached.extend(case(&request, &outcome));
            let grants = LockGrant::of(&outcome);
            assert!(
                [0, request.keys.len()].contains(&grants.len()),
                "all or nothing: {outcome:?}"
            );
            for (key, grant) in request.keys.iter().zip(grants) {
                let (token, fence, sharing) = (grant.token, grant.fence, request.sharing);
                let holding = Holding {
                    token,
                    fence,
                    sharing,
                };
                if token.get() <= last_token {
                    assert!(
                        self.holders(key).contains(&holding),
                        "a retry gets the same tokens"
                    );
                } else if promised.insert((key.clone(), token), holding).is_none() {
                    assert_not_overtaken(key, &request, &before, &after);
                }
            }
        }
        for effect in &applied.effects {
            match effect {
                Effect::Granted { key, token, .. } => {
                    let holding = promised.remove(&(key.clone(), *token));
                    // Only Redis commands take names without a request.
                    assert!(
                        holding.is_some() || own.is_none(),
                        "nobody was told of {effect:?}"
                    );
                    let (token, fence, sharing) = (*token, *token, None);
                    self.grant(
                        key,
                        holding.unwrap_or(Holding {
                            token,
                            fence,
                            sharing,
                        }),
                    );
                }
                Effect::Ended { key, token, .. } => {
                    let holders = self.held.get_mut(key).unwrap();
                    holders.remove(holders.iter().position(|holder| holder.token == *token).unwrap());
                }
                Effect::Woken { .. } | Effect::Published { .. } => {}
            }
        }
        assert!(promised.is_empty(), "answered but not granted: {promised:?}");
        self.assert_same_holders(machine);
        self.assert_nobody_waits_in_vain(&after);
    }

    fn holders(&self, key: &LeaseKey) -> &[Holding] {
        self.held.get(key).map_or(&[], Vec::as_slice)
    }

    fn grant(&mut self, key: &LeaseKey, new: Holding) {
        let (holders, highest) = (self.holders(key), self.highest.get(key).copied());
        assert!(fits(holders, new.sharing), "{new:?} beside {holders:?}");
        assert!(Some(new.token) > highest && new.fence <= new.token);
        assert_eq!(new.fence == new.token, new.sharing.is_none());
        if let Some(first) = holders.first() {
            assert_eq!(new.fence, first.fence, "co-holders have one fencing token");
            self.reached.push("a co-holder joins");
        } else {
            assert!(Some(new.fence) > highest, "{new:?} after {highest:?}");
        }
        self.highest.insert(key.clone(), new.token);
        self.held.entry(key.clone()).or_default().push(new);
    }

    fn assert_same_holders(&self, machine: &LeaseMachine) {
        for key in all_keys() {
            let listed = machine
                .holders(&key, usize::MAX)
                .into_iter()
                .map(|(info, share)| Holding {
                    token: info.token,
                    fence: share.map_or(info.token, |(_, fence)| fence),
                    sharing: share.map(|(sharing, _)| sharing),
                });
            assert_eq!(Vec::from_iter(listed), self.holders(&key));
        }
    }

    /// No waiter could be granted, and none blocks a queue with a limit that differs from the holders'.
    fn assert_nobody_waits_in_vain(&self, waiters: &[Waiter]) {
        for request in attached(waiters) {
            let is_first = |key: &LeaseKey| ahead(waiters, key, request).is_empty();
            let is_ready = |key| is_first(key) && fits(self.holders(key), request.sharing);
            assert!(!request.keys.iter().all(is_ready), "{request:?} could be granted");
            for key in request.keys.iter().filter(|key| is_first(key)) {
                let held = self.holders(key).first().and_then(|holder| holder.sharing);
                let modes = held.zip(request.sharing);
                assert!(
                    modes.is_none_or(|(held, asked)| held.limit() == asked.limit()),
                    "{request:?}"
                );
            }
        }
    }
}

/// No waiter that was ahead throughout the entry still waits for a name that was granted.
fn assert_not_overtaken(key: &LeaseKey, granted: &Request, before: &[Waiter], after: &[Waiter]) {
    let earlier = ahead(before, key, granted);
    for other in ahead(after, key, granted) {
        assert!(
            earlier.iter().all(|earlier| earlier.place != other.place),
            "{granted:?} overtook {other:?}"
        );
    }
    let is_detached =
        |waiter: &Waiter| waiter.presence == Presence::Detached && waiter.request.place == granted.place;
    assert!(!before.iter().any(is_detached), "{granted:?} was detached");
}

const CASES: [&str; 9] = [
    "a waiter is granted several exclusive names",
    "a waiter is granted several shared names",
    "a waiter is granted a shared lease",
    "a waiter is granted permits",
    "a waiter is refused for its limit",
    "a waiter for several names is cancelled",
    "a retry for several names has ended",
    "a request id is reused",
    "a co-holder joins",
];

fn case(request: &Request, outcome: &Outcome) -> Option<&'static str> {
    let limit = request.sharing.map(Sharing::limit);
    let index = match (outcome, request.place, request.keys.len(), limit) {
        (Outcome::Transaction(_), Some(_), 2.., None) => 0,
        (Outcome::Transaction(_), Some(_), 2.., Some(_)) => 1,
        (Outcome::Transaction(_), Some(_), _, Some(None)) => 2,
        (Outcome::Transaction(_), Some(_), _, Some(Some(_))) => 3,
        (Outcome::Refused(Refusal::LimitMismatch { .. }), Some(_), ..) => 4,
        (Outcome::Cancelled, Some(_), 2.., _) => 5,
        (Outcome::Ended { .. }, None, 2.., _) => 6,
        (Outcome::Refused(Refusal::RequestReused), ..) => 7,
        _ => return None,
    };
    Some(CASES[index])
}

#[test]
fn grants_are_compatible_complete_fenced_in_order_and_never_late() {
    let mut config = cases(1_000);
    config.failure_persistence = None;
    let histories = config.cases as usize;
    let reached = RefCell::new(Vec::new());
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&lock_steps(40), |steps| {
        let (mut machine, mut observer) = (Lab::new().machine, Observer::default());
        for step in one_by_one(&steps) {
            let (at, operations) = entry_after(&machine, &step);
            observer.apply(&mut machine, at, &operations[0]);
        }
        reached.borrow_mut().push(observer.reached);
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    // The generator must keep reaching each case.
    for case in CASES {
        let count = reached
            .borrow()
            .iter()
            .filter(|cases| cases.contains(&case))
            .count();
        println!("{case}: {count} of {histories} histories");
        assert!(
            count >= histories / 20,
            "{case}: only {count} of {histories} histories"
        );
    }
}
