//! A world so small that every one of its states is seen: workers that pay one event under one lease.
//!
//! Its parts are the real ones: the lease machine applies the entries of the log, the client's watchdog says when a lease
//! is renewed and when it is given up, and the ledger decides over claims. Made up is only what happens when: answers get
//! lost, a leader is lost with what it had not committed, workers stand still, time passes.
//!
//! ```text
//! search ─► steps ─┬─► world  (time, workers)
//!                  ├─► store  (lease machine), course (watchdog)
//!                  └─► books  (ledger; without a protection in a negative control)
//! ```
//! What it leaves out: queues, several names, semaphores, clocks of different rates. The simulation has them.

mod books;
mod course;
mod search;
mod steps;
mod store;
mod world;

use std::collections::BTreeSet;
use std::fmt;

use lease_core::LeaseName;

use steps::{Step, Steps};
use world::{Who, World};

/// The step of time, in milliseconds: long enough for the client's margin to fit into one.
const TICK_MS: u64 = 1_000;
/// How long a lease lives.
const TTL_TICKS: u64 = 2;

/// What may happen, and for how long.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    /// Workers, three at the most.
    pub workers: usize,
    /// How much time passes. A lease lives for two ticks.
    pub ticks: u64,
    /// Leaders that may be lost.
    pub elections: u64,
    /// What protects the event.
    pub guard: Guard,
    /// Whether workers may stand still.
    pub pauses: Pauses,
    /// Where clients count a lease from.
    pub deadline: DeadlineFrom,
    /// How workers A, B and C request the lease.
    pub modes: [Mode; 3],
    /// Which token workers send to the ledger.
    pub presents: Presents,
}

/// How a worker requests the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mode {
    /// With `LEASE.ACQUIRE`.
    Exclusive,
    /// With `LEASE.LOCK .. SHARED`.
    Shared,
}

/// Which token a worker sends to the ledger. The two are equal for an exclusive lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presents {
    /// The fencing token, which co-holders have in common.
    FencingToken,
    /// The holder's own token: a negative control.
    OwnToken,
}

/// What protects the event besides the lease. All but the first are negative controls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    /// Fencing and the unique event key.
    Full,
    /// The key alone: stale tokens are taken.
    NoFencing,
    /// Fencing alone: the event can be granted again.
    NoUniqueKey,
    /// Nothing: workers show no token, and the event can be granted again.
    Nothing,
}

/// Whether workers may stand still between their last look and their claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pauses {
    /// They may, for any time.
    Happen,
    /// They never do.
    Never,
}

/// Where a client counts the time of its lease from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadlineFrom {
    /// From when it asked, as ours does.
    Request,
    /// From when the answer came: a negative control.
    Answer,
}

/// What must be true of no state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wrong {
    /// The ledger holds more than the event is worth.
    PaidTwice,
    /// A claim was accepted under a lower token than one before it.
    TokensFell,
    /// The ledger lacks what it acknowledged, or its own audit finds something.
    BooksDiffer,
    /// Two workers hold the lease at once, each by its own clock, and one of them exclusively.
    HeldTwice,
    /// A claim was refused as stale, although only co-holders and earlier holders had written.
    FencedOut,
    /// A claim was accepted after a later holder, which was not a co-holder, had written.
    LateClaimAccepted,
}

/// What was seen of a world.
#[derive(Debug, Clone)]
pub struct Seen {
    /// Different states.
    pub states: usize,
    /// Everything that happened at least once.
    pub steps: BTreeSet<&'static str>,
    /// The first thing that went wrong, and a shortest way to it: a line a step, with the tick in front.
    pub wrong: Option<(Wrong, Vec<String>)>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            workers: 2,
            ticks: 4,
            elections: 1,
            guard: Guard::Full,
            pauses: Pauses::Happen,
            deadline: DeadlineFrom::Request,
            modes: [Mode::Exclusive; 3],
            presents: Presents::FencingToken,
        }
    }
}

impl Setup {
    fn mode(&self, who: Who) -> Mode {
        self.modes.get(who as usize).copied().unwrap_or(Mode::Exclusive)
    }
}

/// Goes through every state of a world, the nearest first, until something is wrong.
#[must_use]
pub fn explore(setup: Setup) -> Seen {
    let mut steps = Steps::new(setup);
    let found = search::breadth_first(World::start(setup.workers), |world| steps.after(world));
    let story = |path: Vec<(Step, World)>| path.iter().map(told).collect();
    Seen {
        states: found.states,
        steps: found.steps.into_iter().map(|(_, deed)| deed).collect(),
        wrong: found.wrong.map(|(wrong, path)| (wrong, story(path))),
    }
}

/// A step in words: `2: B pays (token 2)`.
fn told(((who, deed), world): &(Step, World)) -> String {
    let now = world.now;
    let Some(who) = who else {
        return format!("{now}: {deed}");
    };
    match world.token(*who) {
        Some(token) => format!("{now}: {who:?} {deed} (token {token})"),
        None => format!("{now}: {who:?} {deed}"),
    }
}

/// What the lease guards.
fn resource() -> LeaseName {
    valid(LeaseName::new("lock:reward:player-42"))
}

fn valid<T, E: fmt::Display>(made: Result<T, E>) -> T {
    made.unwrap_or_else(|error| panic!("harness: {error}"))
}
