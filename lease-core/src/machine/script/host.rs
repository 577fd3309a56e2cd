//! Executes the commands that a script calls. [`crate::redis`] parses and answers them, as it does for a socket.

use crate::limits::KEYS_PER_CHANGE_MAX;
use crate::machine::commands::{Engine, Policy};
use crate::machine::keyspace::Keyspace;
use crate::machine::transaction::too_many_keys;
use crate::machine::{Outcome, RunScript, ScriptAccess};
use crate::redis::{Asked, Context, KeyVerb, ask, read_integer};
use crate::script::{Called, Host, ScriptReply, Verb};
use crate::types::{Database, SharedBytes};

/// What a script is told that touches what its caller may not.
const BEYOND_REACH: &str =
    "NOPERM The user executing the script can't access at least one of the names in the command";

/// Carries out the commands of one script.
pub(super) struct ScriptHost<'a, K> {
    pub(super) engine: Engine<'a, K>,
    script: &'a RunScript,
    /// `SELECT` in a script lasts until the script ends.
    database: Database,
}

impl<K: Keyspace> Host for ScriptHost<'_, K> {
    type Stop = K::Stop;

    fn call(&mut self, verb: Verb, arguments: &[SharedBytes]) -> Result<Called, K::Stop> {
        if self.script.access == ScriptAccess::ReadOnly && verb.writes() {
            let text = "ERR Write commands are not allowed from read-only scripts.";
            return Ok(ScriptReply::error(text).into());
        }
        match verb {
            Verb::Key(verb) => self.key_command(verb, arguments),
            Verb::Select => Ok(self.select(arguments).into()),
        }
    }
}

impl<'a, K: Keyspace> ScriptHost<'a, K> {
    pub(super) fn new(keys: K, script: &'a RunScript) -> Self {
        let arguments = &script.arguments;
        Self {
            engine: Engine::new(keys, Policy::Script { arguments }),
            script,
            database: script.database,
        }
    }

    fn key_command(&mut self, verb: KeyVerb, arguments: &[SharedBytes]) -> Result<Called, K::Stop> {
        let args: Vec<&[u8]> = std::iter::once(verb.name().as_bytes())
            .chain(arguments.iter().map(SharedBytes::as_slice))
            .collect();
        let context = Context {
            database: self.database,
            value_bytes_max: self.script.value_bytes_max as usize,
            wall_ms: None,
        };
        let asked = ask(verb, &args, &context);
        if let (Ok(asked), Some(reach)) = (&asked, &self.script.reach)
            && reach.beyond(asked).is_some()
        {
            return Ok(ScriptReply::error(BEYOND_REACH).into());
        }
        match asked {
            Err(refused) => Ok(ScriptReply::from(refused).into()),
            Ok(Asked::Look(look)) => Ok(look.answer_script(&self.engine.read(&look.keys)?)),
            Ok(Asked::Change(change)) => {
                let outcome = if change.command.keys() > KEYS_PER_CHANGE_MAX {
                    too_many_keys()
                } else {
                    self.engine.execute(&change.command)?
                };
                let walked_bytes = std::mem::take(&mut self.engine.walked_bytes);
                if let Outcome::Refused(refusal) = &outcome {
                    return Ok(ScriptReply::error(format!("LIMIT {refusal}")).into());
                }
                let reply = change.reply(&outcome).map(ScriptReply::from);
                let reply =
                    reply.unwrap_or_else(|| ScriptReply::error("ERR unexpected outcome of a command"));
                let copied = if let ScriptReply::Bulk(value) = &reply {
                    value.len()
                } else {
                    0
                };
                Ok(Called {
                    reply,
                    walked_bytes: walked_bytes.saturating_add(copied),
                })
            }
        }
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
                ScriptReply::Status(SharedBytes::from("OK"))
            }
            None => ScriptReply::error("ERR DB index is out of range"),
        }
    }
}
