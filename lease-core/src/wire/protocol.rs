use derive_more::Display;

/// The RESP version of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Display)]
#[display("RESP{}", self.number())]
pub enum Protocol {
    /// The default for new connections.
    #[default]
    Resp2,
    /// Selected by `HELLO 3`.
    Resp3,
}

impl Protocol {
    /// Returns the protocol for a `HELLO` version number.
    #[must_use]
    pub const fn from_number(number: i64) -> Option<Self> {
        match number {
            2 => Some(Self::Resp2),
            3 => Some(Self::Resp3),
            _ => None,
        }
    }

    /// Returns the version number.
    #[must_use]
    pub const fn number(self) -> i64 {
        match self {
            Self::Resp2 => 2,
            Self::Resp3 => 3,
        }
    }
}
