//! Commands that accept a key of any type, and `PUBLISH`.

use super::dispatch::{Arguments, Parsed, ReplyFormat};
use super::engine::Engine;
use super::frame::{Frame, Replied, count};
use crate::format::{Found, KeyCommand, Outcome};
use crate::lua::ScriptReply;
use crate::state::keyspace::{KeyState, Keyspace};
use crate::types::SharedBytes;

/// The reply of a command that is logged as a plain read: `EXISTS`, and before version 3 `TYPE` and `LEASE.TOKEN`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Format {
    Exists,
    Type,
    Token { holder: SharedBytes },
}

impl Format {
    pub(super) fn reply(&self, outcome: &Outcome) -> Option<ScriptReply> {
        let Outcome::Looked(found) = outcome else {
            return None;
        };
        let first = || found.first().and_then(KeyState::from_found);
        Some(match self {
            Self::Exists => count(found.iter().filter_map(Found::holder).count()),
            Self::Type => type_of(first().as_ref()),
            Self::Token { holder } => token_of(first().as_ref(), holder),
        })
    }
}

/// `TYPE key`
pub(super) fn type_name(frame: &mut Frame<'_>) -> Replied {
    Ok(type_of(frame.key(0)))
}

fn type_of(key: Option<&KeyState>) -> ScriptReply {
    ScriptReply::Status(key.map_or("none", |key| key.value.type_name()).into())
}

/// `LEASE.TOKEN key holder`, where the holder is a string's value or a hash's field.
pub(super) fn token(frame: &mut Frame<'_>) -> Replied {
    let ([_, holder], _) = frame.split()?;
    Ok(token_of(frame.key(0), holder))
}

pub(super) fn token_v1(arguments: Arguments<'_>) -> Parsed {
    let ([key, holder], _) = arguments.split()?;
    let context = arguments.context.for_lease_names();
    let (holder, keys) = (context.value(holder)?.into(), context.keys(&[key])?);
    Ok((
        KeyCommand::Look { keys },
        ReplyFormat::Keys(Format::Token { holder }),
    ))
}

fn token_of(key: Option<&KeyState>, holder: &SharedBytes) -> ScriptReply {
    let token = key.and_then(|key| i64::try_from(key.token_of(holder)?.get()).ok());
    token.map_or(ScriptReply::Nil, ScriptReply::Integer)
}

/// `PUBLISH channel message`. Its reply is 0, because subscribers are not part of the state.
pub(super) fn publish(arguments: Arguments<'_>) -> Parsed {
    let ([channel, message], _) = arguments.split()?;
    arguments.context.check("channel", channel)?;
    arguments.context.check("message", message)?;
    let (channel, message) = (channel.into(), message.into());
    Ok((KeyCommand::Publish { channel, message }, ReplyFormat::Plain))
}

impl<K: Keyspace> Engine<'_, K> {
    pub(super) fn publish(
        &mut self,
        channel: &SharedBytes,
        message: &SharedBytes,
    ) -> Result<Outcome, K::Stop> {
        self.keys.publish(channel.clone(), message.clone())?;
        Ok(Outcome::Done)
    }
}
