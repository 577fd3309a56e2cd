//! The work that all systems do, and what a caller of one of them must be able to ask.

use std::future::Future;
use std::time::Duration;

use crate::Error;

/// For how long leases are asked for: none ends while it is measured.
pub const TTL_MS: u64 = 30_000;

/// For how long whoever has let a contended name go leaves it to others.
pub const REST: Duration = Duration::from_millis(5);

/// One kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// `SET name value NX PX`, a new name each time: what lock libraries send.
    Set,
    /// A lease by the system's own means, a new name each time.
    Acquire,
    /// A lease, and its end by whoever holds it; both count as one.
    AcquireRelease,
    /// One lease for each caller, renewed again and again.
    Renew,
    /// All callers want one name: from the moment when a release is sent to the moment when another caller knows that it
    /// holds it. Whoever has released it rests for [`REST`] before it asks again.
    HandOver,
    /// Of ten commands: five renewals, two acquires, two releases, one read.
    Mixed,
}

impl Work {
    /// All of them, in the order of the report.
    pub const ALL: [Self; 6] = [
        Self::Set,
        Self::Acquire,
        Self::AcquireRelease,
        Self::Renew,
        Self::HandOver,
        Self::Mixed,
    ];

    /// Its name on the command line and in JSON.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Acquire => "acquire",
            Self::AcquireRelease => "acquire-release",
            Self::Renew => "renew",
            Self::HandOver => "hand-over",
            Self::Mixed => "mixed",
        }
    }

    /// What it is, in words.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Set => "acquire with SET NX PX",
            Self::Acquire => "acquire with the native API",
            Self::AcquireRelease => "acquire and release (pairs)",
            Self::Renew => "renew",
            Self::HandOver => "contended handover, release to next grant",
            Self::Mixed => "mixed: 5 renewals, 2 acquires, 2 releases, 1 read",
        }
    }
}

/// A lease that a caller holds.
#[derive(Debug, Clone)]
pub struct Held {
    /// The name.
    pub name: String,
    /// What its system knows it by: a token, a lease, or 0 where that is its value alone.
    pub number: u64,
}

/// One caller with a connection of its own. Every answer other than the one that the work needs is an error.
pub trait Caller: Send + Sized + 'static {
    /// `SET name value NX PX` of a name that nobody holds.
    fn set(&mut self, name: String) -> impl Future<Output = Result<Held, Error>> + Send;
    /// Takes a name that nobody holds.
    fn acquire(&mut self, name: String) -> impl Future<Output = Result<Held, Error>> + Send;
    /// Ends a lease that it holds.
    fn release(&mut self, held: Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Renews a lease that it holds.
    fn renew(&mut self, held: &Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Reads who holds a name, and finds itself.
    fn look(&mut self, held: &Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Takes a name that others want, however long it takes. Where a lock needs a session, that is the lease `own`.
    fn acquire_in_turn(
        &mut self,
        name: String,
        own: &Held,
    ) -> impl Future<Output = Result<Held, Error>> + Send;
    /// Ends a lease that was taken in turn.
    fn release_in_turn(&mut self, held: Held) -> impl Future<Output = Result<(), Error>> + Send;
}

/// What came of one turn.
#[derive(Debug, Clone, Copy)]
pub struct Turn {
    /// Operations a second.
    pub rate: f64,
    /// The middle one of their times, in microseconds.
    pub median_us: f64,
    /// The time that one in a hundred exceeds, in microseconds.
    pub p99_us: f64,
    /// Operations that were measured.
    pub operations: usize,
}
