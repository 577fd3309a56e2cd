//! The encoding of a program in the log and in snapshots.
//!
//! A format byte is followed by the functions, and each node is a tag followed by its children. Tags never change and are
//! never reused. The decoder limits depth and size, and rejects what the parser could not have produced, such as a variable
//! outside its frame, an undefined function or a `break` outside a loop.

mod read;
mod write;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use thiserror::Error;

use super::program::{BinaryOperator, Program};
use crate::types::MachineVersion;
use crate::types::SharedBytes;

/// The format that this build writes and reads.
pub const PROGRAM_FORMAT: u8 = 1;

/// The bytes are not a compiled script that this build supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid compiled script: {what}")]
pub struct NotAProgram {
    what: &'static str,
}

impl NotAProgram {
    const fn new(what: &'static str) -> Self {
        Self { what }
    }
}

impl Program {
    /// Encodes the program.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        write::program(self).0
    }

    /// Returns the first state machine version that can decode and run the program.
    #[must_use]
    pub fn since(&self) -> MachineVersion {
        write::program(self).1
    }

    /// Decodes the output of [`Program::to_bytes`].
    ///
    /// # Errors
    /// [`NotAProgram`] for anything else.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, NotAProgram> {
        read::program(bytes)
    }
}

impl Serialize for Program {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.to_bytes())
    }
}

impl<'de> Deserialize<'de> for Program {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = SharedBytes::deserialize(deserializer)?;
        Self::from_bytes(bytes.as_slice()).map_err(de::Error::custom)
    }
}

/// Tags of statements.
mod statement {
    pub(super) const LOCAL: u8 = 1;
    pub(super) const ASSIGN: u8 = 2;
    pub(super) const CALL: u8 = 3;
    pub(super) const DO: u8 = 4;
    pub(super) const IF: u8 = 5;
    pub(super) const WHILE: u8 = 6;
    pub(super) const REPEAT: u8 = 7;
    pub(super) const NUMERIC_FOR: u8 = 8;
    pub(super) const IPAIRS: u8 = 9;
    pub(super) const RETURN: u8 = 10;
    pub(super) const BREAK: u8 = 11;
    pub(super) const PAIRS: u8 = 12;
}

/// Tags of lvalues, table fields and callees.
mod part {
    pub(super) const VARIABLE: u8 = 1;
    pub(super) const INDEX: u8 = 2;
    pub(super) const POSITIONAL_FIELD: u8 = 3;
    pub(super) const KEYED_FIELD: u8 = 4;
    pub(super) const FUNCTION: u8 = 5;
    pub(super) const LIBRARY: u8 = 6;
    pub(super) const COMMAND: u8 = 7;
    pub(super) const PROTECTED_COMMAND: u8 = 8;
    pub(super) const NAMED_COMMAND: u8 = 9;
    pub(super) const PROTECTED_NAMED_COMMAND: u8 = 10;
}

/// Tags of expressions.
mod expression {
    pub(super) const NIL: u8 = 1;
    pub(super) const FALSE: u8 = 2;
    pub(super) const TRUE: u8 = 3;
    pub(super) const NUMBER: u8 = 4;
    pub(super) const STRING: u8 = 5;
    pub(super) const KEYS: u8 = 6;
    pub(super) const ARGV: u8 = 7;
    pub(super) const VARIABLE: u8 = 8;
    pub(super) const INDEX: u8 = 9;
    pub(super) const TABLE: u8 = 10;
    pub(super) const NOT: u8 = 11;
    pub(super) const NEGATE: u8 = 12;
    pub(super) const LENGTH: u8 = 13;
    pub(super) const AND: u8 = 14;
    pub(super) const OR: u8 = 15;
    pub(super) const BINARY: u8 = 16;
    pub(super) const CALL: u8 = 17;
    pub(super) const PARENTHESIZED: u8 = 18;
}

/// The operator numbers that follow [`expression::BINARY`]. `and` and `or` have their own tags.
const OPERATORS: [(BinaryOperator, u8); 12] = [
    (BinaryOperator::Add, 1),
    (BinaryOperator::Subtract, 2),
    (BinaryOperator::Multiply, 3),
    (BinaryOperator::Divide, 4),
    (BinaryOperator::Modulo, 5),
    (BinaryOperator::Concatenate, 6),
    (BinaryOperator::Equal, 7),
    (BinaryOperator::NotEqual, 8),
    (BinaryOperator::Less, 9),
    (BinaryOperator::LessOrEqual, 10),
    (BinaryOperator::Greater, 11),
    (BinaryOperator::GreaterOrEqual, 12),
];
