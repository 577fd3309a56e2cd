//! The parsing interface of the first release, which has only the commands of the first state machine version.
//! [`RedisCommand`](super::RedisCommand) replaces it.

use super::dispatch::{Arguments, ReplyFormat, parse_v1};
use super::{Beyond, strings, too_many_values};
use crate::format::{Found, KeyCommand, Outcome, Reach, StepRef};
use crate::limits::REPLY_VALUES_BYTES_MAX;
use crate::types::LeaseKey;
use crate::wire::redis::{Context, KeyVerb};
use crate::wire::{ErrorReply, Reply};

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
    format: ReplyFormat,
}

/// A read command and the format of its reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Look {
    /// The keys to read, in order. Keys may repeat.
    pub keys: Vec<LeaseKey>,
    format: ReplyFormat,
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
    let args = args.get(1..).unwrap_or_default();
    let (command, format) = parse_v1(Arguments { verb, args, context })?;
    if !verb.only_reads() {
        return Ok(Asked::Change(Change { command, format }));
    }
    let keys = command.each_key().cloned().collect();
    Ok(Asked::Look(Look { keys, format }))
}

/// Like [`ask`], for an iterator.
///
/// # Errors
/// The error reply for an invalid command. Nothing was applied.
pub fn ask_from<'a>(
    verb: KeyVerb,
    args: impl Iterator<Item = &'a [u8]>,
    context: &Context,
) -> Result<Asked, ErrorReply> {
    ask(verb, &Vec::from_iter(args), context)
}

impl Reach {
    /// Like [`Reach::denies`], for the result of [`ask`].
    #[must_use]
    pub fn beyond<'a>(&self, asked: &'a Asked) -> Option<Beyond<'a>> {
        match asked {
            Asked::Change(change) => self.denies_step(StepRef::Key(&change.command)),
            Asked::Look(look) => {
                let mut names = look.keys.iter().map(|key| key.name.as_bytes());
                names.find(|name| !self.has_name(name)).map(Beyond::Name)
            }
        }
    }
}

impl Change {
    /// Converts an outcome into this command's reply. Returns `None` for a rejection or an outcome that the command
    /// cannot produce.
    #[must_use]
    pub fn reply(&self, outcome: &Outcome) -> Option<Reply> {
        self.format.reply(outcome.clone(), 0).ok().map(Reply::from)
    }
}

impl Look {
    /// Returns the read as a log command, for use in a transaction.
    #[must_use]
    pub fn command(&self) -> KeyCommand {
        let keys = self.keys.clone();
        KeyCommand::Look { keys }
    }

    /// Returns the total size of the values in the reply, in bytes, or 0 if it contains none.
    #[must_use]
    pub fn value_bytes(&self, found: &[Found]) -> usize {
        let ReplyFormat::Strings(format) = &self.format else {
            return 0;
        };
        strings::value_bytes(format, found)
    }

    /// Builds the reply from the state of each key, in order, at Unix time `wall_ms`. Values totalling more than
    /// [`REPLY_VALUES_BYTES_MAX`] are rejected before any is copied.
    #[must_use]
    pub fn reply(&self, found: &[Found], wall_ms: i64) -> Reply {
        if self.value_bytes(found) > REPLY_VALUES_BYTES_MAX {
            return too_many_values().into();
        }
        let reply = self.format.reply(Outcome::Looked(found.to_vec()), wall_ms);
        reply.map_or(Reply::Nil, Reply::from)
    }
}
