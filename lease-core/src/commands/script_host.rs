//! Executes the commands that a script calls, with the same code as a client's.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::dispatch;
use super::engine::{Engine, Policy};
use super::transaction::too_many_keys;
use crate::format::{Outcome, RunScript, ScriptAccess};
use crate::limits::{KEYS_PER_CHANGE_MAX, SCRIPT_BYTES_PER_ITEM, SCRIPT_GIVEN_ITEMS_MAX, SCRIPT_STEPS_MAX};
use crate::lua::{Called, Host, ScriptReply, Verb};
use crate::state::keyspace::Keyspace;
use crate::types::{Database, LeaseKey, MachineVersion, SharedBytes};
use crate::wire::redis::{Context, Spec, matches, read_integer, read_pattern, searched_bytes};

/// The error for a key or channel that the script's caller may not access.
const NO_PERMISSION: &str =
    "NOPERM The user executing the script can't access at least one of the names in the command";

/// Executes the commands of one script.
pub(crate) struct ScriptHost<'a, K> {
    pub(crate) engine: Engine<'a, K>,
    script: &'a RunScript,
    /// `SELECT` in a script lasts until the script ends.
    database: Database,
    /// The items of data in `KEYS` and `ARGV`.
    given_items: usize,
}

impl<K: Keyspace> Host for ScriptHost<'_, K> {
    type Stop = K::Stop;

    fn call(&mut self, verb: Verb, arguments: &[SharedBytes]) -> Result<Called, K::Stop> {
        match verb {
            Verb::Key(verb) => self.command(verb.spec().as_of(self.version()), arguments),
            Verb::Select => Ok(self.select(arguments).into()),
        }
    }

    fn call_named(&mut self, name: &[u8], arguments: &[SharedBytes]) -> Result<Called, K::Stop> {
        let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
        let version = self.version();
        // A replica on an older build does not know later rows. Calls by name exist only from version 3.
        let is_active = |spec: &&Spec| spec.since() <= version.max(MachineVersion::COLLECTIONS);
        let spec = Spec::named(name)
            .filter(is_active)
            .map(|spec| spec.as_of(version));
        match (spec, arguments) {
            (Some(spec), _) if spec.arity().takes(arguments.len()) => self.command(spec, arguments),
            (None, []) if is(b"time") => self.time().map(Called::from),
            (None, [pattern]) if is(b"keys") => self.keys(pattern.as_slice()),
            _ if spec.is_some() || is(b"time") || is(b"keys") => Ok(ScriptReply::wrong_arity().into()),
            _ => Ok(ScriptReply::unknown_command().into()),
        }
    }

    fn version(&self) -> MachineVersion {
        self.engine.keys.state().version
    }

    fn items(&self) -> usize {
        if self.version() < MachineVersion::SCALED_BUDGETS {
            return 0;
        }
        self.given_items
            .min(SCRIPT_GIVEN_ITEMS_MAX)
            .saturating_add(self.engine.keys.items())
    }
}

impl<'a, K: Keyspace> ScriptHost<'a, K> {
    pub(crate) fn new(keys: K, script: &'a RunScript) -> Self {
        let arguments = &script.arguments;
        let items = |text: &SharedBytes| (text.len() / SCRIPT_BYTES_PER_ITEM).saturating_add(1);
        Self {
            given_items: script.keys.iter().chain(arguments).map(items).sum(),
            engine: Engine::new(keys, Policy::Script { arguments }),
            script,
            database: script.database,
        }
    }

    fn command(&mut self, spec: &'static Spec, arguments: &[SharedBytes]) -> Result<Called, K::Stop> {
        if self.script.access == ScriptAccess::ReadOnly && spec.writes() {
            let text = "ERR Write commands are not allowed from read-only scripts.";
            return Ok(ScriptReply::error(text).into());
        }
        let wall_ms = match self.engine.keys.wall_ms() {
            Err(stop) if dispatch::replies_with_time(spec) => return Err(stop),
            // A probe stops before anything is stored.
            wall_ms => wall_ms.unwrap_or(Some(0)),
        };
        let context = Context {
            database: self.database,
            value_bytes_max: self.script.value_bytes_max as usize,
            wall_ms,
        };
        let slices: SmallVec<[&[u8]; 8]> = arguments.iter().map(SharedBytes::as_slice).collect();
        let (step, format) = match dispatch::parse(spec, &slices, || arguments.to_vec(), &context) {
            Ok(parsed) => parsed,
            Err(refused) => return Ok(ScriptReply::from(refused).into()),
        };
        let (step, reach) = (step.borrowed(), self.script.reach.as_ref());
        if reach.is_some_and(|reach| reach.denies_step(step).is_some()) {
            return Ok(ScriptReply::error(NO_PERMISSION).into());
        }
        let outcome = if spec.writes() && step.key_count() > KEYS_PER_CHANGE_MAX {
            too_many_keys()
        } else {
            self.engine.execute(step)?
        };
        let hashed = format.hashed_bytes(&outcome);
        let reply = format
            .reply(outcome, wall_ms.unwrap_or(0))
            .unwrap_or_else(|outcome| failure(&outcome));
        let walked_bytes = std::mem::take(&mut self.engine.walked_bytes)
            .saturating_add(hashed)
            .saturating_add(format.copied_bytes(&reply));
        Ok(Called { reply, walked_bytes })
    }

    /// `TIME`: the leader's clock when it proposed the entry.
    fn time(&self) -> Result<ScriptReply, K::Stop> {
        let Some(wall_ms) = self.engine.keys.wall_ms()? else {
            return Ok(ScriptReply::error(
                "TRYAGAIN the leader has not put its clock in this log entry",
            ));
        };
        let parts = [wall_ms / 1_000, (wall_ms % 1_000).saturating_mul(1_000)];
        let parts = parts.map(|part| ScriptReply::Bulk(part.to_string().as_str().into()));
        Ok(ScriptReply::Array(parts.into()))
    }

    /// `KEYS pattern`, in order. It costs a step for every key in the store, so it suits small stores only.
    fn keys(&mut self, pattern: &[u8]) -> Result<Called, K::Stop> {
        /// What the script's budget counts as one step.
        const KEY_BYTES: usize = 64;
        if let Err(refused) = read_pattern(pattern) {
            return Ok(ScriptReply::from(refused).into());
        }
        let reach = self.script.reach.as_ref();
        if reach.is_some_and(|reach| !reach.has_names_like(pattern)) {
            return Ok(ScriptReply::error(NO_PERMISSION).into());
        }
        let (records, pending) = (
            self.engine.keys.state().leases.records(),
            self.engine.keys.pending_keys(),
        );
        let all = || records.iter().map(|(_, record)| &record.key).chain(&pending);
        let cost = |key: &LeaseKey| {
            let compared = key
                .name
                .as_bytes()
                .len()
                .saturating_mul(searched_bytes(pattern).max(1));
            compared.saturating_add(KEY_BYTES)
        };
        let budget = SCRIPT_STEPS_MAX.saturating_mul(KEY_BYTES);
        let within = |sum: usize, key| sum.checked_add(cost(key)).filter(|sum| *sum <= budget);
        let Some(walked_bytes) = all().try_fold(0, within) else {
            let reply =
                ScriptReply::error("LIMIT the store has too many keys for KEYS in a script; use SCAN");
            return Ok(Called {
                reply,
                walked_bytes: budget / 2,
            });
        };
        let is_wanted =
            |key: &&LeaseKey| key.database == self.database && matches(pattern, key.name.as_bytes());
        let mut names = Vec::new();
        for key in all().filter(is_wanted).cloned().collect::<BTreeSet<_>>() {
            names.extend(
                self.engine
                    .keys
                    .get(&key)?
                    .map(|_| ScriptReply::Bulk(key.name.as_bytes().into())),
            );
        }
        Ok(Called {
            reply: ScriptReply::Array(names),
            // The scan also passes free slots, whose number differs between replicas and so cannot be charged.
            walked_bytes: walked_bytes.max(budget / 4),
        })
    }

    fn select(&mut self, arguments: &[SharedBytes]) -> ScriptReply {
        let number = match read_integer(arguments.first().map_or(&[], SharedBytes::as_slice)) {
            Ok(number) => number,
            Err(refused) => return refused.into(),
        };
        if i32::try_from(number).is_err() {
            let (min, max) = (i32::MIN, i32::MAX);
            return ScriptReply::error(format!(
                "ERR value is out of range, value must between {min} and {max}"
            ));
        }
        let database = u64::try_from(number)
            .ok()
            .filter(|number| *number < u64::from(self.script.databases))
            .and_then(|number| Database::new(number).ok());
        match database {
            Some(database) => {
                self.database = database;
                ScriptReply::ok()
            }
            None => ScriptReply::error("ERR DB index is out of range"),
        }
    }
}

fn failure(outcome: &Outcome) -> ScriptReply {
    let Outcome::Refused(refusal) = outcome else {
        return ScriptReply::error("ERR unexpected outcome of a command");
    };
    ScriptReply::error(format!("LIMIT {refusal}"))
}
