//! Sets.

use super::{Frame, Replied, count};
use crate::machine::commands::Engine;
use crate::machine::keyspace::{Keyspace, Members, Sequence};
use crate::machine::{LeaseKey, Outcome};
use crate::redis::Call;
use crate::script::ScriptReply;
use crate::types::SharedBytes;

fn set(frame: &Frame<'_>) -> Result<Sequence<SharedBytes>, ScriptReply> {
    frame.collection(0, |members| {
        let Members::Set(members) = members else {
            return None;
        };
        Some(members)
    })
}

/// `SADD key member [member ..]`
pub(crate) fn sadd(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut members) = (frame.split()?, set(frame)?);
    let added = names
        .iter()
        .filter(|&name| members.put(name.clone()).is_none())
        .count();
    frame.update(added, Members::Set(members));
    Ok(count(added))
}

impl<K: Keyspace> Engine<'_, K> {
    /// Runs `KeyCommand::AddMembers` on a key that holds a collection.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a refusal is passed on")]
    pub(in crate::machine) fn add_to_collection(
        &mut self,
        key: &LeaseKey,
        members: &[SharedBytes],
    ) -> Result<Outcome, K::Stop> {
        let arguments = std::iter::once(key.name.as_bytes().into()).chain(members.iter().cloned());
        let Ok(call) = Call::try_from((crate::redis::SADD_TAG, key.database, arguments.collect())) else {
            return Ok(Outcome::Count(0));
        };
        let outcome = self.call(&call)?;
        Ok(match &outcome {
            Outcome::Replied(ScriptReply::Integer(added)) => Outcome::Count(added.unsigned_abs()),
            Outcome::Replied(_) => Outcome::WrongType,
            _ => outcome,
        })
    }
}

/// `SREM key member [member ..]`
pub(crate) fn srem(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut members) = (frame.split()?, set(frame)?);
    let removed = names.iter().filter_map(|name| members.take(name)).count();
    frame.update(removed, Members::Set(members));
    Ok(count(removed))
}

/// `SISMEMBER key member`
pub(crate) fn sismember(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], _) = frame.split()?;
    Ok(count(set(frame)?.find(name).is_some().into()))
}

/// `SCARD key`
pub(crate) fn scard(frame: &mut Frame<'_>) -> Replied {
    Ok(count(set(frame)?.len()))
}

/// `SMEMBERS key`
pub(crate) fn smembers(frame: &mut Frame<'_>) -> Replied {
    let members = set(frame)?;
    Ok(frame.array(members.iter()))
}
