//! The client's own queue for each name.
//!
//! Only the first call of a queue waits at the store, so a paused process is granted a name once, however many calls it
//! has. All queues use one order of arrival, so calls for several names cannot form a cycle.
//!
//! Calls that can hold a name together may try for it concurrently, without waiting. A call is *blocked* if it is
//! exclusive or has to wait, and no later call may try before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lease_core::{LeaseName, LeaseNames, Sharing};
use tokio::sync::Notify;

use crate::lease::denial::LastDenial;

/// A grant that may have left room for co-holders unblocks this many calls. A backlog then drains in rounds of doubling
/// size, and few requests are wasted if there is no room.
const UNBLOCKED_PER_GRANT: usize = 2;

#[derive(Default)]
pub(super) struct Queues(Mutex<State>);

#[derive(Default)]
struct State {
    arrivals: u64,
    queues: BTreeMap<LeaseName, Queue>,
}

/// Calls are identified by their number of arrival.
#[derive(Default)]
struct Queue {
    calls: BTreeMap<u64, Arc<Call>>,
    blocked: BTreeSet<u64>,
    last_denial: Arc<LastDenial>,
}

struct Call {
    names: LeaseNames,
    sharing: Option<Sharing>,
    wake: Notify,
}

/// A call's place in the queues of its names. Dropping it wakes the next calls.
pub(super) struct Place<'a> {
    queues: &'a Queues,
    number: u64,
    call: Arc<Call>,
}

impl Queues {
    pub(super) fn join(&self, names: LeaseNames, sharing: Option<Sharing>) -> Place<'_> {
        let wake = Notify::new();
        let call = Arc::new(Call { names, sharing, wake });
        let mut state = self.lock();
        state.arrivals += 1;
        let number = state.arrivals;
        for name in call.names.iter() {
            let queue = state.queues.entry(name.clone()).or_default();
            let previous = queue.calls.values().next_back();
            if sharing.is_none() || previous.is_some_and(|previous| previous.sharing != sharing) {
                queue.blocked.insert(number);
            }
            queue.calls.insert(number, Arc::clone(&call));
        }
        Place {
            queues: self,
            number,
            call,
        }
    }

    pub(super) fn has_calls_for(&self, name: &LeaseName) -> bool {
        self.lock().queues.contains_key(name)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn unblock_next(&mut self, sharing: Sharing) {
        if let Some(call) = self.blocked.first().and_then(|number| self.calls.get(number))
            && call.sharing == Some(sharing)
        {
            self.blocked.pop_first();
            call.wake.notify_one();
        }
    }
}

impl Place<'_> {
    pub(super) fn is_first(&self) -> bool {
        self.all(|queue| queue.calls.keys().next() == Some(&self.number))
    }

    /// Whether neither this call nor an earlier one is blocked.
    pub(super) fn may_try(&self) -> bool {
        self.all(|queue| queue.blocked.first().is_none_or(|first| *first > self.number))
    }

    pub(super) fn block(&self) {
        self.update(|queue| {
            queue.blocked.insert(self.number);
        });
    }

    /// Completes when [`Place::is_first`] or [`Place::may_try`] may have become true.
    pub(super) async fn changed(&self) {
        self.call.wake.notified().await;
    }

    /// Leaves the queues after a grant. A semaphore for which the call `waited` at the store is probably full.
    pub(super) fn granted(self, waited: Duration) {
        if let Some(sharing) = self.call.sharing
            && (sharing == Sharing::SHARED || waited.is_zero())
        {
            self.update(|queue| {
                queue.blocked.remove(&self.number);
                (0..UNBLOCKED_PER_GRANT).for_each(|_| queue.unblock_next(sharing));
            });
        }
    }

    /// A call for several names shares no denial, because the store does not say which name it concerns.
    pub(super) fn last_denial(&self) -> Arc<LastDenial> {
        let (state, names) = (self.queues.lock(), &self.call.names);
        let queue = state
            .queues
            .get(names.first())
            .filter(|_| names.others().is_empty());
        queue
            .map(|queue| Arc::clone(&queue.last_denial))
            .unwrap_or_default()
    }

    fn all(&self, holds: impl Fn(&Queue) -> bool) -> bool {
        let state = self.queues.lock();
        self.call
            .names
            .iter()
            .filter_map(|name| state.queues.get(name))
            .all(holds)
    }

    fn update(&self, change: impl Fn(&mut Queue)) {
        let mut state = self.queues.lock();
        for name in self.call.names.iter() {
            let Some(queue) = state.queues.get_mut(name) else {
                continue;
            };
            change(queue);
            if queue.calls.is_empty() {
                state.queues.remove(name);
            }
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.update(|queue| {
            queue.calls.remove(&self.number);
            queue.blocked.remove(&self.number);
            if let Some((number, next)) = queue.calls.first_key_value()
                && *number > self.number
            {
                next.wake.notify_one();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn names(names: &[&str]) -> LeaseNames {
        let names = names.iter().map(|name| LeaseName::new(name).unwrap());
        Vec::from_iter(names).try_into().unwrap()
    }

    #[test]
    fn a_call_for_several_names_must_be_first_in_all_queues() {
        let queues = Queues::default();
        let a = queues.join(names(&["a"]), None);
        let both = queues.join(names(&["b", "a"]), None);
        let b = queues.join(names(&["b"]), None);
        assert_eq!([&a, &both, &b].map(Place::is_first), [true, false, false]);
        drop(a);
        assert!(both.is_first() && both.changed().now_or_never().is_some());
        assert!(!b.is_first() && b.changed().now_or_never().is_none());
        drop((both, b));
        assert!(queues.lock().queues.is_empty());
    }

    #[test]
    fn semaphore_calls_try_together_again_after_a_prompt_grant() {
        let queues = Queues::default();
        let calls = [(); 4].map(|()| queues.join(names(&["a"]), Sharing::semaphore(8, 1).ok()));
        calls.iter().for_each(Place::block);
        let [first, second, rest @ ..] = calls;
        first.granted(Duration::MAX);
        assert!(!rest.iter().any(Place::may_try));
        second.granted(Duration::ZERO);
        assert!(rest.iter().all(Place::may_try));
    }

    #[test]
    fn shared_calls_try_together_but_never_before_an_earlier_exclusive_one() {
        let queues = Queues::default();
        let shared = || queues.join(names(&["a"]), Some(Sharing::SHARED));
        let readers = [shared(), shared(), shared()];
        let _writer = queues.join(names(&["a"]), None);
        let late = shared();
        assert!(readers.iter().all(Place::may_try) && !late.may_try());
        readers.iter().for_each(Place::block);
        assert!(!readers.iter().any(Place::may_try));
        let [first, second, third] = readers;
        first.granted(Duration::MAX);
        assert!(second.may_try() && third.may_try());
        second.granted(Duration::ZERO);
        assert!(!late.may_try());
    }
}
