//! Which branches of the product's answers a run has met.
//!
//! Each list below is a match and the demand of the coverage gate in one: a new variant does not compile until it is
//! listed, and then the gate fails until a run meets it.

use std::cell::RefCell;

use lease_core::machine::{Applied, Effect, EndReason, Outcome, Refusal};
use lease_store::simulation;
use reward_ledger::Verdict;

use super::coverage::Coverage;

/// An enum whose variants are counted.
pub(super) trait Branches {
    /// The names of those that must be met.
    const DEMANDED: &[&str];

    fn branch(&self) -> &'static str;
}

macro_rules! branches {
    ($of:ident: $($variant:ident)+ $(; $rest:pat => $name:expr)*) => {
        impl Branches for $of {
            const DEMANDED: &[&str] = &[$(concat!(stringify!($of), "::", stringify!($variant))),+];

            fn branch(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => concat!(stringify!($of), "::", stringify!($variant)),)+
                    $($rest => $name,)*
                }
            }
        }
    };
}

branches! {
    Outcome: Done Granted Held Ended Queued Moved WaitOver Renewed RenewedMany Lost Released Cancelled NotFound TtlSet
    Unchanged Stored NotStored Refused Count Looked Transaction WatchFailed Replied NoScript WrongType
}
branches! { EndReason: Expired Released Forced Superseded Overridden Orphaned Cancelled Unknown }
branches! { Verdict: Delivered Again Unheard Dead Released }
branches! {
    Refusal: Limit TooManyRenewals TooManyKeys HeldOff Quota StaleIncarnation LimitMismatch;
    // It takes a copy that overtakes its original, which is too rare to be demanded.
    Self::NotRemembered => "Refusal::NotRemembered";
    // NoTokenFloor, TokensExhausted, AttachmentInUse, VersionBelowActive, RequestReused; and new ones, since the enum is open.
    _ => FORBIDDEN
}

/// A refusal that nodes which work as they should never draw: a run that meets one fails.
pub(super) const FORBIDDEN: &str = "a refusal that no sound node draws";

thread_local! {
    static MET: RefCell<Coverage> = RefCell::default();
}

pub(super) fn demanded() -> Vec<&'static str> {
    [
        Outcome::DEMANDED,
        EndReason::DEMANDED,
        Refusal::DEMANDED,
        Verdict::DEMANDED,
    ]
    .concat()
}

/// Runs a simulation, and counts what its machines answer, once for each time that a node applies it.
pub(super) fn counted<T>(simulate: impl FnOnce() -> T) -> (T, Coverage) {
    simulation::set_witness(|applied| MET.with_borrow_mut(|met| count_entry(applied, met)));
    let ended = simulate();
    simulation::set_witness(|_| {});
    (ended, MET.take())
}

fn count_entry(applied: &Applied, met: &mut Coverage) {
    applied.outcomes.iter().for_each(|outcome| count(outcome, met));
    for effect in &applied.effects {
        match effect {
            Effect::Woken { outcome, .. } => count(outcome, met),
            Effect::Ended { reason, .. } => met.add(reason.branch(), 1),
            Effect::Granted { .. } | Effect::Published { .. } => {}
        }
    }
}

fn count(outcome: &Outcome, met: &mut Coverage) {
    met.add(outcome.branch(), 1);
    if let Outcome::RenewedMany(each) | Outcome::Transaction(each) = outcome {
        each.iter().for_each(|outcome| count(outcome, met));
    } else if let Outcome::Lost { reason } | Outcome::Ended { reason, .. } = outcome {
        met.add(reason.branch(), 1);
    } else if let Outcome::Refused(refusal) = outcome {
        met.add(refusal.branch(), 1);
    }
}
