//! The workloads, and the operations that a caller of each system must provide.

use std::future::Future;
use std::time::Duration;

use crate::Error;

/// The requested TTL, which is long enough that no lease expires during a measurement.
pub(super) const TTL_MS: u64 = 30_000;

/// How long a caller waits after releasing a contended name, so that others can acquire it.
pub(super) const REST: Duration = Duration::from_millis(5);

/// How long a caller holds the name in [`Work::HandOverHeld`]. etcd activates a waiter's watch within 100 ms, and a
/// shorter hold would add the rest of that time to its handover.
pub(super) const HOLD: Duration = Duration::from_millis(150);

/// A workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    /// `SET name value NX PX` with a new name each time, as lock libraries send.
    Set,
    /// The system's native acquire, with a new name each time.
    Acquire,
    /// An acquire and its release, which count as one operation.
    AcquireRelease,
    /// Each caller repeatedly renews one lease.
    Renew,
    /// All callers contend for one name. The latency runs from sending a release until another caller learns that it
    /// holds the name. After a release, a caller waits for [`REST`] before it tries again.
    HandOver,
    /// The same for two callers. Each holds the name for [`HOLD`], so that the other is waiting when it releases.
    HandOverHeld,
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
    pub(super) const ALL: [Self; 12] = [
        Self::Set,
        Self::Acquire,
        Self::AcquireRelease,
        Self::Renew,
        Self::HandOver,
        Self::HandOverHeld,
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
            Self::HandOverHeld => "hand-over-held",
            Self::Mixed => "mixed",
            Self::SetRelease => "set-release",
            Self::Poll => "poll",
            Self::PipelinedSet => "pipelined-set",
            Self::PipelinedGet => "pipelined-get",
            Self::PipelinedToken => "pipelined-token",
        }
    }

    /// Its description in the report.
    #[must_use]
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Set => "acquire with SET NX PX",
            Self::Acquire => "acquire with the native API",
            Self::AcquireRelease => "acquire and release (pairs)",
            Self::Renew => "renew",
            Self::HandOver => "contended handover, release to next grant",
            Self::HandOverHeld => "handover to a single waiter",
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

    /// Whether its callers take turns, so that its latency matters instead of its rate.
    pub(super) const fn is_handover(self) -> bool {
        matches!(self, Self::HandOver | Self::HandOverHeld)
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
    /// The system's handle for it: a token, a lease id, or 0 if only its value identifies it.
    pub(super) number: u64,
}

/// One caller with its own connection. Any unexpected reply is an error.
pub(super) trait Caller: Send + Sized + 'static {
    /// Acquires a free name.
    fn acquire(&mut self, name: String) -> impl Future<Output = Result<Held, Error>> + Send;
    /// Releases a lease that it holds.
    fn release(&mut self, held: Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Renews a lease that it holds.
    fn renew(&mut self, held: &Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Reads a name's holder, which must be this caller.
    fn look(&mut self, held: &Held) -> impl Future<Output = Result<(), Error>> + Send;
    /// Acquires a contended name, waiting as long as necessary. If the lock needs a session, it uses the lease `own`.
    fn acquire_in_turn(
        &mut self,
        name: String,
        own: &Held,
    ) -> impl Future<Output = Result<Held, Error>> + Send;
    /// Releases a lease from [`Caller::acquire_in_turn`].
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

/// The result of one turn.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Turn {
    /// Operations per second.
    pub(super) rate: f64,
    /// The median latency, in microseconds.
    pub(super) median_us: f64,
    /// The 99th percentile of the latency, in microseconds.
    pub(super) p99_us: f64,
    /// Operations that were measured.
    pub(super) operations: usize,
    /// CPU time of all server processes, in microseconds.
    pub(super) server_cpu_us: f64,
    /// CPU time of this process, in microseconds.
    pub(super) client_cpu_us: f64,
}
