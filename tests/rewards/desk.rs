//! Opens a scenario's ledger in memory, on sled, or on a test PostgreSQL server.
//!
//! Each scenario is written once, and runs on every [`Place`]. Scenarios that do not depend on the ledger's store run
//! only in memory ([`crate::stage::Stage::start`]). Those are the ones that make no claim, and the ones in `cases.rs`,
//! which involve only leases and fences.
//!
//! The ledger runs in real time, as if it were in another process.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use reward_ledger::testing::SystemClock;
use reward_ledger::testing::server::{PostgresServer, installed_or_skip};
use reward_ledger::testing::{PostgresStage, Protection, Protections, Stage};
use reward_ledger::{
    AuditReport, Claim, ClaimError, ClaimOutcome, Clock, Expectations, Ledger, MemoryStore, OutsideRecords,
    PostgresConfig, PostgresStore, PublishPolicy, Publisher, Receipt, RewardEventId, SledConfig, SledStore,
    Target, Territory, UnixMillis,
};

use crate::real_time::{self, in_real_time};

/// A kind of store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Memory,
    Sled,
    Postgres,
}

impl Place {
    /// Every store that this host can run.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        [Self::Memory].into_iter().chain(Self::durable())
    }

    /// The stores that outlive their process. A missing PostgreSQL is left out and reported as a skip.
    pub(crate) fn durable() -> impl Iterator<Item = Self> {
        [Self::Sled]
            .into_iter()
            .chain(installed_or_skip().then_some(Self::Postgres))
    }

    /// Opens a new ledger with the default options.
    pub(crate) async fn ledger(self) -> Desk {
        self.open(Opening::usual()).await
    }

    /// Opens a new ledger that also accepts unfenced claims.
    pub(crate) async fn ledger_taking_unfenced(self) -> Desk {
        self.open(Opening::usual().taking_unfenced()).await
    }

    /// Opens a new ledger that has one protection disabled, and also accepts unfenced claims.
    pub(crate) async fn ledger_without(self, protection: Protection) -> Desk {
        self.open(Opening::usual().without(protection).taking_unfenced())
            .await
    }

    pub(crate) async fn open(self, opening: Opening) -> Desk {
        Home::new(self).await.open(opening).await
    }
}

/// The location of a ledger's data, which can be closed and reopened, even by another process.
#[derive(Debug)]
pub(crate) enum Home {
    Memory,
    Sled {
        dir: PathBuf,
        /// Removes the directory when dropped. It is `None` in a process that only received the path.
        _owner: Option<tempfile::TempDir>,
    },
    Postgres(String),
}

impl Home {
    /// Creates a location for a new ledger.
    pub(crate) async fn new(place: Place) -> Arc<Self> {
        Arc::new(match place {
            Place::Memory => Self::Memory,
            Place::Sled => {
                let dir = tempfile::tempdir().unwrap();
                SledStore::create_with_outbox(dir.path()).unwrap();
                Self::Sled {
                    dir: dir.path().to_owned(),
                    _owner: Some(dir),
                }
            }
            Place::Postgres => {
                let create = async { PostgresServer::shared().await.database_with_public_ledger().await };
                Self::Postgres(in_real_time(create).await)
            }
        })
    }

    /// Returns an address that another process can pass to [`Home::at`].
    pub(crate) fn address(&self) -> String {
        match self {
            Self::Memory => "memory".to_owned(),
            Self::Sled { dir, .. } => format!("sled:{}", dir.display()),
            Self::Postgres(url) => format!("postgres:{url}"),
        }
    }

    /// Returns the value for `reward-ledger --store`.
    pub(crate) fn store_argument(&self) -> String {
        match self {
            Self::Memory => panic!("no other process sees this memory"),
            Self::Sled { dir, .. } => format!("sled:{}", dir.display()),
            Self::Postgres(url) => {
                let (_, database) = url.rsplit_once("dbname=").unwrap();
                let host = url.strip_prefix("host=").unwrap().split(' ').next().unwrap();
                format!("postgres://postgres@{}/{database}", host.replace('/', "%2F"))
            }
        }
    }

    /// Refers to a location that another process created.
    pub(crate) fn at(address: &str) -> Arc<Self> {
        Arc::new(match address.split_once(':').unwrap() {
            ("sled", dir) => Self::Sled {
                dir: dir.into(),
                _owner: None,
            },
            ("postgres", url) => Self::Postgres(url.to_owned()),
            (kind, _) => panic!("no store is called {kind}"),
        })
    }

    /// Opens the ledger. On PostgreSQL, several handles can be open at once.
    pub(crate) async fn open(self: &Arc<Self>, opening: Opening) -> Desk {
        let home = Arc::clone(self);
        let ledger = in_real_time(async move { open(&home, opening).await }).await;
        Desk {
            ledger,
            home: Arc::clone(self),
        }
    }
}

async fn open(home: &Home, opening: Opening) -> Ledger {
    let Opening {
        protections,
        unfenced,
        hook,
        wall,
    } = opening;
    // Opening reads the ledger in a transaction, which is no part of the scenario.
    let is_open = Arc::new(AtomicBool::new(false));
    let is_armed = Arc::clone(&is_open);
    let pass = move |point: Option<Point>| {
        point
            .filter(|_| is_armed.load(Ordering::SeqCst))
            .map_or(Ok(()), &hook)
    };
    let builder = match home {
        Home::Memory => Ledger::builder(MemoryStore::with_protections(protections)),
        Home::Sled { dir, .. } => {
            let config = SledConfig::builder(dir)
                .protections(protections)
                .on_stage(move |stage| pass(Point::of_sled(stage)));
            Ledger::builder(SledStore::open_with(config.build().unwrap()).unwrap())
        }
        Home::Postgres(url) => {
            let config = PostgresConfig::builder(url)
                .protections(protections)
                .on_stage(move |stage| pass(Point::of_postgres(stage)));
            let opened = PostgresStore::for_test_with(config.build().unwrap()).await;
            Ledger::builder(opened.unwrap())
        }
    };
    is_open.store(true, Ordering::SeqCst);
    let builder = builder.clock(wall);
    match unfenced {
        Unfenced::Refused => builder.open(),
        Unfenced::Taken => builder.allow_unfenced().open(),
    }
}

/// The points that a transaction passes in every durable store, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Point {
    /// Nothing has been read.
    Undecided,
    /// The outcome is decided, but nothing is written.
    Decided,
    /// Everything is written, but not yet durable.
    Written,
    /// The commit is durable, but not yet acknowledged.
    Durable,
}

impl Point {
    pub(crate) const ALL: [Self; 4] = [Self::Undecided, Self::Decided, Self::Written, Self::Durable];

    fn of_sled(stage: Stage) -> Option<Self> {
        match stage {
            Stage::Deciding => Some(Self::Undecided),
            Stage::Applying => Some(Self::Decided),
            Stage::Syncing => Some(Self::Written),
            Stage::Answering => Some(Self::Durable),
            Stage::Idle | Stage::Closing | _ => None,
        }
    }

    fn of_postgres(stage: PostgresStage) -> Option<Self> {
        match stage {
            PostgresStage::BeforeTransaction => Some(Self::Undecided),
            PostgresStage::BeforeWrites => Some(Self::Decided),
            PostgresStage::BeforeCommit => Some(Self::Written),
            PostgresStage::AfterCommit => Some(Self::Durable),
            PostgresStage::BeforeLookUp | _ => None,
        }
    }
}

type Hook = Box<dyn Fn(Point) -> io::Result<()> + Send + Sync>;

#[derive(Debug, Clone, Copy)]
enum Unfenced {
    Refused,
    Taken,
}

/// The system's wall clock, with an offset that the test controls. Clones share the offset.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wall {
    ahead_ms: Arc<AtomicU64>,
}

impl Wall {
    /// Advances the clock by `span`.
    pub(crate) fn pass(&self, span: Duration) {
        let ahead_ms = u64::try_from(span.as_millis()).unwrap();
        self.ahead_ms.fetch_add(ahead_ms, Ordering::SeqCst);
    }
}

impl Clock for Wall {
    fn now(&self) -> UnixMillis {
        let ahead = Duration::from_millis(self.ahead_ms.load(Ordering::SeqCst));
        SystemClock.now().after(ahead)
    }
}

/// The options for opening a ledger.
pub(crate) struct Opening {
    protections: Protections,
    unfenced: Unfenced,
    hook: Hook,
    wall: Wall,
}

impl Opening {
    pub(crate) fn usual() -> Self {
        Self {
            protections: Protections::ALL,
            unfenced: Unfenced::Refused,
            hook: Box::new(|_| Ok(())),
            wall: Wall::default(),
        }
    }

    /// Uses this wall clock.
    pub(crate) fn by(mut self, wall: &Wall) -> Self {
        self.wall = wall.clone();
        self
    }

    pub(crate) fn without(mut self, protection: Protection) -> Self {
        self.protections = Protections::all_without(protection);
        self
    }

    pub(crate) fn taking_unfenced(mut self) -> Self {
        self.unfenced = Unfenced::Taken;
        self
    }

    /// Calls `hook` at each point of each transaction, on one of the store's threads. The memory store has no points.
    pub(crate) fn at_points(
        mut self,
        hook: impl Fn(Point) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.hook = Box::new(hook);
        self
    }
}

/// An open ledger. A cheap handle: clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Desk {
    ledger: Ledger,
    home: Arc<Home>,
}

impl Desk {
    /// Returns the location of its data.
    pub(crate) fn home(&self) -> &Home {
        &self.home
    }

    /// Returns another worker's handle: a separate connection on PostgreSQL, and this same ledger elsewhere.
    pub(crate) async fn of_another_worker(&self, opening: Opening) -> Self {
        match *self.home {
            Home::Memory | Home::Sled { .. } => self.clone(),
            Home::Postgres(_) => self.home.open(opening).await,
        }
    }

    /// Runs any call on the ledger.
    pub(crate) async fn ask<T, F>(&self, question: impl FnOnce(Ledger) -> F + Send + 'static) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send,
    {
        let ledger = self.ledger.clone();
        in_real_time(async move { question(ledger).await }).await
    }

    pub(crate) async fn claim(&self, claim: Claim) -> Result<ClaimOutcome, ClaimError> {
        self.ask(async move |ledger| ledger.claim(claim).await).await
    }

    pub(crate) async fn get(&self, player: i64, event: &RewardEventId) -> Option<Receipt> {
        let event = event.clone();
        self.ask(async move |ledger| ledger.get(player, &event).await)
            .await
            .unwrap()
    }

    pub(crate) async fn audit(&self) -> AuditReport {
        self.audit_against(Expectations::new()).await
    }

    pub(crate) async fn audit_against(&self, expectations: Expectations) -> AuditReport {
        self.ask(async move |ledger| ledger.audit_with(&expectations, None, |_| {}, |_| {}).await)
            .await
            .unwrap()
    }

    /// Audits the ledger against the downstream service's records.
    pub(crate) async fn audit_with(&self, outside: OutsideRecords) -> AuditReport {
        let work = async move |ledger: Ledger| {
            let none = Expectations::new();
            ledger.audit_with(&none, Some(&outside), |_| {}, |_| {}).await
        };
        self.ask(work).await.unwrap()
    }

    /// Starts a publisher of its outbox, in real time.
    pub(crate) fn publish(
        &self,
        target: impl Target,
        policy: PublishPolicy,
        territory: Territory,
    ) -> Publisher {
        let _entered = real_time::enter();
        Publisher::start(self.ledger.clone(), target, policy, territory)
    }

    /// Closes the ledger cleanly.
    pub(crate) async fn close(self) {
        self.ask(async |ledger| ledger.close().await).await.unwrap();
    }
}
