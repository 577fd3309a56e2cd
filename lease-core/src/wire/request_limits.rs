use crate::limits::{
    BULK_SLACK_BYTES, INLINE_BYTES_MAX, REQUEST_ARGUMENTS_MAX, REQUEST_BYTES_MAX, VALUE_BYTES_DEFAULT,
    VALUE_BYTES_MAX,
};

/// Whether a connection has authenticated. Unauthenticated connections have tighter limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// A password is required and has not been supplied.
    Unauthenticated,
    /// The client has authenticated, or no password is required.
    Authenticated,
}

/// Request size limits for a connection. Before `AUTH`, the tighter limits in [`crate::limits`] also apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestLimits {
    pub(super) arguments_max: usize,
    pub(super) bulk_bytes_max: usize,
    pub(super) inline_bytes_max: usize,
    pub(super) request_bytes_max: usize,
}

impl RequestLimits {
    /// Returns the limits for a server that stores values of at most `value_bytes_max` bytes.
    ///
    /// An argument may be slightly longer, so that an oversized value gets a specific error. A request can hold four
    /// such values plus a megabyte of small ones.
    #[must_use]
    pub const fn for_values(value_bytes_max: usize) -> Self {
        let value_bytes_max = min(value_bytes_max, VALUE_BYTES_MAX);
        let bulk_bytes_max = value_bytes_max.saturating_add(BULK_SLACK_BYTES);
        Self {
            arguments_max: REQUEST_ARGUMENTS_MAX,
            bulk_bytes_max,
            inline_bytes_max: INLINE_BYTES_MAX,
            request_bytes_max: REQUEST_BYTES_MAX,
        }
        .request_bytes_max(bulk_bytes_max.saturating_mul(4).saturating_add(1_024 * 1_024))
    }

    /// Maximum number of arguments per request. If it is too low, large batch renewals are rejected and their
    /// connections closed. Each argument uses 8 bytes in the span table.
    #[must_use]
    pub const fn arguments_max(mut self, count: usize) -> Self {
        self.arguments_max = count;
        self
    }

    /// Maximum argument length, in bytes.
    #[must_use]
    pub const fn bulk_bytes_max(mut self, bytes: usize) -> Self {
        self.bulk_bytes_max = bytes;
        self
    }

    /// Maximum length of an inline request or of a count or length line, in bytes. At most 64 KiB, as in Redis.
    #[must_use]
    pub const fn inline_bytes_max(mut self, bytes: usize) -> Self {
        self.inline_bytes_max = min(bytes, INLINE_BYTES_MAX);
        self
    }

    /// Maximum request size including framing, in bytes; at most [`REQUEST_BYTES_MAX`]. A connection's buffer stays
    /// below about twice this size.
    #[must_use]
    pub const fn request_bytes_max(mut self, bytes: usize) -> Self {
        self.request_bytes_max = min(bytes, REQUEST_BYTES_MAX);
        self
    }
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self::for_values(VALUE_BYTES_DEFAULT)
    }
}

/// `Ord::min` is not `const`.
const fn min(left: usize, right: usize) -> usize {
    if left < right { left } else { right }
}
