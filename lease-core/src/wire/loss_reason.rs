use std::fmt;

use bytes::Bytes;

use crate::types::SharedBytes;

/// Before an operator's words.
const FORCED_PREFIX: &[u8] = b"forced:";

/// Why a lease ended, as reported to clients: a single word, or `forced:` followed by the operator's reason.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LossReason {
    /// The TTL expired.
    Expired,
    /// Its holder released it.
    Released,
    /// An operator revoked it.
    Forced {
        /// The operator-supplied reason, which may be empty.
        reason: SharedBytes,
    },
    /// Another `SET` overwrote the key.
    Superseded,
    /// `DEL` deleted it, or it expired after its TTL was shortened.
    Overridden,
    /// The grant could not be delivered to the caller.
    Orphaned,
    /// The request was cancelled.
    Cancelled,
    /// The reason is no longer retained, or is an unrecognized one from a newer server.
    Unknown,
}

impl LossReason {
    const fn word(&self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Released => "released",
            Self::Forced { .. } => "forced",
            Self::Superseded => "superseded",
            Self::Overridden => "overridden",
            Self::Orphaned => "orphaned",
            Self::Cancelled => "cancelled",
            Self::Unknown => "unknown",
        }
    }

    /// Returns the wire representation.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        if let Self::Forced { reason } = self
            && !reason.is_empty()
        {
            return Bytes::from([FORCED_PREFIX, reason.as_slice()].concat());
        }
        Bytes::from_static(self.word().as_bytes())
    }

    /// Parses the wire representation.
    #[must_use]
    pub fn parse(text: &[u8]) -> Self {
        if let Some(reason) = text.strip_prefix(FORCED_PREFIX) {
            return Self::Forced {
                reason: SharedBytes::from(reason),
            };
        }
        match text {
            b"expired" => Self::Expired,
            b"released" => Self::Released,
            b"forced" => Self::Forced {
                reason: SharedBytes::from(""),
            },
            b"superseded" => Self::Superseded,
            b"overridden" => Self::Overridden,
            b"orphaned" => Self::Orphaned,
            b"cancelled" => Self::Cancelled,
            _ => Self::Unknown,
        }
    }
}

impl fmt::Display for LossReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())?;
        if let Self::Forced { reason } = self
            && !reason.is_empty()
        {
            write!(f, ": {reason}")?;
        }
        Ok(())
    }
}
