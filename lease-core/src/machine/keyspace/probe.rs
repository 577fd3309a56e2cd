//! A read-only keyspace. A command that runs to its end here changes nothing, and so needs no log entry.
//!
//! The caller must first establish, as for any read, that this replica has applied every acknowledged write.

use super::{Entry, Expiry, Keyspace, Value};
use crate::machine::{Effect, EndReason, LeaseKey, LeaseMachine, MachineVersion, Refusal};
use crate::types::{FenceToken, OwnerId, SharedBytes, Timestamp};

/// The state machine at a time no earlier than its last entry.
#[derive(Debug)]
pub(in crate::machine) struct Probe<'a> {
    machine: &'a LeaseMachine,
    at: Timestamp,
}

/// Why a command must go through the log.
#[derive(Debug)]
pub(in crate::machine) enum NeedsLog {
    /// It would change something.
    Writes,
    /// It reads a key whose deadline has passed, and only the log expires keys.
    Due(LeaseKey),
}

impl<'a> Probe<'a> {
    pub(in crate::machine) fn new(machine: &'a LeaseMachine, at: Timestamp) -> Self {
        let at = at.max(machine.now);
        Self { machine, at }
    }
}

impl Keyspace for Probe<'_> {
    type Stop = NeedsLog;

    fn machine(&self) -> &LeaseMachine {
        self.machine
    }

    fn now(&self) -> Timestamp {
        self.at
    }

    /// Only entries carry the leader's clock.
    fn wall_ms(&self) -> Result<Option<i64>, NeedsLog> {
        if self.machine.version >= MachineVersion::COLLECTIONS {
            return Err(NeedsLog::Writes);
        }
        Ok(None)
    }

    fn update(&mut self, _: &LeaseKey, _: Value, _: Vec<Effect>) -> Result<Result<(), Refusal>, NeedsLog> {
        Err(NeedsLog::Writes)
    }

    fn get(&mut self, key: &LeaseKey) -> Result<Option<Entry>, NeedsLog> {
        match self.machine.entry(self.machine.leases.find(key)) {
            Some(entry) if entry.expiry.deadline <= self.at => Err(NeedsLog::Due(key.clone())),
            entry => Ok(entry),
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
