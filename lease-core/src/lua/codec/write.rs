//! Encodes a program.

use bytes::BufMut as _;

use super::{OPERATORS, PROGRAM_FORMAT, expression, part, statement};
use crate::lua::program::{
    BinaryOperator, Block, Branch, CallMode, Callee, Expression, FunctionCall, Library, Lvalue, Program,
    Statement, StatementKind, TableField, TableIterator, UnaryOperator,
};
use crate::types::MachineVersion;
use crate::wire::redis::Spec;

/// Returns the encoding, and the first state machine version that can run it.
pub(super) fn program(program: &Program) -> (Vec<u8>, MachineVersion) {
    let (bytes, since) = (vec![PROGRAM_FORMAT], MachineVersion::FIRST);
    let mut writer = Writer { bytes, since };
    writer.list(&program.functions, |writer, function| {
        writer
            .put([function.parameters, function.slots])
            .block(&function.body)
    });
    (writer.bytes, writer.since)
}

struct Writer {
    bytes: Vec<u8>,
    since: MachineVersion,
}

impl Writer {
    fn put(&mut self, bytes: impl AsRef<[u8]>) -> &mut Self {
        self.bytes.put_slice(bytes.as_ref());
        self
    }

    fn needs(&mut self, version: MachineVersion) -> &mut Self {
        self.since = self.since.max(version);
        self
    }

    /// The size of the source is limited, so every count fits in 32 bits.
    fn count(&mut self, count: usize) -> &mut Self {
        self.put(u32::try_from(count).unwrap_or(u32::MAX).to_le_bytes())
    }

    fn list<T>(&mut self, items: &[T], write: for<'w> fn(&'w mut Self, &T) -> &'w mut Self) -> &mut Self {
        items.iter().fold(self.count(items.len()), write)
    }

    fn block(&mut self, block: &Block) -> &mut Self {
        self.list(block, Self::statement)
    }

    fn statement(&mut self, Statement { line, kind }: &Statement) -> &mut Self {
        self.put(line.to_le_bytes());
        match kind {
            StatementKind::Local { first, count, values } => self
                .put([statement::LOCAL, *first, *count])
                .list(values, Self::expression),
            StatementKind::Assign(targets, values) => {
                self.put([statement::ASSIGN]).list(targets, Self::lvalue);
                self.list(values, Self::expression)
            }
            StatementKind::Call(call) => self.put([statement::CALL]).call(call),
            StatementKind::Do(block) => self.put([statement::DO]).block(block),
            StatementKind::If(branches, otherwise) => self
                .put([statement::IF])
                .list(branches, Self::branch)
                .block(otherwise),
            StatementKind::While(branch) => self.put([statement::WHILE]).branch(branch),
            StatementKind::Repeat(branch) => self.put([statement::REPEAT]).branch(branch),
            StatementKind::NumericFor(slot, range, block) => self
                .put([statement::NUMERIC_FOR, *slot])
                .operands(range)
                .block(block),
            StatementKind::GenericFor(slot, iterator, table, block) => {
                match iterator {
                    TableIterator::Ipairs => self.put([statement::IPAIRS]),
                    TableIterator::Pairs => self.needs(MachineVersion::COLLECTIONS).put([statement::PAIRS]),
                };
                self.put([*slot]).expression(table).block(block)
            }
            StatementKind::Return(values) => self.put([statement::RETURN]).list(values, Self::expression),
            StatementKind::Break => self.put([statement::BREAK]),
        }
    }

    fn branch(&mut self, Branch { condition, block }: &Branch) -> &mut Self {
        self.expression(condition).block(block)
    }

    fn lvalue(&mut self, lvalue: &Lvalue) -> &mut Self {
        match lvalue {
            Lvalue::Variable(variable) => self.put([part::VARIABLE, variable.up, variable.slot]),
            Lvalue::Index(operands) => self.put([part::INDEX]).operands(operands),
        }
    }

    fn call(&mut self, call: &FunctionCall) -> &mut Self {
        self.needs(match (call.callee, call.arguments.first()) {
            (Callee::Library(Library::StringFormat), _) => MachineVersion::SCALED_BUDGETS,
            (Callee::Command(_, None), Some(Expression::String(name))) => {
                let since = Spec::named(name.as_slice()).map_or(MachineVersion::FIRST, Spec::since);
                since.max(MachineVersion::COLLECTIONS)
            }
            (Callee::Command(_, None) | Callee::Library(Library::ReplicateCommands), _) => {
                MachineVersion::COLLECTIONS
            }
            _ => MachineVersion::FIRST,
        });
        self.put(call.line.to_le_bytes());
        match call.callee {
            Callee::Function { up, number } => self.put([part::FUNCTION, up, number]),
            Callee::Library(library) => self.put([part::LIBRARY, library as u8]),
            Callee::Command(CallMode::Unprotected, Some(verb)) => self.put([part::COMMAND, verb.number()]),
            Callee::Command(CallMode::Protected, Some(verb)) => {
                self.put([part::PROTECTED_COMMAND, verb.number()])
            }
            Callee::Command(CallMode::Unprotected, None) => self.put([part::NAMED_COMMAND]),
            Callee::Command(CallMode::Protected, None) => self.put([part::PROTECTED_NAMED_COMMAND]),
        };
        self.list(&call.arguments, Self::expression)
    }

    /// Writes a fixed number of expressions, without a count.
    fn operands<const N: usize>(&mut self, operands: &[Expression; N]) -> &mut Self {
        operands.iter().fold(self, Self::expression)
    }

    fn expression(&mut self, node: &Expression) -> &mut Self {
        match node {
            Expression::Nil => self.put([expression::NIL]),
            Expression::False => self.put([expression::FALSE]),
            Expression::True => self.put([expression::TRUE]),
            Expression::Number(number) => self.put([expression::NUMBER]).put(number.to_le_bytes()),
            Expression::String(text) => self
                .put([expression::STRING])
                .count(text.len())
                .put(text.as_slice()),
            Expression::Keys => self.put([expression::KEYS]),
            Expression::Argv => self.put([expression::ARGV]),
            Expression::Variable(variable) => self.put([expression::VARIABLE, variable.up, variable.slot]),
            Expression::Index(operands) => self.put([expression::INDEX]).operands(operands),
            Expression::Table(fields) => self.put([expression::TABLE]).list(fields, Self::table_field),
            Expression::Unary(operator, operand) => {
                let tag = match operator {
                    UnaryOperator::Not => expression::NOT,
                    UnaryOperator::Negate => expression::NEGATE,
                    UnaryOperator::Length => expression::LENGTH,
                };
                self.put([tag]).expression(operand)
            }
            Expression::Binary(BinaryOperator::And, operands) => {
                self.put([expression::AND]).operands(operands)
            }
            Expression::Binary(BinaryOperator::Or, operands) => self.put([expression::OR]).operands(operands),
            Expression::Binary(operator, operands) => {
                let found = OPERATORS.iter().find(|(known, _)| known == operator);
                let number = found.map_or(0, |(_, number)| *number);
                self.put([expression::BINARY, number]).operands(operands)
            }
            Expression::Call(call) => self.put([expression::CALL]).call(call),
            Expression::Parenthesized(call) => self.put([expression::PARENTHESIZED]).expression(call),
        }
    }

    fn table_field(&mut self, TableField { key, value }: &TableField) -> &mut Self {
        match key {
            None => self.put([part::POSITIONAL_FIELD]).expression(value),
            Some(key) => self.put([part::KEYED_FIELD]).expression(key).expression(value),
        }
    }
}
