//! Helpers for the tests of locks.

use super::words::{Lab, caller, key, owner, refused, request, ttl};
use crate::machine::{Effect, EndReason, Lock, LockGrant, Operation, Outcome, Refusal, Wait};
use crate::types::{Database, LeaseNames, Sharing};

/// An exclusive request for 100 ms, with the request id `r`.
pub(super) fn lock(names: &[&str], owner_name: &str) -> Lock {
    Lock {
        database: Database::ZERO,
        names: LeaseNames::try_from(Vec::from_iter(names.iter().map(|name| key(name).name))).unwrap(),
        sharing: None,
        owner: owner(owner_name),
        ttl: ttl(100),
        wait: None,
        request: request("r"),
        metadata: None,
    }
}

pub(super) fn shared(names: &[&str], owner_name: &str) -> Lock {
    Lock {
        sharing: Some(Sharing::SHARED),
        ..lock(names, owner_name)
    }
}

/// A request for permits of the semaphore `S`.
pub(super) fn permits(owner_name: &str, permits: u32, limit: u32) -> Lock {
    Lock {
        sharing: Some(Sharing::semaphore(limit, permits).unwrap()),
        ..lock(&["S"], owner_name)
    }
}

impl Lab {
    pub(super) fn lock(&mut self, millis: u64, lock: Lock) -> Outcome {
        self.operations(millis, &[Operation::Lock(Box::new(lock))])
            .0
            .remove(0)
    }

    #[track_caller]
    pub(super) fn hold(&mut self, millis: u64, lock: Lock) -> Vec<LockGrant> {
        let names = lock.names.iter().count();
        let outcome = self.lock(millis, lock);
        assert_eq!(LockGrant::of(&outcome).len(), names, "{outcome:?}");
        LockGrant::of(&outcome)
    }

    /// Queues a request as `caller(number)`, for `for_ms`.
    #[track_caller]
    pub(super) fn queue(&mut self, millis: u64, lock: Lock, number: u64, for_ms: u64) {
        let attachment = caller(number);
        let wait = Some(Wait { for_ms, attachment });
        assert_eq!(self.lock(millis, Lock { wait, ..lock }), Outcome::Queued);
    }

    pub(super) fn owners(&self, name: &str) -> Vec<String> {
        let holders = self.machine.holders(&key(name), usize::MAX);
        holders.iter().map(|(info, _)| info.owner.to_string()).collect()
    }

    pub(super) fn end_reasons(&self) -> Vec<EndReason> {
        let reason = |effect: &Effect| match effect {
            Effect::Ended { reason, .. } => Some(reason.clone()),
            _ => None,
        };
        self.effects.iter().filter_map(reason).collect()
    }
}

#[track_caller]
pub(super) fn held_by(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Held(holder) => holder.owner.to_string(),
        other => panic!("not held: {other:?}"),
    }
}

pub(super) fn mismatch(held: Option<u32>, asked: Option<u32>) -> Outcome {
    let name = key("S").name;
    refused(Refusal::LimitMismatch { name, held, asked })
}

/// `x` and `y` share `A` until 100 ms.
pub(super) fn two_readers() -> (Lab, LockGrant, LockGrant) {
    let mut lab = Lab::new();
    let x = lab.hold(0, shared(&["A"], "x"))[0];
    let y = lab.hold(0, shared(&["A"], "y"))[0];
    (lab, x, y)
}

/// A machine under the latest version.
pub(super) fn latest() -> Lab {
    let mut lab = Lab::new();
    let version = crate::machine::MachineVersion::LATEST;
    lab.at(0, crate::machine::Command::Activate { version });
    lab
}
