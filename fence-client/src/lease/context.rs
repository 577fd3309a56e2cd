use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lease_core::OwnerId;
use tokio::sync::Notify;

use crate::config::Settings;
use crate::config::unavailable::Outage;
use crate::lease::queue::Queues;
use crate::lease::traffic::Traffic;
use crate::lease::wait_limit::WaitLimit;
use crate::runtime::clock::Clock;
use crate::transport::caller::Caller;
use crate::transport::in_flight::InFlight;
use crate::watchdog::cleanup::CleanupHandle;
use crate::watchdog::{HoldId, WatchdogHandle};

/// What a client and all its leases share.
pub(crate) struct Core {
    pub(crate) settings: Settings,
    pub(crate) caller: Caller,
    pub(crate) clock: Clock,
    pub(crate) owner: OwnerId,
    pub(crate) cleanup: CleanupHandle,
    pub(crate) watchdog: WatchdogHandle,
    pub(crate) outage: Outage,
    /// Acquires have their own bound, so that a release never waits for a backlog of them.
    pub(super) acquires: InFlight,
    pub(super) queues: Queues,
    traffic: Mutex<Traffic>,
    pub(super) waits: WaitLimit,
    /// Tells the calls that wait in the client, and give up in an outage, that one may have begun.
    pub(super) wait_failed: Notify,
    holds: AtomicU64,
}

impl Core {
    /// Starts the actors of a client, within a tokio runtime.
    pub(crate) fn start(settings: Settings, caller: Caller, clock: Clock, owner: OwnerId) -> Arc<Self> {
        let cleanup = CleanupHandle::spawn(caller.clone());
        let watchdog = WatchdogHandle::spawn(caller.clone(), clock.clone(), cleanup.clone());
        let outage = Outage::new(settings.unavailable.clone(), clock.clone());
        Arc::new(Self {
            acquires: InFlight::new(),
            queues: Queues::default(),
            traffic: Mutex::default(),
            waits: WaitLimit::new(settings.waits_max),
            wait_failed: Notify::new(),
            settings,
            caller,
            clock,
            owner,
            cleanup,
            watchdog,
            outage,
            holds: AtomicU64::new(0),
        })
    }

    pub(super) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn next_hold(&self) -> HoldId {
        HoldId(self.holds.fetch_add(1, Ordering::Relaxed))
    }
}
