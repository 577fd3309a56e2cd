//! A read-only keyspace. A command that runs to its end here changes nothing, and so needs no log entry.
//!
//! The caller must first establish, as for any read, that this replica has applied every acknowledged write.

use super::{Expiry, KeyState, Keyspace, Value};
use crate::format::{EndReason, Refusal};
use crate::state::{Effect, State};
use crate::types::{FenceToken, LeaseKey, MachineVersion, OwnerId, SharedBytes, Timestamp};

/// The state at a time no earlier than its last entry.
#[derive(Debug)]
pub(crate) struct Probe<'a> {
    state: &'a State,
    at: Timestamp,
}

/// Why a command must go through the log.
#[derive(Debug)]
pub(crate) enum NeedsLog {
    /// It would change something.
    Writes,
    /// It reads a key whose deadline has passed, and only the log expires keys.
    Due(LeaseKey),
}

impl<'a> Probe<'a> {
    pub(crate) fn new(state: &'a State, at: Timestamp) -> Self {
        let at = at.max(state.now);
        Self { state, at }
    }
}

impl Keyspace for Probe<'_> {
    type Stop = NeedsLog;

    fn state(&self) -> &State {
        self.state
    }

    fn now(&self) -> Timestamp {
        self.at
    }

    /// Only entries carry the leader's clock.
    fn wall_ms(&self) -> Result<Option<i64>, NeedsLog> {
        if self.state.version >= MachineVersion::COLLECTIONS {
            return Err(NeedsLog::Writes);
        }
        Ok(None)
    }

    fn update(&mut self, _: &LeaseKey, _: Value, _: Vec<Effect>) -> Result<Result<(), Refusal>, NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn get(&mut self, key: &LeaseKey) -> Result<Option<KeyState>, NeedsLog> {
        match self.state.key_state(self.state.leases.find(key)) {
            Some(current) if current.expiry.deadline <= self.at => Err(NeedsLog::Due(key.clone())),
            current => Ok(current),
        }
    }

    fn grant(&mut self, _: &LeaseKey, _: Value, _: Expiry) -> Result<Result<FenceToken, Refusal>, NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn admit(&self, _: &[(LeaseKey, OwnerId)]) -> Result<Result<(), Refusal>, NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn set_expiry(&mut self, _: &LeaseKey, _: Expiry) -> Result<(), NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn end(&mut self, _: &LeaseKey, _: EndReason) -> Result<(), NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn publish(&mut self, _: SharedBytes, _: SharedBytes) -> Result<(), NeedsLog> {
        Err(NeedsLog::Writes)
    }
}
