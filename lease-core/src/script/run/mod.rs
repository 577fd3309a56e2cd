//! Runs a program: pure, total, and alike on every replica.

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
use super::program::Program;
use super::reply::ScriptReply;
use super::{ScriptDigest, Verb};
use crate::limits::SCRIPT_NEST_MAX;
use crate::machine::MachineVersion;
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
    /// A command that walked through no value.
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
    let Invocation {
        program,
        digest,
        keys,
        arguments,
    } = *invocation;
    let mut run = Run {
        program,
        host,
        frames: SmallVec::new(),
        spare: Vec::new(),
        slots: Vec::new(),
        tables: Tables::default(),
        budget: Budget::of(*left),
        nest: 0,
        line: 0,
    };
    let ended = run.main(keys, arguments);
    *left = run.budget.settle(*left);
    match ended {
        Ok(reply) => Ok(reply),
        Err(Halt::Raised(text)) => {
            let line = run.line;
            let mut said = text;
            said.extend_from_slice(format!(" script: {digest}, on @user_script:{line}.").as_bytes());
            Ok(ScriptReply::error(said))
        }
        Err(Halt::Bound(bound)) => Err(Ended::Bound(bound)),
        Err(Halt::Stopped(stop)) => Err(Ended::Stopped(stop)),
    }
}

/// Why a script does not go on.
enum Halt<S> {
    /// An error, with its word; it happened on the current line.
    Raised(Vec<u8>),
    Bound(ScriptBound),
    Stopped(S),
}

impl<S> From<ScriptBound> for Halt<S> {
    fn from(bound: ScriptBound) -> Self {
        Self::Bound(bound)
    }
}

type Halting<T, S> = Result<T, Halt<S>>;

/// A script that is running.
struct Run<'a, H: Host> {
    program: &'a Program,
    host: &'a mut H,
    frames: SmallVec<[Frame; 4]>,
    /// The emptied arguments of the last command, which save the next list an allocation.
    spare: Vec<Value>,
    /// The variables of all frames.
    slots: Vec<Value>,
    tables: Tables,
    budget: Budget,
    nest: usize,
    /// The line of the statement or call that is carried out.
    line: u32,
}

/// A function that is being carried out.
#[derive(Debug, Clone, Copy)]
struct Frame {
    /// Where its variables begin.
    base: usize,
    /// The frame of the function around it in the text.
    outer: usize,
}

impl<'a, H: Host> Run<'a, H> {
    fn main(&mut self, keys: &[SharedBytes], arguments: &[SharedBytes]) -> Halting<ScriptReply, H::Stop> {
        self.budget.scale_to(self.host.items());
        for list in [keys, arguments] {
            let values = list.iter().cloned().map(Value::Text);
            self.tables.make_list(values, &mut self.budget)?;
        }
        let values = self.enter(0, 0, Vec::new())?;
        self.reply(values.into_iter().next().unwrap_or(Value::Nil))
    }

    /// Carries out a function, in a frame of its own.
    fn enter(
        &mut self,
        number: usize,
        outer: usize,
        mut arguments: Vec<Value>,
    ) -> Halting<Vec<Value>, H::Stop> {
        let Some(function) = self.program.functions.get(number) else {
            return self.raise("a function is not there");
        };
        let base = self.slots.len();
        arguments.truncate(usize::from(function.parameters));
        arguments.resize_with(usize::from(function.slots), || Value::Nil);
        self.budget.take_steps(arguments.len())?;
        self.slots.extend(arguments);
        self.frames.push(Frame { base, outer });
        let flow = self.block(&function.body)?;
        self.frames.pop();
        self.slots.truncate(base);
        Ok(match flow {
            Flow::Return(values) => values,
            Flow::Next | Flow::Break => Vec::new(),
        })
    }

    /// The frame so many functions further out in the text.
    fn frame(&self, up: u8) -> usize {
        let mut at = self.frames.len().saturating_sub(1);
        for _ in 0..up {
            at = self.frames.get(at).map_or(0, |frame| frame.outer);
        }
        at
    }

    fn slot(&self, up: u8, slot: u8) -> usize {
        let base = self.frames.get(self.frame(up)).map_or(0, |frame| frame.base);
        base.saturating_add(usize::from(slot))
    }

    fn set_slot(&mut self, up: u8, slot: u8, value: Value) {
        let at = self.slot(up, slot);
        if let Some(place) = self.slots.get_mut(at) {
            *place = value;
        }
    }

    /// Goes one level deeper, so far as the stack of this process surely bears it.
    fn deeper<T>(&mut self, go: impl FnOnce(&mut Self) -> Halting<T, H::Stop>) -> Halting<T, H::Stop> {
        if self.nest >= SCRIPT_NEST_MAX {
            return Err(Halt::Bound(ScriptBound::Depth));
        }
        self.nest = self.nest.saturating_add(1);
        let result = go(self);
        self.nest = self.nest.saturating_sub(1);
        result
    }

    /// An error of the script's own making, as Lua says it.
    fn raise<T>(&self, what: impl std::fmt::Display) -> Halting<T, H::Stop> {
        Err(Halt::Raised(
            format!("ERR user_script:{}: {what}", self.line).into_bytes(),
        ))
    }
}
