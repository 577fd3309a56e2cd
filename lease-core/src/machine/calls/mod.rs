//! The commands on counters and collections.
//!
//! The log holds such a command as its tag and its arguments, so a new one needs a function here and a row in
//! `redis/table.rs`, but no new format. The function reads the values of its keys from a [`Frame`] and leaves at most
//! one write there, which the engine then makes in the keyspace.

pub(crate) mod counters;
pub(crate) mod hashes;
pub(crate) mod keys;
pub(crate) mod lists;
pub(crate) mod sets;
pub(crate) mod sorted_sets;

use std::ops::Range;
use std::sync::Arc;

use smallvec::SmallVec;

use super::commands::Engine;
use super::keyspace::{Collection, Entry, Expiry, Field, Keyspace, Members, Value};
use super::transaction::too_many_keys;
use super::{Effect, EndReason, LeaseKey, Outcome, Refusal, SetExpiry};
use crate::limits::{FENCE_COUNTER_KEEP_MS, FIELD_EVENTS_MAX, KEYS_PER_CHANGE_MAX};
use crate::redis::{self, Call};
use crate::script::ScriptReply;
use crate::types::{FenceToken, OwnerId, SharedBytes};

/// A command's reply. After an error, nothing is written.
pub(crate) type Replied = Result<ScriptReply, ScriptReply>;

/// The input and output of one command.
#[derive(Debug)]
pub(crate) struct Frame<'a> {
    /// Without the command's name. Their number has been checked.
    arguments: &'a [SharedBytes],
    /// One for each key, in order.
    entries: SmallVec<[Option<Entry>; 1]>,
    /// The token that a write will draw.
    token: FenceToken,
    /// The position of the key, and its change.
    write: Option<(usize, Write)>,
    /// Fields that were added to a hash, or removed for a reason.
    holders: Vec<(Field, Option<EndReason>)>,
    /// Bytes of members that were visited, for the step budget.
    walked_bytes: usize,
}

#[derive(Debug)]
enum Write {
    /// Keeps the key's token and expiry. An empty collection deletes the key.
    Update(Members),
    /// Supersedes the key, and removes its expiry.
    Replace(Members),
    /// Supersedes the key, and keeps its expiry.
    Counter(i64),
    /// Stores the frame's token.
    Token,
}

impl<'a> Frame<'a> {
    /// Returns the first arguments, and the rest.
    fn split<const N: usize>(&self) -> Result<(&'a [SharedBytes; N], &'a [SharedBytes]), ScriptReply> {
        self.arguments.split_first_chunk().ok_or_else(syntax_error)
    }

    fn value(&self, key: usize) -> Option<&Value> {
        self.entries.get(key)?.as_ref().map(|entry| &entry.value)
    }

    /// Returns a key's collection, which is empty if the key does not exist. `pick` accepts the expected type.
    fn collection<T: Default>(&self, key: usize, pick: fn(Members) -> Option<T>) -> Result<T, ScriptReply> {
        let Some(value) = self.value(key) else {
            return Ok(T::default());
        };
        value.members().and_then(pick).ok_or_else(wrong_type)
    }

    /// Stores the first key's collection if `changes` is not zero.
    fn update(&mut self, changes: usize, members: Members) {
        if changes > 0 {
            self.write = Some((0, Write::Update(members)));
        }
    }

    fn walk(&mut self, member: &SharedBytes) {
        /// Visiting a member costs a script at least one step.
        const MEMBER_BYTES: usize = 64;
        self.walked_bytes = self
            .walked_bytes
            .saturating_add(member.len())
            .saturating_add(MEMBER_BYTES);
    }

    fn array<'m>(&mut self, members: impl Iterator<Item = &'m SharedBytes>) -> ScriptReply {
        let members = members.inspect(|member| self.walk(member));
        ScriptReply::Array(members.cloned().map(ScriptReply::Bulk).collect())
    }
}

impl<K: Keyspace> Engine<'_, K> {
    pub(super) fn call(&mut self, call: &Call) -> Result<Outcome, K::Stop> {
        let keys: SmallVec<[LeaseKey; 1]> = call.each_key().collect();
        if keys.len() > KEYS_PER_CHANGE_MAX {
            return Ok(too_many_keys());
        }
        let mut entries = SmallVec::new();
        for key in &keys {
            entries.push(self.keys.get(key)?);
        }
        let mut frame = Frame {
            arguments: call.arguments(),
            entries,
            // After the reads, which may have granted an overdue key to its waiter.
            token: self.keys.machine().tokens.peek(),
            write: None,
            holders: Vec::new(),
            walked_bytes: 0,
        };
        for entry in frame.entries.iter().flatten() {
            if let Value::PackedSet(_) = entry.value {
                // It is unpacked for each command, and a member takes as little as four bytes.
                frame.walked_bytes = frame
                    .walked_bytes
                    .saturating_add(entry.value.bytes().saturating_mul(16));
            }
        }
        let replied = call.spec().run(&mut frame);
        self.walked_bytes = self.walked_bytes.saturating_add(frame.walked_bytes);
        if let (Ok(_), Some((at, write))) = (&replied, frame.write.take())
            && let Some((key, entry)) = keys.get(at).zip(frame.entries.get(at))
            && let Err(refusal) = self.write(key, entry.as_ref(), write, &frame)?
        {
            return Ok(Outcome::Refused(refusal));
        }
        Ok(Outcome::Replied(replied.unwrap_or_else(|error| error)))
    }

    fn write(
        &mut self,
        key: &LeaseKey,
        entry: Option<&Entry>,
        write: Write,
        frame: &Frame<'_>,
    ) -> Result<Result<(), Refusal>, K::Stop> {
        let (now, revision) = (self.keys.now(), frame.token);
        let never = Expiry::after(now, None);
        let collection = |members| Value::Collection(Arc::new(Collection { members, revision }));
        let number = |text: String| Value::String(OwnerId::from_checked(text.as_str().into()));
        let (value, expiry) = match write {
            Write::Update(members) | Write::Replace(members) if members.len() == 0 => {
                let end = |_| self.keys.end(key, EndReason::Released);
                return entry.map_or(Ok(()), end).map(Ok);
            }
            Write::Update(members) if entry.is_some() => {
                let events = frame.holders.iter().take(FIELD_EVENTS_MAX);
                let events = events.map(|(field, ended)| event(key, field, ended.clone(), now));
                return self.keys.update(key, collection(members), events.collect());
            }
            Write::Update(members) | Write::Replace(members) => (collection(members), never),
            Write::Counter(count) => {
                // A semaphore's permits come back this way.
                if entry.is_some() {
                    self.keys.note_release();
                }
                (number(count.to_string()), self.expiry(SetExpiry::Keep, entry))
            }
            Write::Token => {
                let deadline = now.after_millis(FENCE_COUNTER_KEEP_MS);
                (number(revision.to_string()), Expiry { deadline, ..never })
            }
        };
        Ok(self.keys.grant(key, value, expiry)?.map(drop))
    }
}

fn event(key: &LeaseKey, field: &Field, ended: Option<EndReason>, at: crate::Timestamp) -> Effect {
    let (key, owner, token) = (
        key.clone(),
        OwnerId::from_checked(field.name.clone()),
        field.token,
    );
    match ended {
        None => Effect::Granted {
            key,
            owner,
            token,
            at,
        },
        Some(reason) => Effect::Ended {
            key,
            owner,
            token,
            at,
            reason,
        },
    }
}

fn error(text: &str) -> ScriptReply {
    ScriptReply::error(format!("ERR {text}"))
}

fn syntax_error() -> ScriptReply {
    redis::syntax_error().into()
}

fn wrong_type() -> ScriptReply {
    redis::wrong_type().into()
}

fn integer(text: &SharedBytes) -> Result<i64, ScriptReply> {
    Ok(redis::read_integer(text.as_slice())?)
}

fn is(option: &SharedBytes, name: &str) -> bool {
    option.as_slice().eq_ignore_ascii_case(name.as_bytes())
}

fn count(count: usize) -> ScriptReply {
    ScriptReply::Integer(i64::try_from(count).unwrap_or(i64::MAX))
}

fn bulk_or_nil(value: Option<SharedBytes>) -> ScriptReply {
    value.map_or(ScriptReply::Nil, ScriptReply::Bulk)
}

/// The positions from `start` to `stop` inclusive. Negative ones count from the end.
fn positions(start: i64, stop: i64, len: usize) -> Range<usize> {
    let length = i64::try_from(len).unwrap_or(i64::MAX);
    let absolute = |index: i64| {
        if index < 0 {
            index.saturating_add(length)
        } else {
            index
        }
    };
    let clamp = |index: i64| usize::try_from(index).unwrap_or(0).min(len);
    let start = clamp(absolute(start));
    start..clamp(absolute(stop).saturating_add(1)).max(start)
}
