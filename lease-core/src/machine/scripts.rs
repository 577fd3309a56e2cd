//! Runs scripts.
//!
//! A script sees the time of its entry throughout. Its changes are made together when it ends, and only then are the queues
//! of its keys served. As in Redis, an error keeps the earlier changes. Reaching a limit, of the script or of the store,
//! discards them. An entry with long scripts is applied in slices, so that it does not delay a replica's other work.

use std::sync::Arc;

use super::LeaseMachine;
use crate::commands::ScriptHost;
use crate::format::{Outcome, RunScript, ScriptSource};
use crate::limits::{SCRIPT_ITEMS_MAX, SCRIPT_STEPS_MAX, SCRIPT_STEPS_PER_ITEM};
use crate::lua::{
    Ended, Host as _, Invocation, Program, ScriptBound, ScriptDigest, ScriptReply, StepsLeft, run,
};
use crate::state::keyspace::{NeedsLog, Overlay, Probe};
use crate::state::{Effect, State};
use crate::types::{LeaseKey, MachineVersion, Timestamp};

/// Runs of one script in one entry that may reach the step limit before its other runs are cut short. A run with
/// much data counts as several.
const RUNAWAYS_MAX: usize = 8;

/// The result of a script dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Preview {
    /// The script writes nothing and returns this reply.
    Replied(ScriptReply),
    /// The script writes or exceeds the dry-run step budget, so it must go through the log.
    Changes,
    /// The script accesses a key that is past its deadline but has not yet been expired through the log.
    Due(LeaseKey),
    /// No script with this digest is cached.
    NotHeld,
}

impl LeaseMachine {
    /// Whether `EVALSHA` would find a script, as of the last entry.
    #[must_use]
    pub fn holds_script(&self, digest: ScriptDigest) -> bool {
        self.state.scripts.get(digest).is_some()
    }

    /// Returns the number of cached scripts.
    #[must_use]
    pub fn scripts_held(&self) -> usize {
        self.state.scripts.len()
    }

    /// Dry-runs a script at a time no earlier than the last entry. Nothing changes, including the script cache's LRU
    /// order.
    ///
    /// The run gets only the steps guaranteed to every script, because dry runs block the state machine and no
    /// per-entry budget limits them.
    #[must_use]
    pub fn preview(&self, at: Timestamp, script: &RunScript) -> Preview {
        let digest = script.source.digest();
        let program = match &script.source {
            ScriptSource::Given { program, .. } => Some(program.as_ref()),
            ScriptSource::Held { .. } => self.state.scripts.get(digest).map(AsRef::as_ref),
        };
        let Some(program) = program else {
            return Preview::NotHeld;
        };
        let mut host = ScriptHost::new(Probe::new(&self.state, at), script);
        let invocation = invocation(program, script);
        match run(&invocation, &mut StepsLeft::of_a_look(), &mut host) {
            Ok(reply) => Preview::Replied(reply),
            // Only a run in the log gets the budget for its data.
            Err(Ended::Bound(ScriptBound::StepsTogether | ScriptBound::Bytes)) => Preview::Changes,
            Err(Ended::Bound(bound)) => Preview::Replied(bound_reply(bound, digest)),
            Err(Ended::Stopped(NeedsLog::Writes)) => Preview::Changes,
            Err(Ended::Stopped(NeedsLog::Due(key))) => Preview::Due(key),
        }
    }
}

impl State {
    pub(super) fn run_script(&mut self, script: &RunScript, effects: &mut Vec<Effect>) -> Outcome {
        let digest = script.source.digest();
        if let ScriptSource::Given { program, .. } = &script.source {
            Arc::make_mut(&mut self.scripts).load(digest, program);
        }
        let Some(program) = Arc::make_mut(&mut self.scripts).touch(digest) else {
            return Outcome::NoScript;
        };
        let runaways = self.entry.runaways.iter().filter(|runaway| **runaway == digest);
        let budget = if self.version < MachineVersion::COLLECTIONS {
            self.entry.steps
        } else if runaways.count() >= RUNAWAYS_MAX {
            // Hundreds of clients with one endless script must not delay other clients' renewals by seconds.
            StepsLeft::of_a_look()
        } else {
            StepsLeft::full()
        };
        let mut left = budget;
        let mut host = ScriptHost::new(Overlay::new(self, effects), script);
        let outcome = match run(&invocation(&program, script), &mut left, &mut host) {
            Ok(reply) => host
                .engine
                .keys
                .commit()
                .map_or_else(Outcome::Refused, |()| Outcome::Replied(reply)),
            Err(Ended::Bound(bound)) => {
                let added = host
                    .items()
                    .min(SCRIPT_ITEMS_MAX)
                    .saturating_mul(SCRIPT_STEPS_PER_ITEM);
                let runs = (added / SCRIPT_STEPS_MAX).saturating_add((bound == ScriptBound::Steps).into());
                self.entry.runaways.extend(std::iter::repeat_n(digest, runs));
                Outcome::Replied(bound_reply(bound, digest))
            }
            Err(Ended::Stopped(refusal)) => Outcome::Refused(refusal),
        };
        self.entry.steps.spend(budget.minus(left));
        outcome
    }
}

fn invocation<'a>(program: &'a Program, script: &'a RunScript) -> Invocation<'a> {
    Invocation {
        program,
        digest: script.source.digest(),
        keys: &script.keys,
        arguments: &script.arguments,
    }
}

fn bound_reply(bound: ScriptBound, digest: ScriptDigest) -> ScriptReply {
    ScriptReply::error(format!(
        "LIMIT {bound}; nothing of it was applied. script: {digest}"
    ))
}
