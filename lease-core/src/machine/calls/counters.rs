//! Counters, and the fence counters whose `INCR` returns a store-wide token.

use super::{Frame, Replied, Write, error, integer, wrong_type};
use crate::limits::FENCE_COUNTER_KEEP_MS;
use crate::machine::keyspace::Value;
use crate::machine::record::DeadlineSetBy;
use crate::machine::slab::Slot;
use crate::machine::{LeaseKey, LeaseMachine, MachineVersion};
use crate::script::ScriptReply;
use crate::types::LeaseName;

/// Where Redisson's `RFencedLock` counts. A plain counter would repeat its numbers after a restore or a `DEL`.
const FENCE_PREFIX: &[u8] = b"redisson_lock_token:";

/// `INCR key`
pub(crate) fn incr(frame: &mut Frame<'_>) -> Replied {
    if !is_fence_counter(frame) {
        return add(frame, 1);
    }
    let token = i64::try_from(frame.token.get()).unwrap_or(i64::MAX);
    if stored(frame)?.is_some_and(|stored| stored >= token) {
        return Err(error(
            "this fence counter was set above the store's tokens, so its next token would be lower; delete it if no \
             resource has seen its value",
        ));
    }
    frame.write = Some((0, Write::Token));
    Ok(ScriptReply::Integer(token))
}

/// `DECR key`
pub(crate) fn decr(frame: &mut Frame<'_>) -> Replied {
    add(frame, -1)
}

/// `INCRBY key increment`
pub(crate) fn incrby(frame: &mut Frame<'_>) -> Replied {
    let ([_, increment], _) = frame.split()?;
    add(frame, integer(increment)?)
}

/// `DECRBY key decrement`
pub(crate) fn decrby(frame: &mut Frame<'_>) -> Replied {
    let ([_, decrement], _) = frame.split()?;
    let increment = integer(decrement)?.checked_neg();
    add(frame, increment.ok_or_else(|| error("decrement would overflow"))?)
}

fn add(frame: &mut Frame<'_>, increment: i64) -> Replied {
    if is_fence_counter(frame) {
        return Err(error(
            "a key under 'redisson_lock_token:' holds fencing tokens; use INCR",
        ));
    }
    let before = stored(frame)?;
    let after = sum(before.unwrap_or(0), increment)?;
    if before != Some(after) {
        frame.write = Some((0, Write::Counter(after)));
    }
    Ok(ScriptReply::Integer(after))
}

pub(super) fn sum(count: i64, increment: i64) -> Result<i64, ScriptReply> {
    let sum = count.checked_add(increment);
    sum.ok_or_else(|| error("increment or decrement would overflow"))
}

fn stored(frame: &Frame<'_>) -> Result<Option<i64>, ScriptReply> {
    match frame.value(0) {
        None => Ok(None),
        Some(Value::String(text)) => integer(&text.clone().into()).map(Some),
        Some(Value::PackedSet(_) | Value::Collection(_) | Value::Shared(_)) => Err(wrong_type()),
    }
}

fn is_fence_counter(frame: &Frame<'_>) -> bool {
    let key = frame.arguments.first();
    key.is_some_and(|key| key.as_slice().starts_with(FENCE_PREFIX))
}

impl LeaseMachine {
    /// Extends an overdue fence counter whose lock is held, since the holder may still read it. Returns whether it did.
    pub(in crate::machine) fn keep_fence_counter(&mut self, slot: Slot) -> bool {
        let is_in_use = self.leases.get(slot).is_some_and(|record| {
            let Some(name) = record.key.name.as_bytes().strip_prefix(FENCE_PREFIX) else {
                return false;
            };
            // Redisson puts the lock's name in braces, unless it contains one.
            let bare = name.strip_prefix(b"{").and_then(|name| name.strip_suffix(b"}"));
            let names = [Some(name), bare].into_iter().flatten();
            let mut locks = names.filter_map(|name| LeaseName::redis_key(name).ok());
            // A TTL shows that a client chose the deadline.
            record.hold.as_ref().is_some_and(|hold| hold.ttl().is_none())
                && self.version >= MachineVersion::COLLECTIONS
                && locks.any(|name| {
                    self.leases
                        .find(&LeaseKey::new(record.key.database, name))
                        .is_some()
                })
        });
        if is_in_use {
            let deadline = self.now.after_millis(FENCE_COUNTER_KEEP_MS);
            self.leases
                .set_deadline(slot, deadline, None, DeadlineSetBy::Holder);
        }
        is_in_use
    }
}
