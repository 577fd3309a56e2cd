//! What a restore from a backup keeps. Tokens continue above the last one, and grants are suspended for as long as the
//! earlier holders may still be running. Leases, waiters and requests are not restored.

use std::sync::Arc;

use super::{Command, LeaseMachine};
use crate::types::{Timestamp, Ttl};

impl LeaseMachine {
    /// Returns the longest TTL with which a held lease was granted or renewed, in milliseconds, or 0 if no lease
    /// expires.
    #[must_use]
    pub fn longest_ttl_ms(&self) -> u64 {
        let holds = self.state.leases.records().iter();
        let ttls = holds.filter_map(|(_, record)| record.hold.as_ref()?.ttl());
        ttls.map(Ttl::as_millis).max().unwrap_or(0)
    }

    /// Returns the number of leases that have no expiry.
    #[must_use]
    pub fn endless_leases(&self) -> u64 {
        let holds = self.state.leases.records().iter();
        let endless = holds.filter(|(_, record)| {
            let hold = record.hold.as_ref();
            hold.is_some_and(|hold| hold.deadline == Timestamp::NEVER && hold.group().is_none())
        });
        endless.count() as u64
    }

    /// Returns the commands that initialize an empty state machine when this state is restored. The first commands
    /// together prevent unsafe grants; the scripts follow.
    #[must_use]
    pub fn remains(&self, hold_off_ms: u64) -> Vec<Command> {
        let mut commands = vec![
            Command::Activate {
                version: self.state.version,
            },
            Command::HoldOff { for_ms: hold_off_ms },
            Command::RaiseTokenFloor {
                floor: self.state.tokens.last(),
            },
            Command::SetLimits(self.state.limits),
        ];
        commands.extend(
            self.state
                .scripts
                .in_order()
                .map(|(digest, program)| Command::LoadScript {
                    digest,
                    program: Arc::clone(program),
                }),
        );
        commands
    }
}
