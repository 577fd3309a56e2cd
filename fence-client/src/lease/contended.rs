//! The names that this client has recently had to wait for.
//!
//! A call for such a name goes straight to the store's queue, and the release of its lease is never delayed.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use lease_core::LeaseName;
use tokio::time::Instant;

const REMEMBER_FOR: Duration = Duration::from_secs(1);
/// Forgetting a name costs its next call one round trip.
const NAMES_MAX: usize = 64;

/// Each name with the time until which it counts as contended, the earliest first.
#[derive(Default)]
pub(super) struct Contended(Mutex<VecDeque<(LeaseName, Instant)>>);

impl Contended {
    pub(super) fn record(&self, name: &LeaseName, now: Instant) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        names.retain(|(other, _)| other != name);
        if names.len() == NAMES_MAX {
            names.pop_front();
        }
        names.push_back((name.clone(), now + REMEMBER_FOR));
    }

    pub(super) fn contains(&self, name: &LeaseName, now: Instant) -> bool {
        let names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut recent = names.iter().rev().take_while(|(_, until)| now < *until);
        recent.any(|(other, _)| other == name)
    }
}
