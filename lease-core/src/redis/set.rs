//! `SET` and its kin.

use super::arguments::{Context, When, invalid_expire, read_integer, syntax_error};
use super::ask::{Call, Change, ChangeReply};
use super::condition::{Condition, Resolved};
use super::verb::{KeyVerb, wrong_arity};
use crate::machine::{KeyCommand, ManyCondition, Set, SetCondition, SetExpiry};
use crate::wire::ErrorReply;

/// `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX s | PX ms | EXAT s | PXAT ms |
/// KEEPTTL]`.
///
/// As with Redis all options are read before the time is looked at, and of one that is repeated the last counts. `NX` or `XX`
/// beside a condition on the value is refused in any order, as the syntax says; Redis takes them behind it.
pub(super) fn set(call: Call<'_>) -> Result<Change, ErrorReply> {
    let (context, ([key, value], given)) = (call.context, call.split()?);
    let mut options = Options::default();
    let mut reply = ChangeReply::Status;
    let mut rest = given.iter();
    while let Some(option) = rest.next() {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"NX") {
            options.only_if(Condition::Absent)?;
        } else if is(b"XX") {
            options.only_if(Condition::Present)?;
        } else if is(b"GET") {
            reply = ChangeReply::Previous;
        } else if is(b"KEEPTTL") {
            options.until(Expiry::Keep)?;
        } else {
            let argument = rest.next().ok_or_else(syntax_error)?;
            match Expiry::read(option, argument) {
                Some(expiry) => options.until(expiry)?,
                None => options.only_if(Condition::read(option, argument).ok_or_else(syntax_error)?)?,
            }
        }
    }
    let expiry = match options.expiry {
        None => SetExpiry::Never,
        Some(expiry) => expiry.resolve("set", context)?,
    };
    let (key, value) = (context.key(key)?, context.value(value)?);
    let Resolved {
        condition,
        refused_if_held,
    } = match options.condition {
        None => SetCondition::Always.into(),
        Some(condition) => condition.resolve(context)?,
    };
    let condition = if reply == ChangeReply::Previous {
        condition.map(SetCondition::of_string)
    } else {
        condition
    };
    let command = match condition {
        Some(condition) => KeyCommand::Set(Set {
            key,
            value,
            expiry,
            condition,
        }),
        None => KeyCommand::Look { keys: vec![key] },
    };
    Ok(Change::new(command, reply).refused_if_held(refused_if_held))
}

/// `SETNX key value`
pub(super) fn set_if_absent(call: Call<'_>) -> Result<Change, ErrorReply> {
    let (context, ([key, value], _)) = (call.context, call.split()?);
    let set = Set {
        key: context.key(key)?,
        value: context.value(value)?,
        expiry: SetExpiry::Never,
        condition: SetCondition::IfAbsent,
    };
    Ok(Change::new(KeyCommand::Set(set), ChangeReply::Flag))
}

/// `SETEX key seconds value`, `PSETEX key milliseconds value`
pub(super) fn set_expiring(call: Call<'_>) -> Result<Change, ErrorReply> {
    let (Call { verb, context, .. }, ([key, time, value], _)) = (call, call.split()?);
    let expiry = if verb == KeyVerb::Setex {
        Expiry::Seconds(time)
    } else {
        Expiry::Millis(time)
    };
    let set = Set {
        expiry: expiry.resolve(verb.name(), context)?,
        key: context.key(key)?,
        value: context.value(value)?,
        condition: SetCondition::Always,
    };
    Ok(Change::new(KeyCommand::Set(set), ChangeReply::Status))
}

/// `MSET key value ..`, `MSETNX key value ..`
pub(super) fn set_many(Call { verb, args, context }: Call<'_>) -> Result<Change, ErrorReply> {
    let (pairs, odd) = args.as_chunks::<2>();
    if !odd.is_empty() {
        return Err(wrong_arity(verb.name()));
    }
    let pairs: Result<Vec<_>, ErrorReply> = pairs
        .iter()
        .map(|[key, value]| Ok((context.key(key)?, context.value(value)?)))
        .collect();
    let (condition, reply) = if verb == KeyVerb::Msetnx {
        (ManyCondition::IfNoneHeld, ChangeReply::Flag)
    } else {
        (ManyCondition::Always, ChangeReply::Status)
    };
    let pairs = pairs?;
    Ok(Change::new(KeyCommand::SetMany { pairs, condition }, reply))
}

/// What stands behind the value.
#[derive(Debug, Default)]
struct Options<'a> {
    condition: Option<Condition<'a>>,
    expiry: Option<Expiry<'a>>,
}

/// A time as it was given.
#[derive(Debug, Clone, Copy)]
enum Expiry<'a> {
    Keep,
    Seconds(&'a [u8]),
    Millis(&'a [u8]),
    AtSeconds(&'a [u8]),
    AtMillis(&'a [u8]),
}

impl<'a> Expiry<'a> {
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

    /// A time that must be positive, also one of the wall clock, which may be over all the same.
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
            Self::AtSeconds(_) | Self::AtMillis(_) => context.counted_from_now(millis)?,
            Self::Keep | Self::Seconds(_) | Self::Millis(_) => context.after(millis, command)?,
        };
        Ok(match when {
            When::In(ttl) => SetExpiry::In(ttl),
            When::Over => SetExpiry::Over,
        })
    }
}

impl<'a> Options<'a> {
    fn only_if(&mut self, condition: Condition<'a>) -> Result<(), ErrorReply> {
        let same_option = |before| std::mem::discriminant(before) == std::mem::discriminant(&condition);
        if !self.condition.as_ref().is_none_or(same_option) {
            return Err(syntax_error());
        }
        self.condition = Some(condition);
        Ok(())
    }

    fn until(&mut self, expiry: Expiry<'a>) -> Result<(), ErrorReply> {
        let same_option = |before| std::mem::discriminant(before) == std::mem::discriminant(&expiry);
        if !self.expiry.as_ref().is_none_or(same_option) {
            return Err(syntax_error());
        }
        self.expiry = Some(expiry);
        Ok(())
    }
}
