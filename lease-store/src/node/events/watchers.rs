//! The watches of clients in this process. Each has its own queue, for which the applier never waits.

use std::sync::{Mutex, MutexGuard, PoisonError};

use lease_core::machine::{Effect, LeaseKey};
use tokio::sync::mpsc;

use super::{LeaseEvent, event};

/// The events that a watch may fall behind, as many as a subscriber over TCP. It is then disconnected.
const EVENTS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Watchers(Mutex<Vec<Watcher>>);

#[derive(derive_more::Debug)]
struct Watcher {
    #[debug(skip)]
    is_wanted: Box<dyn Fn(&LeaseKey) -> bool + Send>,
    queue: mpsc::Sender<LeaseEvent>,
}

impl Watchers {
    /// Returns a queue of the future events of the wanted leases. It closes instead of missing one.
    pub(crate) fn add(
        &self,
        is_wanted: impl Fn(&LeaseKey) -> bool + Send + 'static,
    ) -> mpsc::Receiver<LeaseEvent> {
        let (queue, receiver) = mpsc::channel(EVENTS_MAX);
        let is_wanted = Box::new(is_wanted);
        self.lock().push(Watcher { is_wanted, queue });
        receiver
    }

    pub(super) fn send(&self, effects: &[Effect]) {
        let mut watchers = self.lock();
        if watchers.is_empty() {
            return;
        }
        for event in effects.iter().filter_map(event) {
            watchers.retain(|watcher| match (watcher.is_wanted)(&event.key) {
                true => watcher.queue.try_send(event.clone()).is_ok(),
                false => !watcher.queue.is_closed(),
            });
        }
    }

    pub(crate) fn disconnect_all(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Watcher>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
