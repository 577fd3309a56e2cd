//! The cost of renewing a shared lease, by the number of its co-holders.

use lease_core::machine::{
    Command, EntryBody, LeaseKey, LeaseMachine, Lock, LockGrant, Operation, Outcome, Renewal,
};
use lease_core::{Database, RequestId, Sharing, Timestamp, Ttl};

use crate::Error;
use crate::population::{BATCH, apply, body, name, owner};
use crate::samples::{Samples, micros};
use crate::stopwatch::Stopwatch;

/// Leases in each state machine, so that both have the same size.
const HOLDERS: u64 = 10_000;

/// Returns the median microseconds of one renewal with 10 and with 10,000 holders per name, in alternating entries.
///
/// # Errors
/// The state machine refuses, which would be a bug.
pub fn renewal_us(rounds: u64) -> Result<[f64; 2], Error> {
    let mut sides = [Side::new(10)?, Side::new(HOLDERS)?];
    for round in 1..=rounds {
        for side in &mut sides {
            side.renew(Timestamp::from_millis(round))?;
        }
    }
    let batch = f64::from(u32::try_from(BATCH)?);
    Ok(sides.map(|side| micros(side.times.median()) / batch))
}

struct Side {
    machine: LeaseMachine,
    /// All holders in turn, as their watchdogs would renew.
    renewals: std::iter::Cycle<std::vec::IntoIter<Command>>,
    times: Samples,
}

impl Side {
    fn new(per_name: u64) -> Result<Self, Error> {
        let mut machine = LeaseMachine::new();
        machine.apply(Timestamp::ZERO, &[Command::RaiseTokenFloor { floor: 0 }])?;
        let mut renewals = Vec::new();
        for holder in 0..HOLDERS {
            let key = LeaseKey::new(Database::ZERO, name(holder % (HOLDERS / per_name))?);
            let lock = Lock {
                database: key.database,
                names: key.name.clone().into(),
                sharing: Some(Sharing::SHARED),
                owner: owner(holder)?,
                ttl: Ttl::from_millis(600_000)?,
                wait: None,
                request: RequestId::new("request")?,
                metadata: None,
            };
            let mut body = EntryBody::default();
            body.operations.push((None, Operation::Lock(Box::new(lock))));
            let mut entry = machine.begin_entry(Timestamp::ZERO, body)?;
            let outcomes = machine.continue_entry(&mut entry).unwrap_or_default().outcomes;
            let token = outcomes
                .iter()
                .flat_map(LockGrant::of)
                .next()
                .ok_or("not granted")?
                .token;
            renewals.push(Command::Renew(Renewal {
                key,
                token,
                ttl: None,
            }));
        }
        Ok(Self {
            machine,
            renewals: renewals.into_iter().cycle(),
            times: Samples::default(),
        })
    }

    fn renew(&mut self, at: Timestamp) -> Result<(), Error> {
        let body = body(&Vec::from_iter(self.renewals.by_ref().take(BATCH)));
        let watch = Stopwatch::start();
        let applied = apply(&mut self.machine, at, body)?;
        self.times.push(watch.elapsed());
        let renewed = applied
            .outcomes
            .iter()
            .all(|outcome| matches!(outcome, Outcome::Renewed { .. }));
        Ok(renewed.then_some(()).ok_or("a renewal was refused")?)
    }
}
