//! Counters, and the fence counters whose `INCR` returns a store-wide token.

use super::frame::{Frame, Replied, Write, error, integer, wrong_type};
use crate::limits::FENCE_COUNTER_PREFIX;
use crate::lua::ScriptReply;
use crate::state::keyspace::Value;

/// `INCR key`
pub(super) fn incr(frame: &mut Frame<'_>) -> Replied {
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
pub(super) fn decr(frame: &mut Frame<'_>) -> Replied {
    add(frame, -1)
}

/// `INCRBY key increment`
pub(super) fn incrby(frame: &mut Frame<'_>) -> Replied {
    let ([_, increment], _) = frame.split()?;
    add(frame, integer(increment)?)
}

/// `DECRBY key decrement`
pub(super) fn decrby(frame: &mut Frame<'_>) -> Replied {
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
    key.is_some_and(|key| key.as_slice().starts_with(FENCE_COUNTER_PREFIX))
}
