//! A command on counters or collections: checked on arrival, and parsed when it is executed.

use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use crate::types::{Database, LeaseKey, LeaseName, SharedBytes};
use crate::wire::redis::{Context, Function, Handler, Keys, Spec, read_integer, read_timeout, wrong_arity};
use crate::wire::{ErrorReply, ErrorWord};

/// Maximum number of sources of `ZINTERSTORE`, whose cost is their number times the size of the smallest.
const SOURCES_MAX: usize = 16;

/// A command that has no [`KeyVerb`](crate::redis::KeyVerb), with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Stored")]
pub struct Call {
    spec: &'static Spec,
    function: Function,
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
        let function = match spec.handler {
            Handler::Function(function) if spec.arity().takes(arguments.len()) => function,
            Handler::Function(_) | Handler::Verb(_) => return Err(wrong_arity(spec.name())),
        };
        let context = if spec.writes() {
            *context
        } else {
            context.for_lease_names()
        };
        for (at, argument) in arguments.iter().enumerate() {
            context.check(if at == 0 { "key" } else { "value" }, argument.as_slice())?;
        }
        let database = context.database;
        let call = Self {
            spec,
            function,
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

    pub(crate) const fn function(&self) -> Function {
        self.function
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
