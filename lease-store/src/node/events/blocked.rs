//! Callers on this node that wait for a key to be created, as `BLPOP` does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, LeaseKey};
use tokio::sync::Notify;

/// The blocked callers of each key, in order of arrival.
#[derive(Debug, Default)]
pub(crate) struct Blocked(Mutex<BTreeMap<LeaseKey, Vec<Arc<Notify>>>>);

/// One caller's registration, which ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Registration<'a> {
    blocked: &'a Blocked,
    keys: Vec<LeaseKey>,
    created: Arc<Notify>,
}

impl Blocked {
    pub(crate) fn register(&self, keys: Vec<LeaseKey>) -> Registration<'_> {
        let (created, mut callers) = (Arc::new(Notify::new()), self.lock());
        for key in &keys {
            callers.entry(key.clone()).or_default().push(Arc::clone(&created));
        }
        Registration {
            blocked: self,
            keys,
            created,
        }
    }

    pub(super) fn wake(&self, effects: &[Effect]) {
        let callers = self.lock();
        for effect in effects {
            if let Effect::Granted { key, .. } = effect {
                callers
                    .get(key)
                    .into_iter()
                    .flatten()
                    .for_each(|caller| caller.notify_one());
            }
        }
    }

    /// A snapshot may have created any key.
    pub(super) fn wake_all(&self) {
        self.lock()
            .values()
            .flatten()
            .for_each(|caller| caller.notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<LeaseKey, Vec<Arc<Notify>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registration<'_> {
    /// Completes once one of the keys has been created since the registration or the previous call. Cancel safe.
    pub(crate) async fn created(&self) {
        self.created.notified().await;
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut all = self.blocked.lock();
        for key in &self.keys {
            let Some(callers) = all.get_mut(key) else { continue };
            callers.retain(|caller| !Arc::ptr_eq(caller, &self.created));
            if callers.is_empty() {
                all.remove(key);
            }
        }
    }
}
