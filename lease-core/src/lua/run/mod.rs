//! The interpreter. It is pure and total, so every replica gets the same result.

#![expect(
    clippy::float_arithmetic,
    reason = "IEEE 754 defines these operations exactly"
)]

mod budget;
mod expression;
mod format;
mod library;
mod replies;
mod statement;
mod value;

pub use budget::{ScriptBound, StepsLeft};

use smallvec::SmallVec;

use self::budget::Budget;
use self::statement::Flow;
use self::value::{Tables, Value};
use super::program::{Program, Variable};
use super::reply::ScriptReply;
use super::{ScriptDigest, Verb};
use crate::limits::SCRIPT_NEST_MAX;
use crate::types::MachineVersion;
use crate::types::SharedBytes;

/// Executes the commands that a script calls.
pub trait Host {
    /// The reason for which the host aborts a script.
    type Stop;

    /// Executes one command whose arity is already validated. Command errors are returned as replies.
    ///
    /// # Errors
    /// The host's reason for aborting the script.
    fn call(&mut self, verb: Verb, arguments: &[SharedBytes]) -> Result<Called, Self::Stop>;

    /// Executes a command that is no [`Verb`]. Neither its name nor its arity has been validated.
    ///
    /// # Errors
    /// The host's reason for aborting the script.
    fn call_named(&mut self, _name: &[u8], _arguments: &[SharedBytes]) -> Result<Called, Self::Stop> {
        Ok(ScriptReply::unknown_command().into())
    }

    /// Returns the state machine version whose semantics apply.
    fn version(&self) -> MachineVersion {
        MachineVersion::FIRST
    }

    /// Returns the number of distinct items of data that the script has been given so far. Each raises its budget by
    /// [`SCRIPT_STEPS_PER_ITEM`](crate::limits::SCRIPT_STEPS_PER_ITEM).
    fn items(&self) -> usize {
        0
    }
}

/// The result of a command called by a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Called {
    /// The command's reply.
    pub reply: ScriptReply,
    /// Bytes of stored values scanned or copied, which count towards the script's steps.
    pub walked_bytes: usize,
}

impl From<ScriptReply> for Called {
    /// The result of a command that scanned no stored value.
    fn from(reply: ScriptReply) -> Self {
        let walked_bytes = 0;
        Self { reply, walked_bytes }
    }
}

/// Why a script ended without a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended<S> {
    /// The script exceeded a limit, and its writes must be discarded.
    Bound(ScriptBound),
    /// The host aborted the script.
    Stopped(S),
}

/// A script and its arguments.
#[derive(Debug, Clone, Copy)]
pub struct Invocation<'a> {
    /// The compiled script.
    pub program: &'a Program,
    /// The script's digest, which appears in error messages.
    pub digest: ScriptDigest,
    /// `KEYS`
    pub keys: &'a [SharedBytes],
    /// `ARGV`
    pub arguments: &'a [SharedBytes],
}

/// Runs a script and deducts its steps from `left`. An error raised by the script becomes its reply and identifies the
/// script and line, as in Redis.
///
/// # Errors
/// [`Ended`] if the script was aborted without a reply.
pub fn run<H: Host>(
    invocation: &Invocation<'_>,
    left: &mut StepsLeft,
    host: &mut H,
) -> Result<ScriptReply, Ended<H::Stop>> {
    let mut interpreter = Interpreter {
        program: invocation.program,
        host,
        stop: None,
        frames: SmallVec::new(),
        spare: Vec::new(),
        slots: Vec::new(),
        tables: Tables::default(),
        budget: Budget::new(*left),
        depth: 0,
        line: 0,
    };
    let result = interpreter.main(invocation.keys, invocation.arguments);
    *left = interpreter.budget.settle(*left);
    if let Some(stop) = interpreter.stop {
        return Err(Ended::Stopped(stop));
    }
    let (digest, line) = (invocation.digest, interpreter.line);
    let mut text = match result {
        Ok(reply) => return Ok(reply),
        Err(Exception::Limit(bound)) => return Err(Ended::Bound(bound)),
        Err(Exception::Runtime(message)) => {
            [format!("ERR user_script:{line}: ").into_bytes(), message].concat()
        }
        Err(Exception::Reply(text)) => text,
    };
    text.extend_from_slice(format!(" script: {digest}, on @user_script:{line}.").as_bytes());
    Ok(ScriptReply::error(text))
}

/// Why a script ends early. Scripts cannot catch errors, so the interpreter's line is still that of the cause.
enum Exception {
    /// A Lua error message, without its position.
    Runtime(Vec<u8>),
    /// An error reply, which starts with its code.
    Reply(Vec<u8>),
    Limit(ScriptBound),
}

impl From<ScriptBound> for Exception {
    fn from(bound: ScriptBound) -> Self {
        Self::Limit(bound)
    }
}

type Eval<T> = Result<T, Exception>;

/// Raises a Lua error.
fn raise<T>(message: impl std::fmt::Display) -> Eval<T> {
    Err(Exception::Runtime(message.to_string().into_bytes()))
}

/// The state of a running script.
struct Interpreter<'a, H: Host> {
    program: &'a Program,
    host: &'a mut H,
    /// Why the host aborted the script. This replaces the exception that unwinds it.
    stop: Option<H::Stop>,
    frames: SmallVec<[StackFrame; 4]>,
    /// The emptied argument list of the last command, which saves the next list an allocation.
    spare: Vec<Value>,
    /// The variables of all frames.
    slots: Vec<Value>,
    tables: Tables,
    budget: Budget,
    depth: usize,
    /// The line of the current statement or call.
    line: u32,
}

/// An active function.
#[derive(Debug, Clone, Copy)]
struct StackFrame {
    /// The index of its first slot.
    base: usize,
    /// The index of the frame of the lexically enclosing function.
    outer: usize,
}

impl<H: Host> Interpreter<'_, H> {
    fn main(&mut self, keys: &[SharedBytes], arguments: &[SharedBytes]) -> Eval<ScriptReply> {
        self.budget.scale_to(self.host.items());
        for list in [keys, arguments] {
            let values = list.iter().cloned().map(Value::String);
            self.tables.create([], values.collect(), &mut self.budget)?;
        }
        let values = self.call_function(0, 0, Vec::new())?;
        self.reply(values.into_iter().next().unwrap_or(Value::Nil))
    }

    /// Runs a function in a new frame.
    fn call_function(&mut self, number: usize, outer: usize, mut arguments: Vec<Value>) -> Eval<Vec<Value>> {
        let Some(function) = self.program.functions.get(number) else {
            return raise("a function is not there");
        };
        let base = self.slots.len();
        arguments.truncate(usize::from(function.parameters));
        arguments.resize_with(usize::from(function.slots), || Value::Nil);
        self.budget.charge_steps(arguments.len())?;
        self.slots.extend(arguments);
        self.frames.push(StackFrame { base, outer });
        let flow = self.block(&function.body)?;
        self.frames.pop();
        self.slots.truncate(base);
        Ok(match flow {
            Flow::Return(values) => values,
            Flow::Next | Flow::Break => Vec::new(),
        })
    }

    /// Returns the index of the frame of the function that is `up` levels outside the current one.
    fn frame(&self, up: u8) -> usize {
        let current = self.frames.len().saturating_sub(1);
        (0..up).fold(current, |at, _| {
            self.frames.get(at).map_or(0, |frame| frame.outer)
        })
    }

    fn slot(&mut self, Variable { up, slot }: Variable) -> Option<&mut Value> {
        let base = self.frames.get(self.frame(up)).map_or(0, |frame| frame.base);
        self.slots.get_mut(base.saturating_add(usize::from(slot)))
    }

    fn set_variable(&mut self, variable: Variable, value: Value) {
        if let Some(slot) = self.slot(variable) {
            *slot = value;
        }
    }

    /// Recurses within a depth limit, which keeps the native stack from overflowing.
    fn nested<T>(&mut self, evaluate: impl FnOnce(&mut Self) -> Eval<T>) -> Eval<T> {
        if self.depth >= SCRIPT_NEST_MAX {
            return Err(ScriptBound::Depth.into());
        }
        self.depth = self.depth.saturating_add(1);
        let result = evaluate(self);
        self.depth = self.depth.saturating_sub(1);
        result
    }
}
