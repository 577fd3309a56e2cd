//! Calls Redis commands, and converts between Lua values and replies.

use smallvec::SmallVec;

use super::budget::ScriptBound;
use super::value::{TableId, Value};
use super::{Eval, Exception, Host, Interpreter, raise};
use crate::limits::{SCRIPT_REPLY_BYTES_MAX, SCRIPT_REPLY_DEPTH_MAX};
use crate::lua::number;
use crate::lua::program::CallMode;
use crate::lua::{ScriptReply, Verb};
use crate::types::MachineVersion;
use crate::types::SharedBytes;

/// The cost of a command, in addition to that of its arguments and its reply.
const COMMAND_STEPS: usize = 16;
/// The cost of each argument of a read, and of a write, which may change a key for each.
const READ_ARGUMENT_STEPS: usize = 2;
const WRITE_ARGUMENT_STEPS: usize = 8;

/// Bytes that each value of a reply counts for, in addition to its contents.
const REPLY_ITEM_BYTES: usize = 32;

/// Table fields that Redis converts to RESP3 types, which are not supported.
const RESP3_FIELDS: [&str; 5] = ["double", "map", "set", "big_number", "verbatim_string"];

impl<H: Host> Interpreter<'_, H> {
    /// `redis.call` and `redis.pcall`
    pub(super) fn call_command(
        &mut self,
        mode: CallMode,
        verb: Option<Verb>,
        arguments: &[Value],
    ) -> Eval<Value> {
        match self.execute_command(verb, arguments)? {
            ScriptReply::Error(text) if mode == CallMode::Unprotected => {
                Err(Exception::Reply(text.as_slice().to_vec()))
            }
            reply => self.reply_to_value(reply),
        }
    }

    /// Without a verb, the first argument names the command, which is then charged as a write.
    fn execute_command(&mut self, verb: Option<Verb>, arguments: &[Value]) -> Eval<ScriptReply> {
        let each = if verb.is_none_or(Verb::writes) {
            WRITE_ARGUMENT_STEPS
        } else {
            READ_ARGUMENT_STEPS
        };
        self.budget
            .charge_steps(arguments.len().saturating_mul(each).saturating_add(COMMAND_STEPS))?;
        let mut texts = SmallVec::<[SharedBytes; 8]>::with_capacity(arguments.len());
        for argument in arguments {
            self.budget.charge_coercion(argument)?;
            texts.push(match argument {
                Value::String(text) => text.clone(),
                Value::Number(number) if self.host.version() < MachineVersion::SCALED_BUDGETS => {
                    SharedBytes::from(number::argument(*number).as_str())
                }
                Value::Number(number) => SharedBytes::from(number::shortest(*number).as_str()),
                Value::Nil | Value::Boolean(_) | Value::Table(_) => {
                    let text = "ERR Lua redis lib command arguments must be strings or integers";
                    return Ok(ScriptReply::error(text));
                }
            });
        }
        let (verb, name, texts) = match (verb, texts.as_slice()) {
            (Some(verb), texts) => (Some(verb), &[][..], texts),
            (None, [name, texts @ ..]) => (Verb::named(name.as_slice()), name.as_slice(), texts),
            (None, []) => {
                return Ok(ScriptReply::error(
                    "ERR Please specify at least one argument for this redis lib call",
                ));
            }
        };
        if verb.is_some_and(|verb| !verb.takes(texts.len())) {
            return Ok(ScriptReply::wrong_arity());
        }
        let bytes = texts.iter().map(SharedBytes::len).fold(0, usize::saturating_add);
        self.budget.charge_steps(texts.len())?;
        self.budget.charge_scan(bytes)?;
        let called = match verb {
            Some(verb) => self.host.call(verb, texts),
            None => self.host.call_named(name, texts),
        };
        let called = called.map_err(|stop| {
            self.stop = Some(stop);
            Exception::Reply(Vec::new())
        })?;
        self.budget.scale_to(self.host.items());
        self.budget.charge_scan(called.walked_bytes)?;
        Ok(called.reply)
    }

    /// As in Redis, nil becomes `false`, and a status or an error becomes a table.
    fn reply_to_value(&mut self, reply: ScriptReply) -> Eval<Value> {
        Ok(match reply {
            ScriptReply::Nil => Value::Boolean(false),
            ScriptReply::Integer(integer) => Value::Number(number::from_integer(integer)),
            ScriptReply::Bulk(text) => Value::String(text),
            ScriptReply::Status(text) => self.single_field("ok", text)?,
            ScriptReply::Error(text) => self.single_field("err", text)?,
            ScriptReply::Array(items) => {
                let mut values = Vec::with_capacity(items.len());
                for item in items {
                    self.budget.charge_steps(1)?;
                    values.push(self.reply_to_value(item)?);
                }
                self.tables.create([], values, &mut self.budget)?
            }
        })
    }

    /// Creates a table such as `{ok = text}`.
    pub(super) fn single_field(&mut self, name: &str, text: SharedBytes) -> Eval<Value> {
        let field = (Value::string(name), Value::String(text));
        self.tables.create([field], Vec::new(), &mut self.budget)
    }

    /// Converts the script's return value to its reply.
    pub(super) fn reply(&mut self, value: Value) -> Eval<ScriptReply> {
        let mut left = SCRIPT_REPLY_BYTES_MAX;
        self.reply_at(value, 0, &mut left)
    }

    fn reply_at(&mut self, value: Value, depth: usize, left: &mut usize) -> Eval<ScriptReply> {
        let bytes = value.len().saturating_add(REPLY_ITEM_BYTES);
        *left = left.checked_sub(bytes).ok_or(ScriptBound::Reply)?;
        self.budget.charge_steps(1)?;
        Ok(match value {
            Value::Nil | Value::Boolean(false) => ScriptReply::Nil,
            Value::Boolean(true) => ScriptReply::Integer(1),
            Value::Number(number) => ScriptReply::Integer(number::integer(number)),
            Value::String(text) => ScriptReply::Bulk(text),
            Value::Table(_) if depth >= SCRIPT_REPLY_DEPTH_MAX => return Err(ScriptBound::Reply.into()),
            Value::Table(table) => self.reply_table(table, depth, left)?,
        })
    }

    fn reply_table(&mut self, table: TableId, depth: usize, left: &mut usize) -> Eval<ScriptReply> {
        if let Value::String(error) = self.tables[table].field("err") {
            return Ok(ScriptReply::Error(error));
        }
        if let Value::String(status) = self.tables[table].field("ok") {
            return Ok(ScriptReply::Status(status));
        }
        for field in RESP3_FIELDS {
            if !self.tables[table].field(field).is_nil() {
                return raise(format_args!(
                    "a reply with the field '{field}' is not served here"
                ));
            }
        }
        let mut items = Vec::new();
        for index in 1.. {
            let value = self.tables[table].at(index);
            if value.is_nil() {
                break;
            }
            items.push(self.reply_at(value, depth.saturating_add(1), left)?);
        }
        Ok(ScriptReply::Array(items))
    }
}
