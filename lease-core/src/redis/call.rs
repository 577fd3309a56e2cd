//! A command on counters or collections: checked on arrival, and parsed when it is executed.

use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use super::arguments::{Context, read_integer};
use super::table::{Keys, Shape, Spec};
use super::verb::wrong_arity;
use crate::limits::NAME_BYTES_MAX;
use crate::machine::LeaseKey;
use crate::script::ScriptReply;
use crate::types::{Database, LeaseName, SharedBytes};
use crate::wire::{ErrorReply, ErrorWord, Protocol, Reply};

/// Maximum number of sources of `ZINTERSTORE`, whose cost is their number times the size of the smallest.
const SOURCES_MAX: usize = 16;

/// A command that has no [`KeyVerb`](super::KeyVerb), with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Stored")]
pub struct Call {
    spec: &'static Spec,
    database: Database,
    arguments: Vec<SharedBytes>,
}

/// The form in the log.
type Stored = (u8, Database, Vec<SharedBytes>);

impl Call {
    /// Checks the number and sizes of the arguments, which exclude the command's name.
    ///
    /// # Errors
    /// The error reply for an invalid command. Nothing was applied.
    pub fn new(
        spec: &'static Spec,
        arguments: Vec<SharedBytes>,
        context: &Context,
    ) -> Result<Self, ErrorReply> {
        if spec.verb().is_some() || !spec.arity().takes(arguments.len()) {
            return Err(wrong_arity(spec.name()));
        }
        // `LEASE.TOKEN` must accept what `LEASE.ACQUIRE` does, whatever `--max-value` is.
        let least = if spec.writes() { 0 } else { NAME_BYTES_MAX };
        let value_bytes_max = context.value_bytes_max.max(least);
        let context = Context {
            value_bytes_max,
            ..*context
        };
        for (at, argument) in arguments.iter().enumerate() {
            context.check(if at == 0 { "key" } else { "value" }, argument.as_slice())?;
        }
        let database = context.database;
        let call = Self {
            spec,
            database,
            arguments,
        };
        if spec.keys() == Keys::Counted && call.names().skip(1).count() > SOURCES_MAX {
            let text = format!("'{}' takes at most {SOURCES_MAX} source keys", spec.name());
            return Err(ErrorReply::new(ErrorWord::Limit, text));
        }
        Ok(call)
    }

    /// Returns the command's row in the table.
    #[must_use]
    pub const fn spec(&self) -> &'static Spec {
        self.spec
    }

    pub(crate) fn arguments(&self) -> &[SharedBytes] {
        &self.arguments
    }

    /// Returns the names of the keys, in order.
    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        let all = self.arguments.iter().map(SharedBytes::as_slice);
        let (leading, counted) = match self.spec.keys() {
            Keys::None | Keys::All | Keys::Pairs | Keys::First => (1, 0),
            Keys::AllButLast => (self.arguments.len().saturating_sub(1), 0),
            Keys::Counted => {
                let count = all.clone().nth(1).and_then(|count| read_integer(count).ok());
                (
                    1,
                    count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0),
                )
            }
        };
        all.clone().take(leading).chain(all.skip(2).take(counted))
    }

    /// Returns the keys, in order.
    #[must_use]
    pub fn keys(&self) -> Vec<LeaseKey> {
        self.each_key().collect()
    }

    pub(crate) fn each_key(&self) -> impl Iterator<Item = LeaseKey> {
        let names = self.names().filter_map(|name| LeaseName::redis_key(name).ok());
        names.map(|name| LeaseKey::new(self.database, name))
    }

    /// For a blocking command with a valid timeout, returns how long it waits for one of its keys to be created.
    #[must_use]
    pub fn blocks_for(&self) -> Option<Duration> {
        let timeout = self
            .arguments
            .last()
            .filter(|_| self.spec.keys() == Keys::AllButLast)?;
        read_timeout(timeout.as_slice()).ok()
    }

    /// Returns a function that gives a result the types that a client of this protocol expects. Scripts see the RESP2
    /// form.
    pub fn reply_format(&self, protocol: Protocol) -> impl Fn(ScriptReply) -> Reply + use<> {
        let is_with_scores = |word: &SharedBytes| word.as_slice().eq_ignore_ascii_case(b"WITHSCORES");
        let shape = match self.spec.shape {
            Shape::Score | Shape::Range if protocol == Protocol::Resp2 => Shape::Plain,
            Shape::Range if !self.arguments.iter().skip(3).any(is_with_scores) => Shape::Plain,
            Shape::Popped if self.arguments.len() == 1 => Shape::Plain,
            Shape::Rank if self.arguments.len() == 2 => Shape::Plain,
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

/// Parses seconds with a fraction. 0 is unlimited.
pub(crate) fn read_timeout(text: &[u8]) -> Result<Duration, ErrorReply> {
    let seconds = std::str::from_utf8(text)
        .ok()
        .and_then(|text| text.parse::<f64>().ok());
    let cause = match seconds.filter(|seconds| !seconds.is_nan()) {
        None => "timeout is not a float or out of range",
        Some(0.0) => return Ok(Duration::MAX),
        Some(..0.0) => "timeout is negative",
        Some(seconds) => match Duration::try_from_secs_f64(seconds) {
            Ok(timeout) if i64::try_from(timeout.as_millis()).is_ok() => return Ok(timeout),
            Ok(_) | Err(_) => "timeout is out of range",
        },
    };
    Err(ErrorReply::new(ErrorWord::Err, cause))
}

impl Serialize for Call {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.spec.tag.unwrap_or(0), self.database, &self.arguments).serialize(serializer)
    }
}

impl TryFrom<Stored> for Call {
    type Error = ErrorReply;

    fn try_from((tag, database, arguments): Stored) -> Result<Self, ErrorReply> {
        let unknown = || ErrorReply::new(ErrorWord::Err, format_args!("unknown command tag {tag}"));
        let spec = Spec::all()
            .find(|spec| spec.tag == Some(tag))
            .ok_or_else(unknown)?;
        let context = Context {
            database,
            value_bytes_max: crate::limits::VALUE_BYTES_MAX,
            wall_ms: None,
        };
        Self::new(spec, arguments, &context)
    }
}
