//! What an outcome, or what was seen, is answered.

use super::ask::{Change, ChangeReply, Look, LookReply};
use crate::limits::REPLY_VALUES_BYTES_MAX;
use crate::machine::{Found, Holder, KeyCommand, Outcome, digest};
use crate::script::{Called, ScriptReply};
use crate::wire::{ErrorReply, ErrorWord, Line, Reply};

const NONE: Reply = Reply::Simple(Line::from_static("none"));

impl Change {
    /// Converts an outcome into this command's reply. Returns `None` for a rejection or an outcome that the command
    /// cannot produce.
    #[must_use]
    pub fn reply(&self, outcome: &Outcome) -> Option<Reply> {
        if shows_a_wrong_type(outcome) {
            let refusal = if self.reply == ChangeReply::Delex {
                let text = "Key should be of string type if conditions are specified";
                ErrorReply::new(ErrorWord::Err, text)
            } else {
                wrong_type()
            };
            return Some(refusal.into());
        }
        if let Some(refusal) = &self.refused_if_held
            && shows_a_holder(outcome)
        {
            return Some(refusal.clone().into());
        }
        let flag = |done| Reply::Integer(i64::from(done));
        Some(match (self.reply, outcome) {
            (ChangeReply::Status, Outcome::Stored { .. } | Outcome::Count(_)) => Reply::OK,
            (ChangeReply::Status, Outcome::NotStored { .. } | Outcome::Looked(_)) => Reply::Nil,
            (
                ChangeReply::Previous,
                Outcome::Stored { previous: value, .. } | Outcome::NotStored { current: value },
            ) => value
                .as_ref()
                .map_or(Reply::Nil, |value| Reply::bulk(value.as_bytes())),
            (ChangeReply::Previous, Outcome::Looked(found)) => found.first().map_or(Reply::Nil, value_of),
            (ChangeReply::Flag, Outcome::Stored { .. } | Outcome::TtlSet) => flag(true),
            (ChangeReply::Flag, Outcome::NotStored { .. } | Outcome::NotFound | Outcome::Unchanged) => {
                flag(false)
            }
            (ChangeReply::Flag, Outcome::Count(count)) => flag(*count > 0),
            (ChangeReply::Count | ChangeReply::Delex, Outcome::Count(count)) => Reply::count(*count),
            (ChangeReply::Count, Outcome::Released { .. }) => flag(true),
            (ChangeReply::Count, Outcome::NotFound) => flag(false),
            (ChangeReply::Delex, Outcome::Looked(_)) => flag(false),
            (ChangeReply::Receivers, Outcome::Done) => Reply::Integer(0),
            _ => return None,
        })
    }
}

/// Whether nothing was done, and the key is held.
fn shows_a_holder(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::NotStored { current: Some(_) })
        || matches!(outcome, Outcome::Looked(found) if found.iter().any(|found| found.holder().is_some()))
}

/// Whether nothing was done, since the key holds another kind of value.
fn shows_a_wrong_type(outcome: &Outcome) -> bool {
    *outcome == Outcome::WrongType || matches!(outcome, Outcome::Looked(found) if found.iter().any(is_set))
}

impl Look {
    /// Returns the read as a log command, for use in a transaction.
    #[must_use]
    pub fn command(&self) -> KeyCommand {
        KeyCommand::Look {
            keys: self.keys.clone(),
        }
    }

    /// Returns the total size of the values in the reply, in bytes, or 0 if it contains none.
    #[must_use]
    pub fn value_bytes(&self, found: &[Found]) -> usize {
        let with_values = matches!(
            self.reply,
            LookReply::Value | LookReply::Values | LookReply::Range { .. }
        );
        if with_values { bytes_of_strings(found) } else { 0 }
    }

    /// Builds the reply from the state of each key, in order, at Unix time `wall_ms`. Values totalling more than
    /// [`REPLY_VALUES_BYTES_MAX`] are rejected before any is copied.
    #[must_use]
    pub fn reply(&self, found: &[Found], wall_ms: i64) -> Reply {
        if self.value_bytes(found) > REPLY_VALUES_BYTES_MAX {
            return too_many_values().into();
        }
        if self.is_refused(found) {
            return wrong_type().into();
        }
        let one = found.first().and_then(Found::holder);
        let string = found.first().and_then(Found::string);
        let value = string.map(|holder| holder.owner.as_bytes());
        match &self.reply {
            LookReply::Value => found.first().map_or(Reply::Nil, value_of),
            LookReply::Values => Reply::Array(found.iter().map(value_of).collect()),
            LookReply::Found => Reply::count(found.iter().filter_map(Found::holder).count() as u64),
            LookReply::Type => {
                let kind = found.first().and_then(Found::kind);
                kind.map_or(NONE, |kind| Reply::Simple(Line::from_static(kind.name())))
            }
            LookReply::Length => Reply::count(value.map_or(0, <[u8]>::len) as u64),
            LookReply::Digest => {
                value.map_or(Reply::Nil, |value| Reply::bulk(format!("{:016x}", digest(value))))
            }
            LookReply::Range { start, end } => Reply::bulk(range(value.unwrap_or_default(), *start, *end)),
            // Redis rounds to the nearest second.
            LookReply::TtlSeconds => left(one, |millis| Reply::count(millis.saturating_add(500) / 1_000)),
            LookReply::TtlMillis => left(one, Reply::count),
            LookReply::ExpiresAtSeconds => left(one, |millis| {
                Reply::Integer(at(wall_ms, millis).saturating_add(500) / 1_000)
            }),
            LookReply::ExpiresAtMillis => left(one, |millis| Reply::Integer(at(wall_ms, millis))),
            LookReply::Token { owner } => {
                let holder = string.filter(|holder| holder.owner == *owner);
                holder.map_or(Reply::Nil, |holder| Reply::count(holder.token.get()))
            }
        }
    }

    /// Whether it reads a string where there is a set.
    fn is_refused(&self, found: &[Found]) -> bool {
        let of_string = matches!(
            self.reply,
            LookReply::Value | LookReply::Length | LookReply::Digest | LookReply::Range { .. }
        );
        of_string && found.iter().any(is_set)
    }
}

impl Look {
    /// The answer to a script. It is handed values as they are stored: only what is made
    /// of them costs steps.
    pub(crate) fn answer_script(&self, found: &[Found], wall_ms: i64) -> Called {
        if self.is_refused(found) {
            return ScriptReply::from(wrong_type()).into();
        }
        let stored = |found: &Found| {
            let value = found.string().map(|holder| holder.owner.clone());
            value.map_or(ScriptReply::Nil, |value| ScriptReply::Bulk(value.into()))
        };
        let reply = match &self.reply {
            LookReply::Value => found.first().map_or(ScriptReply::Nil, stored),
            LookReply::Values => ScriptReply::Array(found.iter().map(stored).collect()),
            LookReply::Found
            | LookReply::Type
            | LookReply::Length
            | LookReply::Digest
            | LookReply::Range { .. }
            | LookReply::TtlSeconds
            | LookReply::TtlMillis
            | LookReply::ExpiresAtSeconds
            | LookReply::ExpiresAtMillis
            | LookReply::Token { .. } => self.reply(found, wall_ms).into(),
        };
        let walked_bytes = match (&self.reply, &reply) {
            (LookReply::Digest, _) => bytes_of_strings(found),
            (LookReply::Range { .. }, ScriptReply::Bulk(part)) => part.len(),
            _ => 0,
        };
        Called { reply, walked_bytes }
    }
}

/// The error for reads whose values would not fit one reply.
#[must_use]
pub fn too_many_values() -> ErrorReply {
    ErrorReply::new(
        ErrorWord::Limit,
        format_args!("one reply holds at most {REPLY_VALUES_BYTES_MAX} bytes of values"),
    )
}

/// Redis's text for a key that holds another kind of value than a command is for.
pub(crate) fn wrong_type() -> ErrorReply {
    let text = "Operation against a key holding the wrong kind of value";
    ErrorReply::new(ErrorWord::WrongType, text)
}

const fn is_set(found: &Found) -> bool {
    matches!(found, Found::Set(_))
}

fn bytes_of_strings(found: &[Found]) -> usize {
    let strings = found.iter().filter_map(Found::string);
    let lengths = strings.map(|holder| holder.owner.as_bytes().len());
    lengths.fold(0, usize::saturating_add)
}

fn value_of(found: &Found) -> Reply {
    let holder = found.string();
    holder.map_or(Reply::Nil, |holder| Reply::bulk(holder.owner.as_bytes()))
}

/// -2 without the key, -1 without a deadline.
fn left(holder: Option<&Holder>, reply: impl FnOnce(u64) -> Reply) -> Reply {
    match holder.map(|holder| holder.remaining_ms) {
        None => Reply::Integer(-2),
        Some(None) => Reply::Integer(-1),
        Some(Some(millis)) => reply(millis),
    }
}

fn at(wall_ms: i64, millis: u64) -> i64 {
    wall_ms.saturating_add(i64::try_from(millis).unwrap_or(i64::MAX))
}

/// From the byte `start` to the byte `end`, both counted from the end if they are negative.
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
