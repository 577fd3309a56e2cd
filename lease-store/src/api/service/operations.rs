//! Converts the `LEASE.*` commands that write into state machine operations.

use lease_core::machine::{Acquire, Command, LeaseKey, Lock, Operation, ReleaseCause, Renewal};
use lease_core::wire::{AcquireCommand, LockCommand, RenewCommand, RenewManyCommand};
use lease_core::{Database, FenceToken};

/// Returns the operation without its wait, and the time to wait in milliseconds.
pub(crate) fn acquire(database: Database, command: AcquireCommand) -> (Operation, u64) {
    let acquire = Acquire {
        key: LeaseKey::new(database, command.name),
        owner: command.owner,
        ttl: command.ttl,
        wait: None,
        request: command.request,
        metadata: command.metadata,
    };
    (Command::Acquire(acquire).into(), command.wait_ms)
}

/// Like [`acquire`].
pub(crate) fn lock(database: Database, command: LockCommand) -> (Operation, u64) {
    let lock = Lock {
        database,
        names: command.names,
        sharing: command.sharing,
        owner: command.owner,
        ttl: command.ttl,
        wait: None,
        request: command.request,
        metadata: command.metadata,
    };
    (Operation::Lock(Box::new(lock)), command.wait_ms)
}

pub(crate) fn renew(database: Database, RenewCommand { name, token, ttl }: RenewCommand) -> Command {
    let key = LeaseKey::new(database, name);
    Command::Renew(Renewal { key, token, ttl })
}

pub(crate) fn renew_many(database: Database, command: RenewManyCommand) -> Command {
    let renewal = |(name, token)| Renewal {
        key: LeaseKey::new(database, name),
        token,
        ttl: None,
    };
    Command::RenewMany(command.leases.into_iter().map(renewal).collect())
}

pub(crate) const fn release(key: LeaseKey, token: FenceToken) -> Command {
    let cause = ReleaseCause::Holder;
    Command::Release { key, token, cause }
}
