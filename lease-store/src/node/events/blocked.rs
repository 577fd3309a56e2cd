//! Callers on this node that wait for a key to change, as `BLPOP` does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, LeaseKey};
use tokio::sync::Notify;

type Callers = BTreeMap<LeaseKey, Vec<(Wake, Arc<Notify>)>>;

/// The blocked callers of each key, in order of arrival.
#[derive(Debug, Default, Clone)]
pub(crate) struct Blocked(Arc<Mutex<Callers>>);

/// Which events wake a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wake {
    OnCreation,
    OnChange,
}

/// A notification of changes to a lease, created by [`Store::changes`](crate::Store::changes).
#[derive(Debug)]
pub struct Changes {
    blocked: Blocked,
    keys: Vec<LeaseKey>,
    changed: Arc<Notify>,
}

impl Blocked {
    pub(crate) fn register(&self, keys: Vec<LeaseKey>, wake: Wake) -> Changes {
        let (changed, mut callers) = (Arc::new(Notify::new()), self.lock());
        for key in &keys {
            callers
                .entry(key.clone())
                .or_default()
                .push((wake, Arc::clone(&changed)));
        }
        Changes {
            blocked: self.clone(),
            keys,
            changed,
        }
    }

    pub(super) fn wake(&self, effects: &[Effect]) {
        let callers = self.lock();
        for effect in effects {
            let (Effect::Granted { key, .. } | Effect::Ended { key, .. }) = effect else {
                continue;
            };
            for (wake, caller) in callers.get(key).into_iter().flatten() {
                if *wake == Wake::OnChange || matches!(effect, Effect::Granted { .. }) {
                    caller.notify_one();
                }
            }
        }
    }

    /// A snapshot may have changed any key.
    pub(super) fn wake_all(&self) {
        self.lock()
            .values()
            .flatten()
            .for_each(|(_, caller)| caller.notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, Callers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
            callers.retain(|(_, caller)| !Arc::ptr_eq(caller, &self.changed));
            if callers.is_empty() {
                all.remove(key);
            }
        }
    }
}
