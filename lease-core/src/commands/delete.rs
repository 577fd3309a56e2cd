//! Deleting keys: `DEL`, `GETDEL` and the conditional forms.

use super::conditions::Condition;
use super::dispatch::{Arguments, Parsed, ReplyFormat};
use super::engine::Engine;
use super::frame::{count, error};
use super::strings;
use crate::format::{EndReason, Found, KeyCommand, Outcome, SetCondition};
use crate::lua::ScriptReply;
use crate::state::keyspace::{KeyState, Keyspace, Value};
use crate::types::LeaseKey;
use crate::wire::redis::wrong_arity;
use crate::wire::{ErrorReply, ErrorWord};

/// `DEL key [key ..]`, `UNLINK key [key ..]`
pub(super) fn del(arguments: Arguments<'_>) -> Parsed {
    let keys = arguments.context.keys(arguments.args)?;
    Ok((KeyCommand::Delete { keys }, ReplyFormat::Plain))
}

/// `DELIFEQ key value`
pub(super) fn delifeq(arguments: Arguments<'_>) -> Parsed {
    let (context, ([key, value], _)) = (arguments.context, arguments.split()?);
    let (key, condition) = (context.key(key)?, SetCondition::IfEqual(context.value(value)?));
    Ok((KeyCommand::DeleteIf { key, condition }, ReplyFormat::Plain))
}

/// `GETDEL key`
pub(super) fn getdel(arguments: Arguments<'_>) -> Parsed {
    let ([key], _) = arguments.split()?;
    let (key, get, error) = (arguments.context.key(key)?, true, None);
    let format = strings::Format::Write { get, error };
    Ok((KeyCommand::Take { key }, ReplyFormat::Strings(format)))
}

/// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`
///
/// As in Redis, an invalid condition is an error only if the key exists.
pub(super) fn delex(Arguments { args, context, .. }: Arguments<'_>) -> Parsed {
    let (key, condition) = match args {
        [key] => (key, Some(Condition::Always)),
        [key, option, argument] => (key, Condition::read(option, argument)),
        _ => return Err(wrong_arity("delex")),
    };
    let invalid = "Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE";
    let (condition, error) = match condition {
        Some(condition) => condition.resolve(context)?,
        None => (None, Some(ErrorReply::new(ErrorWord::Err, invalid))),
    };
    let key = context.key(key)?;
    let command = match condition.filter(|_| error.is_none()) {
        Some(condition) => KeyCommand::DeleteIf { key, condition },
        None => KeyCommand::Look { keys: vec![key] },
    };
    Ok((command, ReplyFormat::Delex(DelexFormat(error))))
}

impl<K: Keyspace> Engine<'_, K> {
    pub(super) fn delete(&mut self, keys: &[LeaseKey]) -> Result<Outcome, K::Stop> {
        let mut deleted = 0_u64;
        for key in keys {
            if let Some(current) = self.keys.get(key)? {
                self.remove(key, current)?;
                deleted = deleted.saturating_add(1);
            }
        }
        Ok(Outcome::Count(deleted))
    }

    pub(super) fn delete_if(&mut self, key: &LeaseKey, condition: &SetCondition) -> Result<Outcome, K::Stop> {
        let Some(current) = self.keys.get(key)? else {
            return Ok(Outcome::Count(0));
        };
        match self.check(condition, Some(&current)) {
            None => return Ok(Outcome::WrongType),
            Some(false) => return Ok(Outcome::Count(0)),
            Some(true) if condition.proves_ownership() => self.keys.end(key, EndReason::Released)?,
            Some(true) => self.remove(key, current)?,
        }
        Ok(Outcome::Count(1))
    }

    pub(super) fn take(&mut self, key: &LeaseKey) -> Result<Outcome, K::Stop> {
        let Some(current) = self.keys.get(key)? else {
            return Ok(Outcome::Looked(vec![Found::Nothing]));
        };
        if !matches!(current.value, Value::String(_)) {
            return Ok(Outcome::WrongType);
        }
        self.remove(key, current.clone())?;
        Ok(Outcome::Looked(vec![current.found(self.keys.now())]))
    }

    pub(super) fn remove(&mut self, key: &LeaseKey, current: KeyState) -> Result<(), K::Stop> {
        let reason = if self.policy.releases(current.value) {
            EndReason::Released
        } else {
            EndReason::Overridden
        };
        self.keys.end(key, reason)
    }
}

/// The reply of `DELEX`, with the error in its condition if there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DelexFormat(Option<ErrorReply>);

impl DelexFormat {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other outcome belongs to this command"
    )]
    pub(super) fn reply(&self, outcome: &Outcome) -> Option<ScriptReply> {
        let wrong_type = || error("Key should be of string type if conditions are specified");
        Some(match outcome {
            Outcome::Count(deleted) => count((*deleted > 0).into()),
            Outcome::WrongType => wrong_type(),
            Outcome::Looked(found) => match (found.first(), &self.0) {
                (Some(Found::Set(_)), _) => wrong_type(),
                (Some(Found::String(_)), Some(error)) => error.clone().into(),
                _ => count(0),
            },
            _ => return None,
        })
    }
}
