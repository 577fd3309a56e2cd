//! Random histories that are mostly locks, with retries, cancels and detaches that refer to earlier locks.

use proptest::prelude::*;
use proptest::sample::{Index, select, subsequence};

use super::steps::{Step, any_metadata, any_owner, any_request, command};
use super::words::{detach, key, parked_at, release, renew, request, token, ttl};
use crate::machine::{Command, LeaseKey, Lock, Operation, TtlCondition, Wait};
use crate::types::{Database, LeaseNames, SharedBytes, Sharing};

const NAMES: [&str; 3] = ["a", "lock:b", "c"];

/// An operation, or how to derive one from an earlier lock.
#[derive(Debug, Clone)]
enum Draft {
    Command(Command),
    Lock(Lock),
    /// The same bytes again.
    Copy(Index),
    /// The same request in another attempt.
    Retry(Index, Option<Wait>),
    /// Its request id, with the names and mode of another lock.
    Reuse(Index, Lock),
    /// Cancels it on one of its names.
    Cancel(Index, Index),
    Detach(Index),
}

pub(super) fn lock_steps(most: usize) -> impl Strategy<Value = Vec<Step>> {
    let later = prop_oneof![
        20 => Just(0_i64),
        30 => 1..12_i64,
        5 => 12..60_i64,
        1 => select(vec![-5, 2_000, 60_001]),
    ];
    let entries = prop::collection::vec((later, prop::collection::vec(draft(), 1..4)), 1..most);
    // Modes mostly agree within one history, so that requests share names more often than they are refused.
    (select(vec![None, Some(2), Some(3)]), entries).prop_map(|(limit, entries)| {
        let mut locks = Vec::new();
        let step = |(later_ms, drafts): (i64, Vec<Draft>)| {
            let operations = drafts.into_iter().map(|draft| resolve(draft, limit, &mut locks));
            let operations = operations.collect();
            Step { later_ms, operations }
        };
        entries.into_iter().map(step).collect()
    })
}

/// `limit` turns shared requests into requests for one permit.
fn resolve(draft: Draft, limit: Option<u32>, locks: &mut Vec<Lock>) -> Operation {
    let recent = &locks[locks.len().saturating_sub(5)..];
    let lock = match draft {
        Draft::Command(command) => return command.into(),
        Draft::Lock(mut lock) => {
            if let (Some(limit), Some(Sharing::SHARED)) = (limit, lock.sharing) {
                lock.sharing = Sharing::semaphore(limit, 1).ok();
            }
            lock
        }
        _ if recent.is_empty() => return Command::Tick.into(),
        Draft::Copy(earlier) => earlier.get(recent).clone(),
        Draft::Retry(earlier, wait) => Lock {
            wait,
            ..earlier.get(recent).clone()
        },
        Draft::Reuse(earlier, Lock { names, sharing, .. }) => Lock {
            names,
            sharing,
            ..earlier.get(recent).clone()
        },
        Draft::Cancel(earlier, name) => {
            let Lock {
                names,
                owner,
                request,
                ..
            } = earlier.get(recent).clone();
            let key = LeaseKey::new(Database::ZERO, name.get(&Vec::from(names)).clone());
            return Command::Cancel { key, owner, request }.into();
        }
        Draft::Detach(earlier) => {
            let wait = earlier.get(recent).wait;
            return wait.map_or(Command::Tick, |wait| detach(wait.attachment)).into();
        }
    };
    locks.push(lock.clone());
    Operation::Lock(Box::new(lock))
}

fn draft() -> impl Strategy<Value = Draft> {
    let index = any::<Index>;
    prop_oneof![
        16 => lock().prop_map(Draft::Lock),
        2 => index().prop_map(Draft::Copy),
        4 => (index(), wait()).prop_map(|(earlier, wait)| Draft::Retry(earlier, wait)),
        1 => (index(), lock()).prop_map(|(earlier, lock)| Draft::Reuse(earlier, lock)),
        2 => (index(), index()).prop_map(|(earlier, name)| Draft::Cancel(earlier, name)),
        2 => index().prop_map(Draft::Detach),
        10 => holder_command().prop_map(Draft::Command),
        10 => command().prop_map(Draft::Command),
    ]
}

fn lock() -> impl Strategy<Value = Lock> {
    let names = prop_oneof![Just(1), 1..=3_usize]
        .prop_flat_map(|count| subsequence(NAMES.to_vec(), count).prop_shuffle())
        .prop_map(|names| Vec::from_iter(names.into_iter().map(|name| key(name).name)));
    let sharing = prop_oneof![
        5 => Just(None),
        10 => Just(Some(Sharing::SHARED)),
        5 => (2..=3_u32, 1..=2_u32).prop_map(|(limit, permits)| Sharing::semaphore(limit, permits).ok()),
    ];
    let id = prop_oneof![
        1 => any_request(),
        9 => (0..1_000).prop_map(|number| request(&format!("l{number}"))),
    ];
    let ttl = select(vec![1, 5, 10, 20, 20, 50, 5_000]).prop_map(ttl);
    let metadata = prop::option::weighted(0.2, any_metadata());
    (names, sharing, any_owner(), ttl, wait(), id, metadata).prop_map(
        |(names, sharing, owner, ttl, wait, request, metadata)| Lock {
            database: Database::ZERO,
            names: LeaseNames::try_from(names).unwrap(),
            sharing,
            owner,
            ttl,
            wait,
            request,
            metadata,
        },
    )
}

fn wait() -> impl Strategy<Value = Option<Wait>> {
    let for_ms = select(vec![0, 5, 10, 30, 100, 100, 5_000, u64::MAX]);
    let wait = (for_ms, 1..3_u64, 0..40_u64).prop_map(|(for_ms, node, number)| Wait {
        for_ms,
        attachment: parked_at(node, 2, number),
    });
    prop::option::weighted(0.85, wait)
}

/// A command on one of the last tokens, or on all holders of a name.
fn holder_command() -> impl Strategy<Value = Command> {
    let name = || select(NAMES.to_vec());
    let back = || select(vec![1, 1, 1, 2, 2, 3, 4, 5]).prop_map(token);
    let millis = || select(vec![1, 5, 20]);
    prop_oneof![
        5 => (name(), back()).prop_map(|(name, token)| release(name, token)),
        3 => (name(), back(), millis()).prop_map(|(name, token, millis)| renew(name, token, millis)),
        2 => (name(), prop::option::of(back())).prop_map(|(name, token)| Command::Force {
            key: key(name),
            token,
            reason: SharedBytes::from("stuck"),
        }),
        2 => (name(), millis()).prop_map(|(name, millis)| Command::SetTtl {
            key: key(name),
            ttl: Some(ttl(millis)),
            condition: TtlCondition::Always,
        }),
    ]
}
