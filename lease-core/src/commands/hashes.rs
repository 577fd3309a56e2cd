//! Hashes. A field gets a token when it is created or `HSET` changes it. `HINCRBY`, which re-enters a lock, keeps it.

use super::counters::sum;
use super::frame::{Frame, Replied, bulk_or_nil, count, error, integer};
use crate::format::EndReason;
use crate::format::snapshot::Field;
use crate::lua::ScriptReply;
use crate::state::keyspace::{Members, Sequence};
use crate::types::SharedBytes;
use crate::wire::Reply;
use crate::wire::redis::wrong_arity;

fn hash(frame: &Frame<'_>) -> Result<Sequence<Field>, ScriptReply> {
    frame.collection(0, |members| {
        let Members::Hash(fields) = members else {
            return None;
        };
        Some(fields)
    })
}

/// `HSET key field value [field value ..]`
pub(super) fn hset(frame: &mut Frame<'_>) -> Replied {
    set(frame, "hset").map(count)
}

/// `HMSET key field value [field value ..]`
pub(super) fn hmset(frame: &mut Frame<'_>) -> Replied {
    set(frame, "hmset").map(|_| ScriptReply::ok())
}

/// `HSETNX key field value`
pub(super) fn hsetnx(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], _) = frame.split()?;
    if hash(frame)?.find(name).is_some() {
        return Ok(count(0));
    }
    hset(frame)
}

/// Returns the number of new fields.
fn set(frame: &mut Frame<'_>, command: &str) -> Result<usize, ScriptReply> {
    let ([_], rest) = frame.split()?;
    let (pairs, []) = rest.as_chunks() else {
        return Err(wrong_arity(command).into());
    };
    let mut fields = hash(frame)?;
    let before = fields.len();
    for [name, value] in pairs {
        if fields.find(name).is_none_or(|field| field.value != *value) {
            grant(frame, &mut fields, name, value.clone());
        }
    }
    let added = fields.len().saturating_sub(before);
    frame.update(frame.holders.len(), Members::Hash(fields));
    Ok(added)
}

fn grant(frame: &mut Frame<'_>, fields: &mut Sequence<Field>, name: &SharedBytes, value: SharedBytes) {
    let (name, token) = (name.clone(), frame.token);
    let field = Field { name, value, token };
    let replaced = fields.put(field.clone());
    frame
        .holders
        .extend(replaced.map(|field| (field, Some(EndReason::Superseded))));
    frame.holders.push((field, None));
}

/// `HINCRBY key field increment`
pub(super) fn hincrby(frame: &mut Frame<'_>) -> Replied {
    let ([_, name, increment], _) = frame.split()?;
    let (increment, mut fields) = (integer(increment)?, hash(frame)?);
    let field = fields.find(name).cloned();
    let before = field.as_ref().map_or(Ok(0), |field| integer(&field.value));
    let after = sum(
        before.map_err(|_| error("hash value is not an integer"))?,
        increment,
    )?;
    let value = SharedBytes::from(after.to_string().as_str());
    match field {
        Some(field) => drop(fields.put(Field { value, ..field })),
        None => grant(frame, &mut fields, name, value),
    }
    frame.update(1, Members::Hash(fields));
    Ok(ScriptReply::Integer(after))
}

/// `HDEL key field [field ..]`
pub(super) fn hdel(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut fields) = (frame.split()?, hash(frame)?);
    let removed = names.iter().filter_map(|name| fields.take(name));
    frame
        .holders
        .extend(removed.map(|field| (field, Some(EndReason::Released))));
    frame.update(frame.holders.len(), Members::Hash(fields));
    Ok(count(frame.holders.len()))
}

/// `HGET key field`
pub(super) fn hget(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], _) = frame.split()?;
    Ok(bulk_or_nil(
        hash(frame)?.find(name).map(|field| field.value.clone()),
    ))
}

/// `HEXISTS key field`
pub(super) fn hexists(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], _) = frame.split()?;
    Ok(count(hash(frame)?.find(name).is_some().into()))
}

/// `HLEN key`
pub(super) fn hlen(frame: &mut Frame<'_>) -> Replied {
    Ok(count(hash(frame)?.len()))
}

/// `HKEYS key`
pub(super) fn hkeys(frame: &mut Frame<'_>) -> Replied {
    let fields = hash(frame)?;
    Ok(frame.array(fields.iter().map(|field| &field.name)))
}

/// `HGETALL key`
pub(super) fn hgetall(frame: &mut Frame<'_>) -> Replied {
    let fields = hash(frame)?;
    Ok(frame.array(fields.iter().flat_map(|field| [&field.name, &field.value])))
}

/// Pairs each field with its value.
pub(super) fn map_reply(items: Vec<Reply>) -> Reply {
    let mut items = items.into_iter();
    Reply::Map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
}
