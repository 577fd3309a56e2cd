//! One entry: its commands in order, then what has become due.

use super::outcome::{Applied, Effect, EndReason, Outcome, Refusal, UnsupportedVersion};
use super::slab::Slot;
use super::{
    Command, EntryBody, EntryState, LeaseKey, LeaseMachine, MachineVersion, Once, Operation, Submission,
};
use crate::limits::{ENDINGS_BYTES_MAX, PRUNE_RECORDS_MAX, RENEW_MANY_MAX, SWEEP_RECORDS_MAX};
use crate::script::StepsLeft;
use crate::types::Timestamp;

/// An entry that is partly applied.
#[derive(Debug)]
pub struct Applying {
    operations: std::vec::IntoIter<(Option<Once>, Operation)>,
    applied: Applied,
}

impl LeaseMachine {
    /// Applies one log entry: `commands` in order, at the leader's timestamp.
    ///
    /// Time is monotonic: a timestamp below the previous one is raised to it. It saturates at [`Timestamp::LAST`].
    ///
    /// # Errors
    /// [`UnsupportedVersion`] if the entry activates a version that this build does not support. Nothing was applied,
    /// and the node must stop.
    pub fn apply(&mut self, at: Timestamp, commands: &[Command]) -> Result<Applied, UnsupportedVersion> {
        self.apply_all(at, commands.iter().map(|command| (None, command)))
    }

    /// Like [`LeaseMachine::apply`], for commands that may carry sequence numbers.
    ///
    /// # Errors
    /// [`UnsupportedVersion`] if the entry activates a version that this build does not support.
    pub fn apply_entry(
        &mut self,
        at: Timestamp,
        submissions: &[Submission],
    ) -> Result<Applied, UnsupportedVersion> {
        let commands = submissions.iter();
        self.apply_all(
            at,
            commands.map(|submission| (submission.once, &submission.command)),
        )
    }

    fn apply_all<'a>(
        &mut self,
        at: Timestamp,
        commands: impl ExactSizeIterator<Item = (Option<Once>, &'a Command)> + Clone,
    ) -> Result<Applied, UnsupportedVersion> {
        check_versions(commands.clone().map(|(_, command)| command))?;
        let mut applied = self.open_entry(at, None, commands.len());
        for (once, command) in commands {
            let apply = |machine: &mut Self| machine.apply_one(command, &mut applied.effects);
            applied.outcomes.push(self.apply_once(once, apply));
            self.serve_deferred(&mut applied.effects);
        }
        self.close_entry(&mut applied);
        Ok(applied)
    }

    /// Starts an entry with any operations. Call [`LeaseMachine::continue_entry`] until it returns the result.
    ///
    /// # Errors
    /// [`UnsupportedVersion`] if the entry activates a version that this build does not support.
    pub fn begin_entry(&mut self, at: Timestamp, body: EntryBody) -> Result<Applying, UnsupportedVersion> {
        check_versions(
            body.operations
                .iter()
                .filter_map(|(_, operation)| match operation {
                    Operation::Command(command) => Some(command),
                    Operation::Call(_) | Operation::Transaction { .. } | Operation::Lock(_) => None,
                }),
        )?;
        Ok(Applying {
            applied: self.open_entry(at, body.wall_ms, body.operations.len()),
            operations: body.operations.into_iter(),
        })
    }

    /// Applies the next slice of an entry, which takes a few milliseconds at most. Returns the result after the last
    /// one. Between slices the state machine may be read, but no other entry may begin.
    pub fn continue_entry(&mut self, entry: &mut Applying) -> Option<Applied> {
        for (once, operation) in &mut entry.operations {
            let effects = &mut entry.applied.effects;
            let outcome = self.apply_once(once, |machine| match &operation {
                Operation::Command(command) => machine.apply_one(command, effects),
                Operation::Lock(lock) => machine.lock(lock, effects),
                Operation::Call(_) | Operation::Transaction { .. } => {
                    machine.apply_redis_operation(&operation, effects)
                }
            });
            self.serve_deferred(effects);
            entry.applied.outcomes.push(outcome);
            if self.entry.steps.is_spent() && self.version >= MachineVersion::COLLECTIONS {
                self.entry.steps = StepsLeft::full();
                return None;
            }
        }
        self.close_entry(&mut entry.applied);
        Some(std::mem::take(&mut entry.applied))
    }

    fn open_entry(&mut self, at: Timestamp, wall_ms: Option<i64>, operations: usize) -> Applied {
        self.now = self.now.max(at.min(Timestamp::LAST));
        self.entry = EntryState {
            wall_ms,
            ..EntryState::default()
        };
        self.prune();
        Applied {
            outcomes: Vec::with_capacity(operations),
            effects: Vec::with_capacity(operations),
        }
    }

    fn close_entry(&mut self, applied: &mut Applied) {
        self.sweep(&mut applied.effects);
        #[cfg(debug_assertions)]
        self.check_sometimes();
    }

    fn apply_one(&mut self, command: &Command, effects: &mut Vec<Effect>) -> Outcome {
        match command {
            Command::Tick => Outcome::Done,
            Command::Acquire(acquire) => self.acquire(acquire.into(), effects),
            Command::Renew(renewal) => self.renew(renewal, effects),
            Command::RenewMany(renewals) if renewals.len() > RENEW_MANY_MAX => {
                Outcome::Refused(Refusal::TooManyRenewals {
                    max: RENEW_MANY_MAX as u64,
                })
            }
            Command::RenewMany(renewals) => Outcome::RenewedMany(
                renewals
                    .iter()
                    .map(|renewal| self.renew(renewal, effects))
                    .collect(),
            ),
            Command::Release { key, token, cause } => self.release(key, *token, *cause, effects),
            Command::ReleaseByOwner { key, owner } => self.release_by_owner(key, owner, effects),
            Command::Force { key, token, reason } => self.force(key, *token, reason, effects),
            Command::Cancel { key, owner, request } => self.cancel(key, owner, request, effects),
            Command::Detach { attachment } => self.detach(*attachment, effects),
            Command::NodeStarted {
                node,
                incarnation,
                knows,
            } => self.node_started(*node, (*incarnation, *knows), effects),
            Command::NodeLost { node, incarnation } => {
                self.detach_below(*node, incarnation.saturating_add(1), effects)
            }
            Command::RaiseTokenFloor { floor } => {
                self.tokens.raise(*floor);
                Outcome::Done
            }
            Command::Activate { version } => self.activate(*version),
            Command::SetQuotas(quotas) => {
                self.leases.set_quotas(quotas);
                self.requests.set_quotas(quotas);
                Outcome::Done
            }
            Command::SetLimits(limits) => {
                self.limits = *limits;
                Outcome::Done
            }
            Command::Delete { key } => self.end_now(key, EndReason::Overridden, effects),
            Command::Touch { key } => {
                self.touch(key, effects);
                Outcome::Done
            }
            Command::Set(_) | Command::SetTtl { .. } | Command::Key(_) | Command::Transaction { .. } => {
                self.apply_redis(command, effects).unwrap_or(Outcome::Done)
            }
            Command::Withdraw { once, key } => self.withdraw(once, key, effects),
            Command::LoadScript { digest, program } => self.load_script(*digest, program),
            Command::RunScript(script) => self.run_script(script, effects),
            Command::FlushScripts => self.flush_scripts(),
            Command::HoldOff { for_ms } => {
                self.held_off_until = self.held_off_until.max(self.now.after_millis(*for_ms));
                Outcome::Done
            }
        }
    }

    fn activate(&mut self, version: MachineVersion) -> Outcome {
        if version < self.version {
            return Outcome::Refused(Refusal::VersionBelowActive { active: self.version });
        }
        self.version = version;
        Outcome::Done
    }

    /// Finds a name after bringing it up to date: its lease is ended if due, and its head waiter granted.
    pub(super) fn touch(&mut self, key: &LeaseKey, effects: &mut Vec<Effect>) -> Option<Slot> {
        let slot = self.leases.find(key)?;
        self.settle(slot, effects);
        self.leases.get(slot).map(|_| slot)
    }

    pub(super) fn settle(&mut self, slot: Slot, effects: &mut Vec<Effect>) {
        if let Some(hold) = self.leases.hold(slot).filter(|hold| hold.is_due(self.now)) {
            let reason = hold.expiry_reason();
            if !self.keep_fence_counter(slot) {
                self.end_and_serve(slot, reason, effects);
            }
        }
    }

    /// Serves deferred waits and ends what is due, waits before leases, up to the bound of one entry.
    pub(super) fn sweep(&mut self, effects: &mut Vec<Effect>) {
        self.resume_waits(effects);
        while self.entry.swept < SWEEP_RECORDS_MAX {
            if let Some((at, wait)) = self.waits.next_deadline()
                && at <= self.now
                && self.may_serve(wait)
            {
                self.end_wait(wait, effects);
            } else if let Some((at, slot)) = self.leases.next_deadline()
                && at <= self.now
            {
                self.settle(slot, effects);
            } else {
                return;
            }
            self.entry.swept = self.entry.swept.saturating_add(1);
            self.serve_deferred(effects);
        }
    }

    /// Drops the oldest endings above their bounds.
    pub(super) fn bound_endings(&mut self) {
        let endings_max = usize::try_from(self.limits.endings_max).unwrap_or(usize::MAX);
        self.endings
            .prune_to(endings_max, ENDINGS_BYTES_MAX, PRUNE_RECORDS_MAX);
    }

    /// Forgets requests and endings whose time of memory is over.
    fn prune(&mut self) {
        self.bound_endings();
        self.sessions.prune(self.now, PRUNE_RECORDS_MAX);
        let Some(horizon) = self.now.as_millis().checked_sub(self.limits.request_memory_ms) else {
            return;
        };
        self.requests
            .prune(Timestamp::from_millis(horizon), PRUNE_RECORDS_MAX);
        self.endings
            .prune(Timestamp::from_millis(horizon), PRUNE_RECORDS_MAX);
    }
}

fn check_versions<'a>(commands: impl Iterator<Item = &'a Command>) -> Result<(), UnsupportedVersion> {
    for command in commands {
        if let Command::Activate { version } = command
            && *version > MachineVersion::LATEST
        {
            return Err(UnsupportedVersion {
                asked: *version,
                known: MachineVersion::LATEST,
            });
        }
    }
    Ok(())
}
