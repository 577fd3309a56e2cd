use std::time::Duration;

use crate::limits::NAME_BYTES_MAX;
use crate::types::{Database, LeaseKey, LeaseName, OwnerId, Ttl};
use crate::wire::decimal::parse_i64;
use crate::wire::{ErrorReply, ErrorWord};

/// The context in which a command is parsed.
#[derive(Debug, Clone, Copy)]
pub struct Context {
    /// The selected database.
    pub database: Database,
    /// Maximum size of a key or value, in bytes.
    pub value_bytes_max: usize,
    /// Unix time in milliseconds: the serving node's, or in a script the leader's. With `None`, absolute times are
    /// rejected.
    pub wall_ms: Option<i64>,
}

/// An expiry time that a command specifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum When {
    /// After this TTL.
    In(Ttl),
    /// It has passed.
    Past,
}

impl Context {
    /// A key in this database.
    ///
    /// # Errors
    /// The error reply for an invalid key.
    pub fn key(&self, bytes: &[u8]) -> Result<LeaseKey, ErrorReply> {
        self.check("key", bytes)?;
        let name = LeaseName::redis_key(bytes).map_err(|error| ErrorReply::new(ErrorWord::Limit, error))?;
        Ok(LeaseKey::new(self.database, name))
    }

    /// Keys in this database.
    ///
    /// # Errors
    /// The error reply for the first invalid key.
    pub fn keys(&self, all: &[&[u8]]) -> Result<Vec<LeaseKey>, ErrorReply> {
        match all {
            [only] => Ok(vec![self.key(only)?]),
            all => all.iter().map(|bytes| self.key(bytes)).collect(),
        }
    }

    /// `LEASE.TOKEN` must accept the names and owners that `LEASE.ACQUIRE` does, whatever `--max-value` is.
    pub(crate) fn for_lease_names(&self) -> Self {
        Self {
            value_bytes_max: self.value_bytes_max.max(NAME_BYTES_MAX),
            ..*self
        }
    }

    pub(crate) fn value(&self, bytes: &[u8]) -> Result<OwnerId, ErrorReply> {
        self.check("value", bytes)?;
        OwnerId::redis_value(bytes).map_err(|error| ErrorReply::new(ErrorWord::Limit, error))
    }

    pub(crate) fn check(&self, what: &str, bytes: &[u8]) -> Result<(), ErrorReply> {
        let (max, len) = (self.value_bytes_max, bytes.len());
        if len > max {
            let text = match self.wall_ms {
                Some(_) => format!("the {what} is {len} bytes, but --max-value is {max}"),
                // A script can store this text, so every release must produce the same one.
                None => format!("a {what} has at most {max} bytes here (--max-value), this one has {len}"),
            };
            return Err(ErrorReply::new(ErrorWord::Limit, text));
        }
        Ok(())
    }

    /// Converts a TTL. As in Redis, its end must be a valid Unix time in milliseconds.
    pub(crate) fn after(&self, millis: i64, command: &str) -> Result<When, ErrorReply> {
        let end = millis.checked_add(self.wall_ms.unwrap_or(0));
        end.map(|_| relative(millis))
            .ok_or_else(|| invalid_expire(command))
    }

    /// Converts a Unix time in milliseconds to a TTL, because the log holds only relative times.
    pub(crate) fn at_unix_ms(&self, at_ms: i64) -> Result<When, ErrorReply> {
        let Some(wall_ms) = self.wall_ms else {
            let text = "a time of the wall clock cannot be given here: give one from now on";
            return Err(ErrorReply::new(ErrorWord::Err, text));
        };
        Ok(relative(at_ms.saturating_sub(wall_ms)))
    }
}

fn relative(millis: i64) -> When {
    let millis = u64::try_from(millis).unwrap_or(0);
    Ttl::from_millis(millis).map_or(When::Past, When::In)
}

/// Parses an integer as Redis does, accepting only the canonical form.
///
/// # Errors
/// The error reply for an invalid integer.
pub fn read_integer(number: &[u8]) -> Result<i64, ErrorReply> {
    parse_i64(number)
        .ok_or_else(|| ErrorReply::new(ErrorWord::Err, "value is not an integer or out of range"))
}

/// Truncates an argument as Redis does in error messages: at the length limit or the first NUL byte.
#[must_use]
pub fn shown(argument: &[u8], bytes_max: usize) -> &[u8] {
    let text = argument.split(|byte| *byte == 0).next().unwrap_or_default();
    text.get(..bytes_max).unwrap_or(text)
}

/// Returns the Redis error for invalid options.
#[must_use]
pub fn syntax_error() -> ErrorReply {
    ErrorReply::new(ErrorWord::Err, "syntax error")
}

/// Returns the Redis error for an expiry time that is out of range.
pub(crate) fn invalid_expire(command: &str) -> ErrorReply {
    ErrorReply::new(
        ErrorWord::Err,
        format_args!("invalid expire time in '{command}' command"),
    )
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
