//! The protections, from a plain lock to the whole ledger.

/// One rung of the ladder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rung {
    PlainLock,
    OwnDelete,
    LongerTtl,
    Watchdog,
    Redlock,
    PublishedSql,
    CheckedToken,
    UniqueKey,
    Receipts,
    Outbox,
}

/// A program that a rung runs on, beside what is in this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    Redis,
    Postgres,
}

impl Rung {
    pub(crate) const ALL: [Self; 10] = [
        Self::PlainLock,
        Self::OwnDelete,
        Self::LongerTtl,
        Self::Watchdog,
        Self::Redlock,
        Self::PublishedSql,
        Self::CheckedToken,
        Self::UniqueKey,
        Self::Receipts,
        Self::Outbox,
    ];

    pub(crate) const fn number(self) -> u8 {
        self as u8 + 1
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::PlainLock => "plain Redis lock",
            Self::OwnDelete => "compare-and-delete release",
            Self::LongerTtl => "longer TTL, 3 s to 30 s",
            Self::Watchdog => "watchdog extends the TTL",
            Self::Redlock => "Redlock over three masters",
            Self::PublishedSql => "naive fenced SQL",
            Self::CheckedToken => "token checked by the ledger",
            Self::UniqueKey => "+ unique event key",
            Self::Receipts => "+ idempotent receipts",
            Self::Outbox => "+ outbox, idempotency key",
        }
    }

    /// What it is, in a sentence or two.
    pub(crate) const fn is(self) -> &'static str {
        match self {
            Self::PlainLock => {
                "SET NX PX, then DEL. Under the lock, the worker checks whether the reward was paid and \
                 inserts it into a table without constraints."
            }
            Self::OwnDelete => {
                "As rung 1, with scripts that check the owner before they delete or extend the lock."
            }
            Self::LongerTtl => "As rung 2, with ten times the TTL.",
            Self::Watchdog => {
                "As rung 2, with a background task that renews the lock every third of its TTL."
            }
            Self::Redlock => "As rung 2, on a majority of three Redis masters, using the rslock crate.",
            Self::PublishedSql => {
                "A fencing token and a commonly recommended PostgreSQL transaction: UPDATE the claim \
                 row WHERE fence_token < the new token, then INSERT .. ON CONFLICT DO NOTHING."
            }
            Self::CheckedToken => {
                "Each claim carries the lease's token, and the ledger refuses tokens below the highest \
                 seen for that lease. There is no unique key, so every retry counts as a new claim."
            }
            Self::UniqueKey => {
                "A player is granted each event once. A repeated claim gets a duplicate-key error."
            }
            Self::Receipts => "A repeated claim with a valid token gets the original receipt, byte for byte.",
            Self::Outbox => {
                "The claim and its outbox row commit together. A publisher calls the downstream service \
                 with one idempotency key per reward or payment attempt, and queries the status after a \
                 lost reply."
            }
        }
    }

    pub(crate) const fn needs(self) -> Option<Program> {
        match self {
            Self::PlainLock | Self::OwnDelete | Self::LongerTtl | Self::Watchdog | Self::Redlock => {
                Some(Program::Redis)
            }
            Self::PublishedSql => Some(Program::Postgres),
            Self::CheckedToken | Self::UniqueKey | Self::Receipts | Self::Outbox => None,
        }
    }
}

impl Program {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Redis => "redis-server",
            Self::Postgres => "PostgreSQL",
        }
    }

    pub(crate) const fn how_to_get(self) -> &'static str {
        match self {
            Self::Redis => "on Debian: apt-get install redis-server",
            Self::Postgres => "on Debian: apt-get install postgresql",
        }
    }
}
