use super::arguments::{Context, read_integer};
use super::condition::delete_if;
use super::expire::{expire, persist};
use super::set::{set, set_expiring, set_if_absent, set_many};
use super::verb::{KeyVerb, wrong_arity};
use crate::limits::NAME_BYTES_MAX;
use crate::machine::{KeyCommand, LeaseKey, SetCondition};
use crate::types::{OwnerId, SharedBytes};
use crate::wire::ErrorReply;

/// A parsed key command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Asked {
    /// A command that may write.
    Change(Change),
    /// A read-only command.
    Look(Look),
}

/// A write command and the format of its reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The state machine command.
    pub command: KeyCommand,
    pub(super) reply: ChangeReply,
    /// What is answered if nothing was done and somebody holds the key.
    pub(super) refused_if_held: Option<ErrorReply>,
}

/// A read command and the format of its reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Look {
    /// The keys to read, in order. Keys may repeat.
    pub keys: Vec<LeaseKey>,
    pub(super) reply: LookReply,
}

/// How a change is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeReply {
    /// OK, or nil if nothing was stored.
    Status,
    /// The value before.
    Previous,
    /// 1 if it was done, 0 if not.
    Flag,
    /// How many keys or members.
    Count,
    /// The same, in words of its own for a key that holds no string.
    Delex,
    /// How many heard it, as far as is known where it is answered: nobody.
    Receivers,
}

/// How a read is answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LookReply {
    Value,
    Values,
    Found,
    Type,
    Length,
    Digest,
    Range { start: i64, end: i64 },
    TtlSeconds,
    TtlMillis,
    ExpiresAtSeconds,
    ExpiresAtMillis,
    Token { owner: OwnerId },
}

impl Change {
    pub(super) const fn new(command: KeyCommand, reply: ChangeReply) -> Self {
        Self {
            command,
            reply,
            refused_if_held: None,
        }
    }

    /// The same, refused if nothing is done although somebody holds the key.
    pub(super) fn refused_if_held(self, refusal: Option<ErrorReply>) -> Self {
        Self {
            refused_if_held: refusal,
            ..self
        }
    }
}

impl From<Change> for Asked {
    fn from(change: Change) -> Self {
        Self::Change(change)
    }
}

/// Parses a command from its arguments, starting with the command name.
///
/// # Errors
/// The error reply for an invalid command. Nothing was applied.
pub fn ask(verb: KeyVerb, args: &[&[u8]], context: &Context) -> Result<Asked, ErrorReply> {
    if !verb.arity().takes(args.len().saturating_sub(1)) {
        return Err(wrong_arity(verb.name()));
    }
    let look = |reply| look_at_one(args, context, reply);
    match (verb, args) {
        (KeyVerb::Set, _) => Ok(set(args, context)?.into()),
        (KeyVerb::Setnx, [_, key, value]) => Ok(set_if_absent(key, value, context)?.into()),
        (KeyVerb::Setex | KeyVerb::Psetex, [_, key, time, value]) => {
            Ok(set_expiring(verb, [key, time, value], context)?.into())
        }
        (KeyVerb::Mset | KeyVerb::Msetnx, _) => Ok(set_many(verb, args, context)?.into()),
        (KeyVerb::Del | KeyVerb::Unlink, [_, keys @ ..]) => {
            let keys = context.keys(keys)?;
            Ok(Change::new(KeyCommand::Delete { keys }, ChangeReply::Count).into())
        }
        (KeyVerb::Delex, _) => Ok(delete_if(args, context)?.into()),
        (KeyVerb::Delifeq, [_, key, value]) => {
            let (key, condition) = (context.key(key)?, SetCondition::IfEqual(context.value(value)?));
            Ok(Change::new(KeyCommand::DeleteIf { key, condition }, ChangeReply::Count).into())
        }
        (KeyVerb::Getdel, [_, key]) => {
            let key = context.key(key)?;
            Ok(Change::new(KeyCommand::Take { key }, ChangeReply::Previous).into())
        }
        (KeyVerb::Expire | KeyVerb::Pexpire | KeyVerb::Expireat | KeyVerb::Pexpireat, _) => {
            Ok(expire(verb, args, context)?.into())
        }
        (KeyVerb::Persist, [_, key]) => Ok(persist(key, context)?.into()),
        (KeyVerb::Publish, [_, channel, message]) => publish(channel, message, context),
        (KeyVerb::Sadd, [_, key, members @ ..]) => add_members(key, members, context),
        (KeyVerb::Get, _) => look(LookReply::Value),
        (KeyVerb::Mget, _) => look(LookReply::Values),
        (KeyVerb::Exists, _) => look(LookReply::Found),
        (KeyVerb::Type, _) => look(LookReply::Type),
        (KeyVerb::Strlen, _) => look(LookReply::Length),
        (KeyVerb::Digest, _) => look(LookReply::Digest),
        (KeyVerb::Ttl, _) => look(LookReply::TtlSeconds),
        (KeyVerb::Pttl, _) => look(LookReply::TtlMillis),
        (KeyVerb::Expiretime, _) => look(LookReply::ExpiresAtSeconds),
        (KeyVerb::Pexpiretime, _) => look(LookReply::ExpiresAtMillis),
        (KeyVerb::Getrange, [name, key, start, end]) => {
            let (start, end) = (read_integer(start)?, read_integer(end)?);
            look_at_one(&[name, key], context, LookReply::Range { start, end })
        }
        (KeyVerb::LeaseToken, [name, key, owner]) => {
            // `LEASE.ACQUIRE` takes such names and owners whatever `--max-value` is.
            let value_bytes_max = context.value_bytes_max.max(NAME_BYTES_MAX);
            let context = Context {
                value_bytes_max,
                ..*context
            };
            let owner = context.value(owner)?;
            look_at_one(&[name, key], &context, LookReply::Token { owner })
        }
        _ => Err(wrong_arity(verb.name())),
    }
}

/// A read of all the keys that are named.
fn look_at_one(args: &[&[u8]], context: &Context, reply: LookReply) -> Result<Asked, ErrorReply> {
    let keys = context.keys(args.get(1..).unwrap_or_default())?;
    Ok(Asked::Look(Look { keys, reply }))
}

fn add_members(key: &[u8], members: &[&[u8]], context: &Context) -> Result<Asked, ErrorReply> {
    for member in members {
        context.check("member", member)?;
    }
    let command = KeyCommand::AddMembers {
        key: context.key(key)?,
        members: members.iter().copied().map(SharedBytes::from).collect(),
    };
    Ok(Change::new(command, ChangeReply::Count).into())
}

fn publish(channel: &[u8], message: &[u8], context: &Context) -> Result<Asked, ErrorReply> {
    context.check("channel", channel)?;
    context.check("message", message)?;
    let command = KeyCommand::Publish {
        channel: SharedBytes::from(channel),
        message: SharedBytes::from(message),
    };
    Ok(Change::new(command, ChangeReply::Receivers).into())
}
