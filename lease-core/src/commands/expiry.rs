//! Setting and reading expiry times: `EXPIRE`, `TTL` and their variants.

use super::dispatch::{Arguments, Parsed, ReplyFormat};
use super::engine::Engine;
use super::frame::count;
use crate::format::snapshot::DeadlineSetBy;
use crate::format::{Found, KeyCommand, Outcome, SetExpiry, TtlCondition};
use crate::lua::ScriptReply;
use crate::state::keyspace::{Expiry, KeyState, Keyspace};
use crate::types::{LeaseKey, Timestamp, Ttl};
use crate::wire::redis::{KeyVerb, When, invalid_expire, read_integer, shown};
use crate::wire::{ErrorReply, ErrorWord};

/// The reply of a command on an expiry time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// 1 if the expiry was changed, and otherwise 0.
    Flag,
    TtlSeconds,
    TtlMillis,
    UnixSeconds,
    UnixMillis,
}

/// `EXPIRE key seconds [NX | XX | GT | LT]`, `PEXPIRE`, `EXPIREAT`, `PEXPIREAT`. A time in the past deletes the key.
pub(super) fn expire(arguments: Arguments<'_>) -> Parsed {
    let (Arguments { verb, context, .. }, ([key, number], options)) = (arguments, arguments.split()?);
    let condition = read_conditions(options)?;
    let in_seconds = matches!(verb, KeyVerb::Expire | KeyVerb::Expireat);
    let unit_ms = if in_seconds { 1_000 } else { 1 };
    let millis = read_integer(number)?
        .checked_mul(unit_ms)
        .ok_or_else(|| invalid_expire(verb.name()))?;
    let when = if matches!(verb, KeyVerb::Expireat | KeyVerb::Pexpireat) {
        context.at_unix_ms(millis)?
    } else {
        context.after(millis, verb.name())?
    };
    let key = context.key(key)?;
    let command = match when {
        When::In(ttl) => KeyCommand::SetTtl {
            key,
            ttl: Some(ttl),
            condition,
        },
        When::Past => KeyCommand::ExpireNow { key, condition },
    };
    Ok((command, ReplyFormat::Expiry(Format::Flag)))
}

/// `PERSIST key`
pub(super) fn persist(arguments: Arguments<'_>) -> Parsed {
    let ([key], _) = arguments.split()?;
    let command = KeyCommand::SetTtl {
        key: arguments.context.key(key)?,
        ttl: None,
        condition: TtlCondition::IfExpiring,
    };
    Ok((command, ReplyFormat::Expiry(Format::Flag)))
}

/// The conditions of `EXPIRE`; one that is repeated counts once.
fn read_conditions(options: &[&[u8]]) -> Result<TtlCondition, ErrorReply> {
    let (mut nx, mut xx, mut gt, mut lt) = (false, false, false, false);
    for option in options {
        let known: [(&[u8], &mut bool); 4] = [
            (b"NX", &mut nx),
            (b"XX", &mut xx),
            (b"GT", &mut gt),
            (b"LT", &mut lt),
        ];
        let found = known
            .into_iter()
            .find(|(name, _)| option.eq_ignore_ascii_case(name));
        let Some((_, given)) = found else {
            let option = shown(option, usize::MAX);
            return Err(ErrorReply::quoting(
                ErrorWord::Err,
                &[b"Unsupported option ", option],
            ));
        };
        *given = true;
    }
    let refused = |text| Err(ErrorReply::new(ErrorWord::Err, text));
    match (nx, xx, gt, lt) {
        (false, false, false, false) => Ok(TtlCondition::Always),
        (true, false, false, false) => Ok(TtlCondition::IfPersistent),
        (false, true, false, false) => Ok(TtlCondition::IfExpiring),
        // No time is later than that of a key without a deadline, so `XX` adds nothing to `GT`.
        (false, _, true, false) => Ok(TtlCondition::IfLater),
        (false, false, false, true) => Ok(TtlCondition::IfEarlier),
        (false, true, false, true) => Ok(TtlCondition::IfExpiringAndEarlier),
        (false, _, true, true) => refused("GT and LT options at the same time are not compatible"),
        (true, ..) => refused("NX and XX, GT or LT options at the same time are not compatible"),
    }
}

impl<K: Keyspace> Engine<'_, K> {
    pub(super) fn set_ttl(
        &mut self,
        key: &LeaseKey,
        ttl: Option<Ttl>,
        condition: TtlCondition,
    ) -> Result<Outcome, K::Stop> {
        let Some(KeyState { expiry: before, .. }) = self.keys.get(key)? else {
            return Ok(Outcome::NotFound);
        };
        let after = Expiry::after(self.keys.now(), ttl);
        if !condition.holds(before.deadline, after.deadline) {
            return Ok(Outcome::Unchanged);
        }
        let set_by = before.set_by.once_moved(before.deadline, after.deadline);
        self.keys.set_expiry(key, Expiry { set_by, ..after })?;
        Ok(Outcome::TtlSet)
    }

    pub(super) fn expire_now(&mut self, key: &LeaseKey, condition: TtlCondition) -> Result<Outcome, K::Stop> {
        let Some(current) = self.keys.get(key)? else {
            return Ok(Outcome::NotFound);
        };
        if !condition.holds(current.expiry.deadline, self.keys.now()) {
            return Ok(Outcome::Unchanged);
        }
        self.remove(key, current)?;
        Ok(Outcome::TtlSet)
    }

    pub(super) fn expiry(&self, option: SetExpiry, current: Option<&KeyState>) -> Expiry {
        let now = self.keys.now();
        let never = Expiry::after(now, None);
        match (option, current) {
            (SetExpiry::In(ttl), _) => Expiry::after(now, Some(ttl)),
            (SetExpiry::Keep, Some(current)) => Expiry {
                set_by: DeadlineSetBy::Holder,
                ..current.expiry
            },
            (SetExpiry::Over, _) => Expiry {
                deadline: now,
                ..never
            },
            (SetExpiry::Keep, None) | (SetExpiry::Never, _) => never,
        }
    }
}

impl DeadlineSetBy {
    /// Who set a deadline that `PEXPIRE` or `PERSIST` has changed. Shortening or removing a deadline overrides the holder;
    /// setting a key's first one does not.
    fn once_moved(self, before: Timestamp, after: Timestamp) -> Self {
        let had_one = before != Timestamp::NEVER;
        if had_one && (after < before || after == Timestamp::NEVER) {
            Self::Override
        } else {
            self
        }
    }
}

impl TtlCondition {
    /// Whether the condition allows this change of a deadline.
    fn holds(self, before: Timestamp, after: Timestamp) -> bool {
        match self {
            // `PERSIST` of a key without a deadline changes nothing.
            Self::Always => after != Timestamp::NEVER || before != Timestamp::NEVER,
            Self::IfPersistent => before == Timestamp::NEVER,
            Self::IfExpiring => before != Timestamp::NEVER,
            Self::IfLater => after > before,
            Self::IfEarlier => after < before,
            Self::IfExpiringAndEarlier => before != Timestamp::NEVER && after < before,
        }
    }
}

impl Format {
    pub(super) fn reply(self, outcome: &Outcome, wall_ms: i64) -> Option<ScriptReply> {
        let Outcome::Looked(found) = outcome else {
            let is_known = matches!(outcome, Outcome::TtlSet | Outcome::NotFound | Outcome::Unchanged);
            return is_known.then(|| count((*outcome == Outcome::TtlSet).into()));
        };
        let signed = |millis: u64| i64::try_from(millis).unwrap_or(i64::MAX);
        let ttl = found
            .first()
            .and_then(Found::holder)
            .map(|holder| holder.remaining_ms);
        // Redis rounds to the nearest second.
        Some(ScriptReply::Integer(match (ttl, self) {
            (None, _) => -2,
            (Some(None), _) => -1,
            (Some(Some(ms)), Self::TtlSeconds) => signed(ms.saturating_add(500) / 1_000),
            (Some(Some(ms)), Self::TtlMillis | Self::Flag) => signed(ms),
            (Some(Some(ms)), Self::UnixSeconds) => {
                wall_ms.saturating_add(signed(ms)).saturating_add(500) / 1_000
            }
            (Some(Some(ms)), Self::UnixMillis) => wall_ms.saturating_add(signed(ms)),
        }))
    }
}
