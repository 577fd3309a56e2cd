//! Callers on this node that wait for a key to change, as `BLPOP` does.
//!
//! The creation of a list wakes one caller. Each caller that leaves wakes two more, because elements may remain. The
//! number of attempts is therefore proportional to the number of elements, and many callers can still drain a long list
//! at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, LeaseKey};
use tokio::sync::Notify;

type Callers = BTreeMap<(LeaseKey, Wake), VecDeque<Arc<Notify>>>;

/// The blocked callers of each key, in the order in which they are woken.
#[derive(Debug, Default, Clone)]
pub(crate) struct Blocked(Arc<Mutex<Callers>>);

/// Which events wake a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wake {
    OnCreation,
    OnChange,
}

/// A notification of changes to a lease, created by [`Store::changes`](crate::Store::changes).
#[derive(Debug)]
pub struct Changes {
    blocked: Blocked,
    keys: Vec<(LeaseKey, Wake)>,
    changed: Arc<Notify>,
}

impl Blocked {
    pub(crate) fn register(&self, keys: Vec<LeaseKey>, wake: Wake) -> Changes {
        let (changed, mut callers) = (Arc::new(Notify::new()), self.lock());
        let keys = Vec::from_iter(keys.into_iter().map(|key| (key, wake)));
        for key in &keys {
            callers
                .entry(key.clone())
                .or_default()
                .push_back(Arc::clone(&changed));
        }
        Changes {
            blocked: self.clone(),
            keys,
            changed,
        }
    }

    pub(super) fn wake(&self, effects: &[Effect]) {
        let mut callers = self.lock();
        if callers.is_empty() {
            return;
        }
        for effect in effects {
            let (Effect::Granted { key, .. } | Effect::Ended { key, .. }) = effect else {
                continue;
            };
            let observers = callers.get(&(key.clone(), Wake::OnChange));
            observers
                .into_iter()
                .flatten()
                .for_each(|caller| caller.notify_one());
            if let Effect::Granted { .. } = effect
                && let Some(queue) = callers.get_mut(&(key.clone(), Wake::OnCreation))
            {
                wake_next(queue);
            }
        }
    }

    /// Wakes every caller, because a snapshot may have changed any key.
    pub(super) fn wake_all(&self) {
        self.lock()
            .values()
            .flatten()
            .for_each(|caller| caller.notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, Callers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the first caller, and moves it to the end.
fn wake_next(queue: &mut VecDeque<Arc<Notify>>) {
    if let Some(first) = queue.pop_front() {
        first.notify_one();
        queue.push_back(first);
    }
}

impl Changes {
    /// Completes once the lease may have changed since the creation of this value or the previous call.
    ///
    /// # Cancel safety
    /// Cancel safe: no notification is lost.
    pub async fn next(&self) {
        self.changed.notified().await;
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        let mut all = self.blocked.lock();
        for key in &self.keys {
            let Some(callers) = all.get_mut(key) else { continue };
            callers.retain(|caller| !Arc::ptr_eq(caller, &self.changed));
            if callers.is_empty() {
                all.remove(key);
            } else if key.1 == Wake::OnCreation {
                wake_next(callers);
                wake_next(callers);
            }
        }
    }
}
