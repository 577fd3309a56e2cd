//! Lease events for a client in this process.

use lease_core::LeaseName;
use lease_core::machine::LeaseKey;
use lease_core::wire::HistoryEntry;
use tokio::sync::mpsc;

use super::leases::history_entry;
use crate::api::store::Store;
use crate::node::events::LeaseEvent;
use crate::runtime::Rt;

/// The grants and ends of some leases, as this node applies them.
#[derive(Debug)]
pub struct Changes(mpsc::Receiver<LeaseEvent>);

impl<R: Rt> Store<R> {
    /// Subscribes to the events of the leases that `is_wanted` accepts.
    #[must_use]
    #[doc(hidden)]
    pub fn changes(&self, is_wanted: impl Fn(&LeaseKey) -> bool + Send + 'static) -> Changes {
        Changes(self.parts().events.watchers.add(is_wanted))
    }
}

impl Changes {
    /// Waits for the next event. `None` means that the caller has fallen behind, or that the store has stopped.
    ///
    /// # Cancel safety
    /// Cancel safe: no event is lost.
    pub async fn next(&mut self) -> Option<(LeaseName, HistoryEntry)> {
        let event = self.0.recv().await?;
        Some((event.key.name.clone(), history_entry(event)))
    }
}
