//! A parsed command, as a server uses it.

use std::time::Duration;

use super::dispatch::{self, ReplyFormat};
use super::strings;
use crate::format::{Call, Found, KeyCommand, Operation, Outcome, Step};
use crate::limits::REPLY_VALUES_BYTES_MAX;
use crate::lua::ScriptReply;
use crate::types::{LeaseKey, MachineVersion, SharedBytes};
use crate::wire::redis::{Context, Shape, Spec};
use crate::wire::{ErrorReply, ErrorWord, Protocol, Reply};

/// A Redis command on keys, in the form that the active state machine version logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisCommand {
    spec: &'static Spec,
    pub(super) step: Step,
    format: ReplyFormat,
}

/// What a reply depends on besides the outcome. The replies of a transaction share one, and with it a size limit.
#[derive(Debug)]
pub struct ReplyContext {
    protocol: Protocol,
    wall_ms: i64,
    value_bytes_left: usize,
}

impl ReplyContext {
    /// Creates the context for a client's protocol, at a Unix time in milliseconds.
    #[must_use]
    pub const fn new(protocol: Protocol, wall_ms: i64) -> Self {
        Self {
            protocol,
            wall_ms,
            value_bytes_left: REPLY_VALUES_BYTES_MAX,
        }
    }
}

impl RedisCommand {
    /// Parses a command's arguments, which exclude its name.
    ///
    /// # Errors
    /// The error reply for an invalid command.
    pub fn parse(
        spec: &'static Spec,
        arguments: &[&[u8]],
        context: &Context,
        version: MachineVersion,
    ) -> Result<Self, ErrorReply> {
        let spec = spec.as_of(version);
        let owned = || arguments.iter().copied().map(SharedBytes::from).collect();
        let (step, format) = dispatch::parse(spec, arguments, owned, context)?;
        Ok(Self { spec, step, format })
    }

    /// Returns the command's row in the table.
    #[must_use]
    pub const fn spec(&self) -> &'static Spec {
        self.spec
    }

    /// Returns the command as one step of a transaction.
    #[must_use]
    pub fn to_step(&self) -> Step {
        self.step.clone()
    }

    /// Returns the operation to probe or to propose.
    #[must_use]
    pub fn to_operation(&self) -> Operation {
        self.to_step().into()
    }

    /// Returns the keys, in order.
    #[must_use]
    pub fn keys(&self) -> Vec<LeaseKey> {
        match &self.step {
            Step::Key(command) => command.each_key().cloned().collect(),
            Step::Call(call) => call.keys(),
        }
    }

    /// For a plain read such as `GET`, returns the keys.
    pub(crate) fn read_keys(&self) -> Option<&[LeaseKey]> {
        let Step::Key(KeyCommand::Look { keys }) = &self.step else {
            return None;
        };
        Some(keys)
    }

    /// For a form of `SET`, returns the key.
    #[must_use]
    pub const fn stored_key(&self) -> Option<&LeaseKey> {
        let Step::Key(KeyCommand::Set(set)) = &self.step else {
            return None;
        };
        Some(&set.key)
    }

    /// For `PUBLISH`, returns the channel. Only a server can count its subscribers, so it supplies the reply.
    #[must_use]
    pub fn channel(&self) -> Option<&[u8]> {
        let Step::Key(KeyCommand::Publish { channel, .. }) = &self.step else {
            return None;
        };
        Some(channel.as_slice())
    }

    /// For a blocking command, returns how long it waits for one of its keys to be created.
    #[must_use]
    pub fn blocks_for(&self) -> Option<Duration> {
        let Step::Call(call) = &self.step else { return None };
        call.blocks_for()
    }

    /// Converts an outcome into the reply. Values beyond the context's size limit become an error before any is copied.
    ///
    /// # Errors
    /// The outcome itself, if it is a refusal or this command cannot produce it.
    pub fn reply(&self, outcome: Outcome, context: &mut ReplyContext) -> Result<Reply, Outcome> {
        if let (ReplyFormat::Strings(format), Outcome::Looked(found)) = (&self.format, &outcome) {
            match context
                .value_bytes_left
                .checked_sub(strings::value_bytes(format, found))
            {
                Some(left) => context.value_bytes_left = left,
                None => return Ok(too_many_values().into()),
            }
            // Copying the value into a `ScriptReply` first would slow a pipeline of `GET` by a tenth.
            if let (strings::Format::Value, Some(holder)) = (format, found.first().and_then(Found::string)) {
                return Ok(Reply::bulk(holder.owner.as_bytes()));
            }
        }
        let reply = self.format.reply(outcome, context.wall_ms)?;
        Ok(match &self.step {
            Step::Key(_) => reply.into(),
            Step::Call(call) => call.reply_format(context.protocol)(reply),
        })
    }
}

/// The error for reads whose values would not fit one reply.
#[must_use]
pub fn too_many_values() -> ErrorReply {
    let text = format!("one reply holds at most {REPLY_VALUES_BYTES_MAX} bytes of values");
    ErrorReply::new(ErrorWord::Limit, text)
}

impl Call {
    /// Returns a function that gives a result the types that a client of this protocol expects. Scripts see the RESP2
    /// form.
    pub fn reply_format(&self, protocol: Protocol) -> impl Fn(ScriptReply) -> Reply + use<> {
        let is_with_scores = |word: &SharedBytes| word.as_slice().eq_ignore_ascii_case(b"WITHSCORES");
        let shape = match self.spec().shape {
            Shape::Score | Shape::Range if protocol == Protocol::Resp2 => Shape::Plain,
            Shape::Range if !self.arguments().iter().skip(3).any(is_with_scores) => Shape::Plain,
            Shape::Popped if self.arguments().len() == 1 => Shape::Plain,
            Shape::Rank if self.arguments().len() == 2 => Shape::Plain,
            shape @ (Shape::Plain
            | Shape::Set
            | Shape::Score
            | Shape::Range
            | Shape::Popped
            | Shape::Map
            | Shape::Rank) => shape,
        };
        move |result| match (shape, Reply::from(result)) {
            (Shape::Popped | Shape::Rank, Reply::Nil) => Reply::NilArray,
            (Shape::Set, Reply::Array(members)) => Reply::Set(members),
            (Shape::Score, score) => double(score),
            (Shape::Range, Reply::Array(items)) => {
                let mut items = items.into_iter();
                let pairs =
                    std::iter::from_fn(|| Some(Reply::Array(vec![items.next()?, double(items.next()?)])));
                Reply::Array(pairs.collect())
            }
            (Shape::Map, Reply::Array(items)) => {
                let mut items = items.into_iter();
                Reply::Map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
            }
            (Shape::Rank, Reply::Array(items)) if protocol != Protocol::Resp2 => {
                Reply::Array(items.into_iter().map(double).collect())
            }
            (_, reply) => reply,
        }
    }
}

fn double(score: Reply) -> Reply {
    let Reply::Bulk(text) = &score else { return score };
    let number = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.map_or(score, Reply::Double)
}
