//! The syntax tree of a compiled script, which the log and snapshots store and the interpreter runs.
//!
//! Names are resolved: a local variable is a slot in its function's stack frame, and functions are numbered. Functions are
//! not values, so one can be called only while the block that declares it is active. It therefore needs no closure, and
//! reaches its upvalues through the frames of the enclosing functions.

use crate::lua::verb::Verb;
use crate::types::SharedBytes;

/// A compiled and validated script that the state machine can run.
#[derive(Debug, Clone, PartialEq)]
pub struct Program {
    /// The main chunk, followed by the local functions.
    pub(super) functions: Vec<Function>,
}

/// A program contains no NaN: Lua has no literal for it, and the decoder rejects it.
impl Eq for Program {}

/// The main chunk or a local function.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Function {
    /// The number of parameters, which occupy the first slots.
    pub(super) parameters: u8,
    pub(super) slots: u8,
    pub(super) body: Block,
}

pub(super) type Block = Vec<Statement>;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Statement {
    pub(super) line: u32,
    pub(super) kind: StatementKind,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum StatementKind {
    /// `local a, b = ..`, which initializes `count` slots from `first`.
    Local {
        first: u8,
        count: u8,
        values: Vec<Expression>,
    },
    Assign(Vec<Lvalue>, Vec<Expression>),
    Call(FunctionCall),
    Do(Block),
    /// The `if` and `elseif` branches, and the `else` block.
    If(Vec<Branch>, Block),
    While(Branch),
    /// The condition is evaluated after the block, and can use its variables.
    Repeat(Branch),
    /// `for slot = start, limit, step do`
    NumericFor(u8, [Expression; 3], Block),
    /// `for slot, slot + 1 in iterator(table) do`
    GenericFor(u8, TableIterator, Expression, Block),
    Return(Vec<Expression>),
    Break,
}

/// A block and its condition.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Branch {
    pub(super) condition: Expression,
    pub(super) block: Block,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TableIterator {
    Ipairs,
    Pairs,
}

impl TableIterator {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Ipairs => "ipairs",
            Self::Pairs => "pairs",
        }
    }
}

/// The target of an assignment.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Lvalue {
    Variable(Variable),
    /// A table and a key.
    Index(Box<[Expression; 2]>),
}

/// A slot of the function that is `up` levels outside the current one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Variable {
    pub(super) up: u8,
    pub(super) slot: u8,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Expression {
    Nil,
    False,
    True,
    Number(f64),
    String(SharedBytes),
    Keys,
    Argv,
    Variable(Variable),
    /// A table and a key.
    Index(Box<[Self; 2]>),
    Table(Vec<TableField>),
    Unary(UnaryOperator, Box<Self>),
    Binary(BinaryOperator, Box<[Self; 2]>),
    Call(Box<FunctionCall>),
    /// A call in parentheses, which yields only its first result.
    Parenthesized(Box<Self>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnaryOperator {
    Not,
    Negate,
    Length,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BinaryOperator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Concatenate,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    And,
    Or,
}

/// A field of a table constructor. Fields without a key get consecutive indexes.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TableField {
    pub(super) key: Option<Expression>,
    pub(super) value: Expression,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct FunctionCall {
    pub(super) line: u32,
    pub(super) callee: Callee,
    pub(super) arguments: Vec<Expression>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Callee {
    /// A local function that was declared `up` levels outside the current one.
    Function {
        up: u8,
        number: u8,
    },
    Library(Library),
    /// A Redis command. Without a verb, the first argument is its name.
    Command(CallMode, Option<Verb>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallMode {
    /// `redis.call`, which raises an error reply.
    Unprotected,
    /// `redis.pcall`, which returns it.
    Protected,
}

/// A library function. The numbers are stored in the log, so they never change and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Library {
    ToNumber = 1,
    ToString = 2,
    Type = 3,
    Error = 4,
    Unpack = 5,
    ErrorReply = 6,
    StatusReply = 7,
    TableInsert = 8,
    TableRemove = 9,
    TableConcat = 10,
    StringSub = 11,
    StringLength = 12,
    StringLower = 13,
    StringUpper = 14,
    MathFloor = 15,
    MathCeil = 16,
    MathAbs = 17,
    MathMin = 18,
    MathMax = 19,
    ReplicateCommands = 20,
    StringFormat = 21,
}

impl Library {
    pub(super) const ALL: [(Self, &'static str); 21] = [
        (Self::ToNumber, "tonumber"),
        (Self::ToString, "tostring"),
        (Self::Type, "type"),
        (Self::Error, "error"),
        (Self::Unpack, "unpack"),
        (Self::ErrorReply, "redis.error_reply"),
        (Self::StatusReply, "redis.status_reply"),
        (Self::TableInsert, "table.insert"),
        (Self::TableRemove, "table.remove"),
        (Self::TableConcat, "table.concat"),
        (Self::StringSub, "string.sub"),
        (Self::StringLength, "string.len"),
        (Self::StringLower, "string.lower"),
        (Self::StringUpper, "string.upper"),
        (Self::MathFloor, "math.floor"),
        (Self::MathCeil, "math.ceil"),
        (Self::MathAbs, "math.abs"),
        (Self::MathMin, "math.min"),
        (Self::MathMax, "math.max"),
        (Self::ReplicateCommands, "redis.replicate_commands"),
        (Self::StringFormat, "string.format"),
    ];

    /// Looks up a function by its qualified name.
    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(library, _)| *library)
    }

    /// Looks up a function by its number in the log.
    pub(super) fn numbered(number: u8) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(library, _)| *library as u8 == number)
            .map(|(library, _)| *library)
    }

    /// Returns the unqualified name, which error messages use.
    pub(super) fn short_name(self) -> &'static str {
        let found = Self::ALL.iter().find(|(library, _)| *library == self);
        let name = found.map_or("?", |(_, name)| *name);
        name.rsplit('.').next().unwrap_or(name)
    }
}
