//! Storing and reading strings: `SET`, `GET` and their variants.

use std::mem::discriminant;

use super::conditions::{Condition, digest};
use super::dispatch::{Arguments, Parsed, ReplyFormat};
use super::engine::Engine;
use super::frame::{bulk_or_nil, count, wrong_type};
use crate::format::{EndReason, Found, KeyCommand, ManyCondition, Outcome, Set, SetCondition, SetExpiry};
use crate::lua::ScriptReply;
use crate::state::keyspace::{Keyspace, Value};
use crate::types::{LeaseKey, OwnerId};
use crate::wire::redis::{Context, KeyVerb, When, invalid_expire, read_integer, syntax_error, wrong_arity};
use crate::wire::{ErrorReply, Reply};

/// The reply of a command on strings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Format {
    /// `OK` or nil, or with `get` the previous value. If nothing was stored and the key exists, `error` takes precedence.
    Write {
        get: bool,
        error: Option<ErrorReply>,
    },
    /// 1 if the value was stored, and otherwise 0.
    Flag,
    Value,
    Values,
    Length,
    Digest,
    Range {
        start: i64,
        end: i64,
    },
}

const STATUS: Format = Format::Write {
    get: false,
    error: None,
};

/// `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX s | PX ms | EXAT s | PXAT ms |
/// KEEPTTL]`.
///
/// As in Redis, all options are read before the time is checked, and the last of a repeated option counts. `NX` or `XX`
/// with a condition on the value is refused in any order, although Redis accepts them after it.
pub(super) fn set(arguments: Arguments<'_>) -> Parsed {
    let (context, ([key, value], options)) = (arguments.context, arguments.split()?);
    let (mut condition, mut expiry, mut get) = (None, None, false);
    let mut options = options.iter();
    while let Some(option) = options.next() {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"NX") {
            choose(&mut condition, Condition::Absent)?;
        } else if is(b"XX") {
            choose(&mut condition, Condition::Present)?;
        } else if is(b"GET") {
            get = true;
        } else if is(b"KEEPTTL") {
            choose(&mut expiry, ExpiryOption::Keep)?;
        } else {
            let argument = options.next().ok_or_else(syntax_error)?;
            match ExpiryOption::read(option, argument) {
                Some(option) => choose(&mut expiry, option)?,
                None => choose(
                    &mut condition,
                    Condition::read(option, argument).ok_or_else(syntax_error)?,
                )?,
            }
        }
    }
    let expiry = expiry.map_or(Ok(SetExpiry::Never), |expiry| expiry.resolve("set", context))?;
    let (key, value) = (context.key(key)?, context.value(value)?);
    let (condition, error) = condition.unwrap_or(Condition::Always).resolve(context)?;
    let command = match condition {
        Some(condition) => KeyCommand::Set(Set {
            key,
            value,
            expiry,
            condition: if get { condition.of_string() } else { condition },
        }),
        None => KeyCommand::Look { keys: vec![key] },
    };
    Ok((command, ReplyFormat::Strings(Format::Write { get, error })))
}

/// `SETNX key value`
pub(super) fn setnx(arguments: Arguments<'_>) -> Parsed {
    let (context, ([key, value], _)) = (arguments.context, arguments.split()?);
    let set = Set {
        key: context.key(key)?,
        value: context.value(value)?,
        expiry: SetExpiry::Never,
        condition: SetCondition::IfAbsent,
    };
    Ok((KeyCommand::Set(set), ReplyFormat::Strings(Format::Flag)))
}

/// `SETEX key seconds value`, `PSETEX key milliseconds value`
pub(super) fn setex(arguments: Arguments<'_>) -> Parsed {
    let (Arguments { verb, context, .. }, ([key, time, value], _)) = (arguments, arguments.split()?);
    let expiry = if verb == KeyVerb::Setex {
        ExpiryOption::Seconds(time)
    } else {
        ExpiryOption::Millis(time)
    };
    let set = Set {
        expiry: expiry.resolve(verb.name(), context)?,
        key: context.key(key)?,
        value: context.value(value)?,
        condition: SetCondition::Always,
    };
    Ok((KeyCommand::Set(set), ReplyFormat::Strings(STATUS)))
}

/// `MSET key value ..`, `MSETNX key value ..`
pub(super) fn mset(Arguments { verb, args, context }: Arguments<'_>) -> Parsed {
    let (pairs, []) = args.as_chunks() else {
        return Err(wrong_arity(verb.name()));
    };
    let pairs = pairs
        .iter()
        .map(|[key, value]| Ok((context.key(key)?, context.value(value)?)));
    let pairs = pairs.collect::<Result<_, ErrorReply>>()?;
    let (condition, format) = if verb == KeyVerb::Msetnx {
        (ManyCondition::IfNoneHeld, Format::Flag)
    } else {
        (ManyCondition::Always, STATUS)
    };
    Ok((
        KeyCommand::SetMany { pairs, condition },
        ReplyFormat::Strings(format),
    ))
}

/// `GETRANGE key start end`
pub(super) fn getrange(arguments: Arguments<'_>) -> Parsed {
    let ([key, start, end], _) = arguments.split()?;
    let (start, end) = (read_integer(start)?, read_integer(end)?);
    let (keys, format) = (arguments.context.keys(&[key])?, Format::Range { start, end });
    Ok((KeyCommand::Look { keys }, ReplyFormat::Strings(format)))
}

/// An expiry option, before its number is parsed.
#[derive(Debug, Clone, Copy)]
enum ExpiryOption<'a> {
    Keep,
    Seconds(&'a [u8]),
    Millis(&'a [u8]),
    AtSeconds(&'a [u8]),
    AtMillis(&'a [u8]),
}

impl<'a> ExpiryOption<'a> {
    fn read(option: &[u8], argument: &'a [u8]) -> Option<Self> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"EX") {
            Some(Self::Seconds(argument))
        } else if is(b"PX") {
            Some(Self::Millis(argument))
        } else if is(b"EXAT") {
            Some(Self::AtSeconds(argument))
        } else if is(b"PXAT") {
            Some(Self::AtMillis(argument))
        } else {
            None
        }
    }

    /// The number must be positive, but an absolute time may be in the past.
    fn resolve(self, command: &str, context: &Context) -> Result<SetExpiry, ErrorReply> {
        let (number, unit_ms) = match self {
            Self::Keep => return Ok(SetExpiry::Keep),
            Self::Seconds(number) | Self::AtSeconds(number) => (number, 1_000),
            Self::Millis(number) | Self::AtMillis(number) => (number, 1),
        };
        let millis = read_integer(number)?
            .checked_mul(unit_ms)
            .filter(|millis| *millis > 0)
            .ok_or_else(|| invalid_expire(command))?;
        let when = match self {
            Self::AtSeconds(_) | Self::AtMillis(_) => context.at_unix_ms(millis)?,
            Self::Keep | Self::Seconds(_) | Self::Millis(_) => context.after(millis, command)?,
        };
        Ok(match when {
            When::In(ttl) => SetExpiry::In(ttl),
            When::Past => SetExpiry::Over,
        })
    }
}

/// Stores an option. It may be repeated, but excludes the others of its kind.
fn choose<T>(chosen: &mut Option<T>, option: T) -> Result<(), ErrorReply> {
    if chosen
        .as_ref()
        .is_some_and(|before| discriminant(before) != discriminant(&option))
    {
        return Err(syntax_error());
    }
    *chosen = Some(option);
    Ok(())
}

impl<K: Keyspace> Engine<'_, K> {
    /// A `SET` that stores is a renewal under the same token, or a grant with a new one.
    pub(super) fn set(&mut self, set: &Set) -> Result<Outcome, K::Stop> {
        let current = self.keys.get(&set.key)?;
        let Some(holds) = self.check(&set.condition, current.as_ref()) else {
            return Ok(Outcome::WrongType);
        };
        let previous = current.as_ref().map(|current| current.value.owner());
        if !holds {
            return Ok(Outcome::NotStored { current: previous });
        }
        let expiry = self.expiry(set.expiry, current.as_ref());
        let value = Value::String(set.value.clone());
        let renewed = current.filter(|current| current.value == value && self.policy.renews(&set.condition));
        let token = if let Some(current) = renewed {
            // A deadline that is kept also keeps who set it.
            if set.expiry != SetExpiry::Keep {
                self.keys.set_expiry(&set.key, expiry)?;
            }
            current.token
        } else {
            match self.keys.grant(&set.key, value, expiry)? {
                Ok(token) => token,
                Err(refusal) => return Ok(Outcome::Refused(refusal)),
            }
        };
        if set.expiry == SetExpiry::Over {
            self.keys.end(&set.key, EndReason::Expired)?;
        }
        Ok(Outcome::Stored { token, previous })
    }

    pub(super) fn set_many(
        &mut self,
        pairs: &[(LeaseKey, OwnerId)],
        condition: ManyCondition,
    ) -> Result<Outcome, K::Stop> {
        if condition == ManyCondition::IfNoneHeld {
            for (key, _) in pairs {
                if self.keys.get(key)?.is_some() {
                    return Ok(Outcome::Count(0));
                }
            }
        }
        if let Err(refusal) = self.keys.admit(pairs)? {
            return Ok(Outcome::Refused(refusal));
        }
        for (key, value) in pairs {
            self.set(&Set {
                key: key.clone(),
                value: value.clone(),
                expiry: SetExpiry::Never,
                condition: SetCondition::Always,
            })?;
        }
        Ok(Outcome::Count(pairs.len() as u64))
    }
}

impl Format {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other outcome belongs to these commands"
    )]
    pub(super) fn reply(&self, outcome: &Outcome) -> Option<ScriptReply> {
        let bulk = |value: Option<&OwnerId>| bulk_or_nil(value.cloned().map(Into::into));
        let (is_stored, value) = match outcome {
            Outcome::Stored { previous, .. } => (true, previous.as_ref()),
            Outcome::NotStored { current } => (false, current.as_ref()),
            Outcome::Count(stored) => (*stored > 0, None),
            Outcome::Looked(found) if *self == Self::Values => {
                return Some(ScriptReply::Array(found.iter().map(string).map(bulk).collect()));
            }
            Outcome::Looked(found) if !matches!(found.first(), Some(Found::Set(_))) => {
                (false, found.first().and_then(string))
            }
            Outcome::Looked(_) | Outcome::WrongType => return Some(wrong_type()),
            _ => return None,
        };
        let bytes = value.map(OwnerId::as_bytes);
        Some(match self {
            Self::Write {
                error: Some(error), ..
            } if !is_stored && value.is_some() => error.clone().into(),
            Self::Write { get: false, .. } if is_stored => ScriptReply::ok(),
            Self::Write { get: false, .. } => ScriptReply::Nil,
            Self::Write { get: true, .. } | Self::Value | Self::Values => bulk(value),
            Self::Flag => count(is_stored.into()),
            Self::Length => count(bytes.map_or(0, <[u8]>::len)),
            Self::Digest => bulk_or_nil(bytes.map(|bytes| format!("{:016x}", digest(bytes)).as_str().into())),
            Self::Range { start, end } => {
                ScriptReply::Bulk(range(bytes.unwrap_or_default(), *start, *end).into())
            }
        })
    }
}

/// The bytes of a reply for which a script is charged. Values that are only read are shared, and cost nothing.
impl ReplyFormat {
    pub(super) fn hashed_bytes(&self, outcome: &Outcome) -> usize {
        match (self, outcome) {
            (Self::Strings(Format::Digest), Outcome::Looked(found)) => value_bytes(&Format::Values, found),
            _ => 0,
        }
    }

    pub(super) fn copied_bytes(&self, reply: &ScriptReply) -> usize {
        match (self, reply) {
            (Self::Strings(Format::Write { .. } | Format::Range { .. }), ScriptReply::Bulk(value)) => {
                value.len()
            }
            _ => 0,
        }
    }
}

fn string(found: &Found) -> Option<&OwnerId> {
    found.string().map(|holder| &holder.owner)
}

/// The total size of the values that a read returns.
pub(super) fn value_bytes(format: &Format, found: &[Found]) -> usize {
    if !matches!(format, Format::Value | Format::Values | Format::Range { .. }) {
        return 0;
    }
    let lengths = found
        .iter()
        .filter_map(string)
        .map(|value| value.as_bytes().len());
    lengths.fold(0, usize::saturating_add)
}

/// The reply of a `GET` that finds a string. Copying the value into a `ScriptReply` first would slow a pipeline by a tenth.
pub(super) fn value_reply(format: &Format, found: &[Found]) -> Option<Reply> {
    let value = found
        .first()
        .filter(|_| matches!(format, Format::Value))
        .and_then(string)?;
    Some(Reply::bulk(value.as_bytes()))
}

/// The bytes from `start` to `end` inclusive. Negative positions count from the end.
fn range(value: &[u8], start: i64, end: i64) -> &[u8] {
    let len = i64::try_from(value.len()).unwrap_or(i64::MAX);
    if start < 0 && end < 0 && start > end {
        return &[];
    }
    let from_start = |index: i64| {
        if index < 0 {
            index.saturating_add(len).max(0)
        } else {
            index
        }
    };
    let (start, end) = (from_start(start), from_start(end).min(len.saturating_sub(1)));
    let (Ok(start), Ok(past)) = (usize::try_from(start), usize::try_from(end.saturating_add(1))) else {
        return &[];
    };
    value.get(start..past).unwrap_or_default()
}
