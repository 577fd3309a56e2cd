//! Receives lease events from a store in the same process.

use std::io;

use lease_core::{Database, Fence};
use lease_store::{Changes, LeaseStore};

use super::{LeaseEvent, Names};
use crate::transport::error::CallError;

#[derive(Debug)]
pub(super) struct EmbeddedWatch {
    pub(super) store: LeaseStore,
    pub(super) database: Database,
    pub(super) names: Names,
    pub(super) changes: Option<Changes>,
}

impl EmbeddedWatch {
    pub(super) fn begin(&mut self) -> Result<(), CallError> {
        let (database, names) = (self.database, self.names.clone());
        let changes = self.store.changes(move |key| match &names {
            _ if key.database != database => false,
            Names::One(name) => key.name.as_bytes() == name,
            Names::Prefix(start) => key.name.as_bytes().starts_with(start),
        });
        // A store that has already stopped would never end this subscription.
        self.changes = (!self.store.has_stopped()).then_some(changes);
        self.changes.as_ref().map(drop).ok_or(CallError::StoreStopped)
    }

    pub(super) async fn next(&mut self) -> io::Result<LeaseEvent> {
        let changes = self.changes.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let ended = || io::Error::other("the watch has fallen behind, or the store has stopped");
        let (name, entry) = changes.next().await.ok_or_else(ended)?;
        Ok(LeaseEvent {
            fence: Fence::new(name, entry.token),
            event: entry.event,
            reason: entry.reason,
        })
    }
}
