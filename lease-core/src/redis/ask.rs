use smallvec::SmallVec;

use super::arguments::{Context, read_integer};
use super::table::Parser;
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
    let spec = verb.spec();
    if !spec.arity.takes(args.len().saturating_sub(1)) {
        return Err(wrong_arity(spec.name));
    }
    let args = args.get(1..).unwrap_or_default();
    let call = Call { verb, args, context };
    match &spec.parser {
        Parser::Write(parse) => parse(call).map(Asked::Change),
        Parser::ReadWith(parse) => parse(call).map(Asked::Look),
        Parser::Call(..) => Err(wrong_arity(spec.name)),
        Parser::Read(reply) => {
            let (keys, reply) = (context.keys(args)?, reply.clone());
            Ok(Asked::Look(Look { keys, reply }))
        }
    }
}

/// As [`ask`], without allocating for the arguments of a usual command.
///
/// # Errors
/// The error reply for an invalid command. Nothing was applied.
pub fn ask_from<'a>(
    verb: KeyVerb,
    args: impl Iterator<Item = &'a [u8]>,
    context: &Context,
) -> Result<Asked, ErrorReply> {
    ask(verb, &args.collect::<SmallVec<[&[u8]; 8]>>(), context)
}

/// A command whose number of arguments has been checked.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) verb: KeyVerb,
    /// Without the command's name.
    pub(super) args: &'a [&'a [u8]],
    pub(super) context: &'a Context,
}

impl<'a> Call<'a> {
    /// Returns the first arguments, and the rest.
    pub(super) fn split<const N: usize>(self) -> Result<Split<'a, N>, ErrorReply> {
        let split = self.args.split_first_chunk().map(|(first, rest)| (*first, rest));
        split.ok_or_else(|| wrong_arity(self.verb.name()))
    }
}

type Split<'a, const N: usize> = ([&'a [u8]; N], &'a [&'a [u8]]);

pub(super) fn delete(call: Call<'_>) -> Result<Change, ErrorReply> {
    let keys = call.context.keys(call.args)?;
    Ok(Change::new(KeyCommand::Delete { keys }, ChangeReply::Count))
}

pub(super) fn delete_if_equal(call: Call<'_>) -> Result<Change, ErrorReply> {
    let ([key, value], _) = call.split()?;
    let (key, condition) = (
        call.context.key(key)?,
        SetCondition::IfEqual(call.context.value(value)?),
    );
    Ok(Change::new(
        KeyCommand::DeleteIf { key, condition },
        ChangeReply::Count,
    ))
}

pub(super) fn take(call: Call<'_>) -> Result<Change, ErrorReply> {
    let ([key], _) = call.split()?;
    let key = call.context.key(key)?;
    Ok(Change::new(KeyCommand::Take { key }, ChangeReply::Previous))
}

pub(super) fn add_members(call: Call<'_>) -> Result<Change, ErrorReply> {
    let ([key], members) = call.split()?;
    for member in members {
        call.context.check("member", member)?;
    }
    let command = KeyCommand::AddMembers {
        key: call.context.key(key)?,
        members: members.iter().copied().map(SharedBytes::from).collect(),
    };
    Ok(Change::new(command, ChangeReply::Count))
}

pub(super) fn publish(call: Call<'_>) -> Result<Change, ErrorReply> {
    let ([channel, message], _) = call.split()?;
    call.context.check("channel", channel)?;
    call.context.check("message", message)?;
    let command = KeyCommand::Publish {
        channel: SharedBytes::from(channel),
        message: SharedBytes::from(message),
    };
    Ok(Change::new(command, ChangeReply::Receivers))
}

pub(super) fn read_range(call: Call<'_>) -> Result<Look, ErrorReply> {
    let ([key, start, end], _) = call.split()?;
    let (start, end) = (read_integer(start)?, read_integer(end)?);
    let (keys, reply) = (call.context.keys(&[key])?, LookReply::Range { start, end });
    Ok(Look { keys, reply })
}

pub(super) fn read_token(call: Call<'_>) -> Result<Look, ErrorReply> {
    let ([key, owner], _) = call.split()?;
    // `LEASE.ACQUIRE` takes such names and owners whatever `--max-value` is.
    let context = Context {
        value_bytes_max: call.context.value_bytes_max.max(NAME_BYTES_MAX),
        ..*call.context
    };
    let owner = context.value(owner)?;
    let (keys, reply) = (context.keys(&[key])?, LookReply::Token { owner });
    Ok(Look { keys, reply })
}
