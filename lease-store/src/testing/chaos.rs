//! Random perturbation of task scheduling. The executor is strictly first in, first out, and code takes no
//! time in it, so the same requests would otherwise always run in the same order.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use super::executor::Sleep;

thread_local! {
    static CHAOS: RefCell<State> = const {
        RefCell::new(State {
            chaos: Chaos::NONE,
            random: 0,
            panics: 0,
        })
    };
    static IS_SIMULATING: Cell<bool> = const { Cell::new(false) };
}

struct State {
    chaos: Chaos,
    random: u64,
    panics: u64,
}

/// The rate of each perturbation, per 1,000 steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Chaos {
    /// A ready task is moved to the end of the queue.
    pub again_per_mille: u16,
    /// A ready task is delayed.
    pub late_per_mille: u16,
    /// The longest delay.
    pub late_max: Duration,
}

impl Chaos {
    /// No perturbation.
    pub const NONE: Self = Self {
        again_per_mille: 0,
        late_per_mille: 0,
        late_max: Duration::ZERO,
    };
}

/// How a step is scheduled.
pub(super) enum Step {
    Now,
    Again,
    Late(Sleep),
}

/// Counts task panics, which would go unnoticed in a task that is never joined.
pub(super) struct CountPanic;

impl Drop for CountPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            CHAOS.with(|state| {
                let mut state = state.borrow_mut();
                state.panics = state.panics.saturating_add(1);
            });
        }
    }
}

/// Ends the run on this thread.
pub(super) fn end() {
    IS_SIMULATING.set(false);
}

/// The next random number of the run on this thread, if there is one.
pub(crate) fn seeded_random() -> Option<u64> {
    IS_SIMULATING.get().then(|| generator().next_u64())
}

/// Starts a run, whose steps are perturbed by `chaos` and `seed`.
pub(super) fn begin(seed: u64, chaos: Chaos) {
    IS_SIMULATING.set(true);
    CHAOS.with(|state| {
        *state.borrow_mut() = State {
            chaos,
            random: seed,
            panics: 0,
        };
    });
}

/// Changes how steps are perturbed.
pub fn set_chaos(chaos: Chaos) {
    CHAOS.with(|state| state.borrow_mut().chaos = chaos);
}

/// Tasks that have panicked in this run.
#[must_use]
pub fn panics() -> u64 {
    CHAOS.with(|state| state.borrow().panics)
}

/// Returns a new generator, seeded from the run's own.
pub(super) fn generator() -> SmallRng {
    SmallRng::seed_from_u64(CHAOS.with_borrow_mut(|state| splitmix(&mut state.random)))
}

pub(super) fn next_step() -> Step {
    let (chaos, bits) = CHAOS.with(|state| {
        let mut state = state.borrow_mut();
        (state.chaos, splitmix(&mut state.random))
    });
    let share = bits % 1_000;
    let again = u64::from(chaos.again_per_mille);
    if share < again {
        return Step::Again;
    }
    if share < again.saturating_add(u64::from(chaos.late_per_mille)) {
        let span = u64::try_from(chaos.late_max.as_nanos())
            .unwrap_or(u64::MAX)
            .max(1);
        let late = Duration::from_nanos((bits >> 10) % span);
        return Step::Late(Sleep::new(late));
    }
    Step::Now
}

/// Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators", 2014.
const fn splitmix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut mixed = *state;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
