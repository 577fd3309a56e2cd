//! The work that all systems do, and what a caller of one of them must be able to ask.

use std::future::Future;
use std::time::Duration;

use crate::Error;

/// For how long leases are asked for: none ends while it is measured.
pub(super) const TTL_MS: u64 = 30_000;

/// For how long whoever has let a contended name go leaves it to others.
pub(super) const REST: Duration = Duration::from_millis(5);

/// One kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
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
    /// `SET NX PX` and then the compare-and-delete script; both count as one.
    SetRelease,
    /// `SET NX PX` on one name that stays held, without a pause.
    Poll,
    /// Batches of `SET NX PX`.
    PipelinedSet,
    /// Batches of `GET`.
    PipelinedGet,
    /// Batches of `SET NX PX` with `LEASE.TOKEN`, as when callers share a connection; each pair counts as one.
    PipelinedToken,
}

impl Work {
    /// All of them, in the order of the report.
    pub(super) const ALL: [Self; 11] = [
        Self::Set,
        Self::Acquire,
        Self::AcquireRelease,
        Self::Renew,
        Self::HandOver,
        Self::Mixed,
        Self::SetRelease,
        Self::Poll,
        Self::PipelinedSet,
        Self::PipelinedGet,
        Self::PipelinedToken,
    ];

    /// Its name on the command line and in JSON.
    #[must_use]
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Acquire => "acquire",
            Self::AcquireRelease => "acquire-release",
            Self::Renew => "renew",
            Self::HandOver => "hand-over",
            Self::Mixed => "mixed",
            Self::SetRelease => "set-release",
            Self::Poll => "poll",
            Self::PipelinedSet => "pipelined-set",
            Self::PipelinedGet => "pipelined-get",
            Self::PipelinedToken => "pipelined-token",
        }
    }

    /// What it is, in words.
    #[must_use]
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Set => "acquire with SET NX PX",
            Self::Acquire => "acquire with the native API",
            Self::AcquireRelease => "acquire and release (pairs)",
            Self::Renew => "renew",
            Self::HandOver => "contended handover, release to next grant",
            Self::Mixed => "mixed: 5 renewals, 2 acquires, 2 releases, 1 read",
            Self::SetRelease => "SET NX PX and release script (pairs)",
            Self::Poll => "polling one held name",
            Self::PipelinedSet => "pipelined SET NX PX",
            Self::PipelinedGet => "pipelined GET",
            Self::PipelinedToken => "pipelined SET NX PX and token (pairs)",
        }
    }

    /// Operations per write to the socket.
    pub(super) const fn depth(self) -> u16 {
        match self {
            Self::PipelinedSet | Self::PipelinedGet | Self::PipelinedToken => 64,
            _ => 1,
        }
    }

    /// Whether a `Pipeline` drives it instead of a [`Caller`].
    pub(super) const fn is_batched(self) -> bool {
        self.depth() > 1 || matches!(self, Self::Poll)
    }

    /// Whether it consists of Redis commands on every system.
    pub(super) const fn needs_resp(self) -> bool {
        self.is_batched() || matches!(self, Self::Set | Self::SetRelease)
    }
}

/// A lease that a caller holds.
#[derive(Debug, Clone)]
pub(super) struct Held {
    /// The name.
    pub(super) name: String,
    /// What its system knows it by: a token, a lease, or 0 where that is its value alone.
    pub(super) number: u64,
}

/// One caller with a connection of its own. Every answer other than the one that the work needs is an error.
pub(super) trait Caller: Send + Sized + 'static {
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
    fn release_in_turn(&mut self, held: Held) -> impl Future<Output = Result<(), Error>> + Send {
        self.release(held)
    }
    /// Releases leases after a turn. It is not timed.
    fn release_all(&mut self, leases: Vec<Held>) -> impl Future<Output = Result<(), Error>> + Send {
        async {
            for held in leases {
                self.release(held).await?;
            }
            Ok(())
        }
    }
}

/// What came of one turn.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Turn {
    /// Operations a second.
    pub(super) rate: f64,
    /// The middle one of their times, in microseconds.
    pub(super) median_us: f64,
    /// The time that one in a hundred exceeds, in microseconds.
    pub(super) p99_us: f64,
    /// Operations that were measured.
    pub(super) operations: usize,
    /// CPU time of all server processes, in microseconds.
    pub(super) server_cpu_us: f64,
    /// CPU time of this process, in microseconds.
    pub(super) client_cpu_us: f64,
}
