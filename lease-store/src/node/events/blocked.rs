//! Callers on this node that wait for a key to change, as `BLPOP` does.
//!
//! The creation of a list wakes one caller. Each caller that leaves wakes two more, because elements may remain. The
//! number of attempts is therefore proportional to the number of elements, and many callers can still drain a long list
//! at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, LeaseKey};
use tokio::sync::Notify;

type Callers = BTreeMap<LeaseKey, VecDeque<Arc<Notify>>>;

/// The blocked callers of each key, in the order in which they are woken.
#[derive(Debug, Default, Clone)]
pub(crate) struct Blocked(Arc<Mutex<Callers>>);

/// One caller's place among the blocked callers of its keys.
#[derive(Debug)]
pub(crate) struct Changes {
    blocked: Blocked,
    keys: Vec<LeaseKey>,
    changed: Arc<Notify>,
}

impl Blocked {
    pub(crate) fn register(&self, keys: Vec<LeaseKey>) -> Changes {
        let (changed, mut callers) = (Arc::new(Notify::new()), self.lock());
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
            if let Effect::Granted { key, .. } = effect
                && let Some(queue) = callers.get_mut(key)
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
    /// Completes once one of the keys may have been created since the registration or the previous call.
    ///
    /// # Cancel safety
    /// Cancel safe: no notification is lost.
    pub(crate) async fn next(&self) {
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
            } else {
                wake_next(callers);
                wake_next(callers);
            }
        }
    }
}
