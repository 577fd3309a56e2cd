//! Words for people and JSON for programs, and how a command ends.

use std::error::Error;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use fence_client::{AcquireError, ConnectError, InvalidValue, RequestError};
use lease_process::output::Log;
use serde_json::Value;

/// The exit code if the lease is held by another owner, has ended or is not held.
pub(crate) const REFUSED: u8 = 3;

/// Why a command could not be carried out.
pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// Arguments that conflict with each other.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(pub(crate) String);

/// Reports a failure, and returns 2 if the arguments caused it and `code` otherwise.
pub(crate) fn fail(error: &Failure, code: u8) -> ExitCode {
    let text = lease_core::error_chain(&**error);
    let hint = if text.contains(": NOAUTH ") {
        " Pass the password with --password-file, or in a redis:// URL in FENCE_SERVERS."
    } else {
        ""
    };
    write_note(&format!("fence: {text}{hint}\n"));
    let is_usage = error.is::<Usage>()
        || error.is::<InvalidValue>()
        || matches!(
            error.downcast_ref(),
            Some(ConnectError::Endpoint { .. } | ConnectError::InvalidClusterId)
        )
        || matches!(error.downcast_ref(), Some(RequestError::Invalid { .. }))
        || matches!(
            error.downcast_ref(),
            Some(AcquireError::Invalid { .. } | AcquireError::TtlTooShort { .. })
        );
    ExitCode::from(if is_usage { 2 } else { code })
}

/// How answers are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    Words,
    Json,
}

impl Output {
    /// Writes one answer to the standard output.
    pub(crate) fn say(self, words: &str, json: &Value) -> io::Result<()> {
        let mut out = io::stdout().lock();
        match self {
            Self::Words => writeln!(out, "{words}"),
            Self::Json => writeln!(out, "{json}"),
        }
    }

    /// Writes a note to standard error, for when standard output belongs to another program or has no result.
    pub(crate) fn note(self, words: &str, json: &Value) {
        write_note(&match self {
            Self::Words => format!("fence: {words}\n"),
            Self::Json => format!("{json}\n"),
        });
    }
}

/// Writes a whole line to standard error.
pub(crate) fn write_note(line: &str) {
    // It never fails: a line that cannot be written is dropped.
    let _ = Log::Queued.write(line.as_bytes());
}

/// A time that is left or has passed, as people read it.
pub(crate) fn span(millis: u64) -> String {
    humantime::format_duration(Duration::from_millis(millis)).to_string()
}

/// What is left of a lease.
pub(crate) fn remaining(millis: Option<u64>) -> String {
    millis.map_or_else(
        || "no expiry".to_owned(),
        |millis| format!("{} left", span(millis)),
    )
}
