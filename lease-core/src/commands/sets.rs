//! Sets.

use super::dispatch::{Arguments, Parsed, ReplyFormat};
use super::engine::Engine;
use super::frame::{Frame, Replied, Write, count};
use crate::format::{KeyCommand, Outcome, SetExpiry};
use crate::lua::ScriptReply;
use crate::state::keyspace::{Keyspace, Members, PackedSet, Sequence, Value};
use crate::types::{LeaseKey, SharedBytes};

fn set(frame: &Frame<'_>) -> Result<Sequence<SharedBytes>, ScriptReply> {
    frame.collection(0, |members| {
        let Members::Set(members) = members else {
            return None;
        };
        Some(members)
    })
}

/// `SADD key member [member ..]`
pub(super) fn sadd(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut members) = (frame.split()?, set(frame)?);
    let added = names
        .iter()
        .filter(|&name| members.put(name.clone()).is_none())
        .count();
    frame.update(added, Members::Set(members));
    Ok(count(added))
}

pub(super) fn sadd_v1(arguments: Arguments<'_>) -> Parsed {
    let (context, ([key], members)) = (arguments.context, arguments.split()?);
    members
        .iter()
        .try_for_each(|member| context.check("member", member))?;
    let (key, members) = (
        context.key(key)?,
        members.iter().copied().map(SharedBytes::from).collect(),
    );
    Ok((KeyCommand::AddMembers { key, members }, ReplyFormat::Plain))
}

impl<K: Keyspace> Engine<'_, K> {
    /// Runs [`sadd`] as versions 1 and 2 log it. They store a set packed, and give it a new token at each change.
    pub(super) fn add_members(
        &mut self,
        key: &LeaseKey,
        members: &[SharedBytes],
    ) -> Result<Outcome, K::Stop> {
        let arguments = [&[key.name.as_bytes().into()], members].concat();
        let keys = std::slice::from_ref(key);
        let mut frame = self.frame(keys, &arguments)?;
        let Ok(ScriptReply::Integer(added)) = sadd(&mut frame) else {
            return Ok(Outcome::WrongType);
        };
        let written = match (frame.value(0), &frame.write) {
            (Some(Value::Collection(_)), _) => self.write(keys, frame)?,
            (_, Some((_, Write::Update(Members::Set(members))))) => match PackedSet::pack(members) {
                Ok(set) => {
                    let (value, expiry) = (
                        Value::PackedSet(Box::new(set)),
                        self.expiry(SetExpiry::Keep, frame.key(0)),
                    );
                    self.walked_bytes = self.walked_bytes.saturating_add(value.bytes());
                    self.keys.grant(key, value, expiry)?.map(drop)
                }
                Err(refusal) => Err(refusal),
            },
            (unchanged, _) => {
                self.walked_bytes = self
                    .walked_bytes
                    .saturating_add(unchanged.map_or(0, Value::bytes));
                Ok(())
            }
        };
        Ok(written.map_or_else(Outcome::Refused, |()| Outcome::Count(added.unsigned_abs())))
    }
}

/// `SREM key member [member ..]`
pub(super) fn srem(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut members) = (frame.split()?, set(frame)?);
    let removed = names.iter().filter_map(|name| members.take(name)).count();
    frame.update(removed, Members::Set(members));
    Ok(count(removed))
}

/// `SISMEMBER key member`
pub(super) fn sismember(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], _) = frame.split()?;
    Ok(count(set(frame)?.find(name).is_some().into()))
}

/// `SCARD key`
pub(super) fn scard(frame: &mut Frame<'_>) -> Replied {
    Ok(count(set(frame)?.len()))
}

/// `SMEMBERS key`
pub(super) fn smembers(frame: &mut Frame<'_>) -> Replied {
    let members = set(frame)?;
    Ok(frame.array(members.iter()))
}
