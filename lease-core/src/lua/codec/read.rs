//! Decodes and validates a program.

use bytes::Buf as _;

use super::{NotAProgram, OPERATORS, PROGRAM_FORMAT, expression, part, statement};
use crate::limits::{PROGRAM_BYTES_MAX, SCRIPT_DEPTH_MAX, SCRIPT_FUNCTIONS_MAX};
use crate::lua::program::{
    BinaryOperator, Block, Branch, CallMode, Callee, Expression, Function, FunctionCall, Library, Lvalue,
    Program, Statement, StatementKind, TableField, TableIterator, UnaryOperator, Variable,
};
use crate::lua::verb::Verb;
use crate::types::SharedBytes;

/// The parser limits the nesting of blocks and the height of expressions separately.
const DEPTH_MAX: usize = 2 * SCRIPT_DEPTH_MAX;

const TRUNCATED: NotAProgram = NotAProgram::new("truncated input");

pub(super) fn program(bytes: &[u8]) -> Result<Program, NotAProgram> {
    if bytes.len() > PROGRAM_BYTES_MAX {
        return Err(NotAProgram::new("input too large"));
    }
    let mut reader = Reader {
        rest: bytes,
        functions: 0,
        depth: 0,
        loops: 0,
        slots: 0,
    };
    if reader.byte()? != PROGRAM_FORMAT {
        return Err(NotAProgram::new("unsupported format version"));
    }
    reader.functions = reader.count()?;
    if reader.functions == 0 || reader.functions > SCRIPT_FUNCTIONS_MAX {
        return Err(NotAProgram::new("invalid function count"));
    }
    let functions = (0..reader.functions).map(|_| reader.function());
    let functions = functions.collect::<Result<_, _>>()?;
    if !reader.rest.is_empty() {
        return Err(NotAProgram::new("trailing bytes"));
    }
    Ok(Program { functions })
}

struct Reader<'a> {
    rest: &'a [u8],
    functions: usize,
    depth: usize,
    loops: usize,
    /// The frame size of the current function.
    slots: u8,
}

impl Reader<'_> {
    fn byte(&mut self) -> Result<u8, NotAProgram> {
        self.rest.try_get_u8().map_err(|_| TRUNCATED)
    }

    fn u32(&mut self) -> Result<u32, NotAProgram> {
        self.rest.try_get_u32_le().map_err(|_| TRUNCATED)
    }

    /// Reads the length of a list. Each item takes at least a byte, so a false length cannot reserve memory.
    fn count(&mut self) -> Result<usize, NotAProgram> {
        let count = self.u32()? as usize;
        if count > self.rest.len() {
            return Err(TRUNCATED);
        }
        Ok(count)
    }

    fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<T, NotAProgram>,
    ) -> Result<Vec<T>, NotAProgram> {
        let count = self.count()?;
        (0..count).map(|_| read(self)).collect()
    }

    fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, NotAProgram>,
    ) -> Result<T, NotAProgram> {
        if self.depth >= DEPTH_MAX {
            return Err(NotAProgram::new("nested too deeply"));
        }
        self.depth = self.depth.saturating_add(1);
        let result = read(self);
        self.depth = self.depth.saturating_sub(1);
        result
    }

    fn function(&mut self) -> Result<Function, NotAProgram> {
        let (parameters, slots) = (self.byte()?, self.byte()?);
        if parameters > slots {
            return Err(NotAProgram::new("a function has more parameters than slots"));
        }
        self.slots = slots;
        let body = self.block()?;
        Ok(Function {
            parameters,
            slots,
            body,
        })
    }

    fn block(&mut self) -> Result<Block, NotAProgram> {
        self.nested(|reader| reader.list(Self::statement))
    }

    fn loop_body(&mut self) -> Result<Block, NotAProgram> {
        self.loops = self.loops.saturating_add(1);
        let block = self.block()?;
        self.loops = self.loops.saturating_sub(1);
        Ok(block)
    }

    fn statement(&mut self) -> Result<Statement, NotAProgram> {
        let line = self.u32()?;
        let kind = match self.byte()? {
            statement::LOCAL => {
                let (first, count) = (self.byte()?, self.byte()?);
                self.check_slots(first, count)?;
                let values = self.expressions()?;
                StatementKind::Local { first, count, values }
            }
            statement::ASSIGN => StatementKind::Assign(self.list(Self::lvalue)?, self.expressions()?),
            statement::CALL => StatementKind::Call(self.call()?),
            statement::DO => StatementKind::Do(self.block()?),
            statement::IF => {
                StatementKind::If(self.list(|reader| reader.branch(Self::block))?, self.block()?)
            }
            statement::WHILE => StatementKind::While(self.branch(Self::loop_body)?),
            statement::REPEAT => StatementKind::Repeat(self.branch(Self::loop_body)?),
            statement::NUMERIC_FOR => {
                let slot = self.loop_variables(1)?;
                let range = [self.expression()?, self.expression()?, self.expression()?];
                StatementKind::NumericFor(slot, range, self.loop_body()?)
            }
            statement::IPAIRS => self.generic_for(TableIterator::Ipairs)?,
            statement::PAIRS => self.generic_for(TableIterator::Pairs)?,
            statement::RETURN => StatementKind::Return(self.expressions()?),
            statement::BREAK if self.loops > 0 => StatementKind::Break,
            statement::BREAK => return Err(NotAProgram::new("break outside a loop")),
            _ => return Err(NotAProgram::new("unknown statement type")),
        };
        Ok(Statement { line, kind })
    }

    fn branch(&mut self, block: fn(&mut Self) -> Result<Block, NotAProgram>) -> Result<Branch, NotAProgram> {
        let (condition, block) = (self.expression()?, block(self)?);
        Ok(Branch { condition, block })
    }

    fn generic_for(&mut self, iterator: TableIterator) -> Result<StatementKind, NotAProgram> {
        let (slot, table) = (self.loop_variables(2)?, self.expression()?);
        Ok(StatementKind::GenericFor(
            slot,
            iterator,
            table,
            self.loop_body()?,
        ))
    }

    /// Reads the slot of a loop's first variable.
    fn loop_variables(&mut self, count: u8) -> Result<u8, NotAProgram> {
        let first = self.byte()?;
        self.check_slots(first, count).map(|()| first)
    }

    fn check_slots(&self, first: u8, count: u8) -> Result<(), NotAProgram> {
        match first.checked_add(count) {
            Some(end) if end <= self.slots => Ok(()),
            _ => Err(NotAProgram::new("variable outside its frame")),
        }
    }

    fn lvalue(&mut self) -> Result<Lvalue, NotAProgram> {
        match self.byte()? {
            part::VARIABLE => self.variable().map(Lvalue::Variable),
            part::INDEX => self.pair().map(Lvalue::Index),
            _ => Err(NotAProgram::new("unknown assignment target")),
        }
    }

    /// Upvalues are resolved at run time, where a missing one is nil.
    fn variable(&mut self) -> Result<Variable, NotAProgram> {
        let (up, slot) = (self.byte()?, self.byte()?);
        if up == 0 {
            self.check_slots(slot, 1)?;
        }
        Ok(Variable { up, slot })
    }

    fn call(&mut self) -> Result<FunctionCall, NotAProgram> {
        let line = self.u32()?;
        let callee = match self.byte()? {
            part::FUNCTION => {
                let (up, number) = (self.byte()?, self.byte()?);
                if usize::from(number) >= self.functions {
                    return Err(NotAProgram::new("undefined function"));
                }
                Callee::Function { up, number }
            }
            part::LIBRARY => Library::numbered(self.byte()?)
                .map(Callee::Library)
                .ok_or(NotAProgram::new("unknown library function"))?,
            part::COMMAND => Callee::Command(CallMode::Unprotected, Some(self.verb()?)),
            part::PROTECTED_COMMAND => Callee::Command(CallMode::Protected, Some(self.verb()?)),
            part::NAMED_COMMAND => Callee::Command(CallMode::Unprotected, None),
            part::PROTECTED_NAMED_COMMAND => Callee::Command(CallMode::Protected, None),
            _ => return Err(NotAProgram::new("unknown call target")),
        };
        let arguments = self.expressions()?;
        Ok(FunctionCall {
            line,
            callee,
            arguments,
        })
    }

    fn verb(&mut self) -> Result<Verb, NotAProgram> {
        Verb::numbered(self.byte()?).ok_or(NotAProgram::new("unknown command"))
    }

    fn expressions(&mut self) -> Result<Vec<Expression>, NotAProgram> {
        self.list(Self::expression)
    }

    fn expression(&mut self) -> Result<Expression, NotAProgram> {
        self.nested(Self::expression_node)
    }

    fn expression_node(&mut self) -> Result<Expression, NotAProgram> {
        Ok(match self.byte()? {
            expression::NIL => Expression::Nil,
            expression::FALSE => Expression::False,
            expression::TRUE => Expression::True,
            expression::NUMBER => {
                let bits = self.rest.try_get_u64_le().map_err(|_| TRUNCATED)?;
                let number = f64::from_bits(bits);
                if number.is_nan() {
                    return Err(NotAProgram::new("invalid number"));
                }
                Expression::Number(number)
            }
            expression::STRING => Expression::String(self.string()?),
            expression::KEYS => Expression::Keys,
            expression::ARGV => Expression::Argv,
            expression::VARIABLE => Expression::Variable(self.variable()?),
            expression::INDEX => Expression::Index(self.pair()?),
            expression::TABLE => Expression::Table(self.list(Self::table_field)?),
            expression::NOT => Expression::Unary(UnaryOperator::Not, self.operand()?),
            expression::NEGATE => Expression::Unary(UnaryOperator::Negate, self.operand()?),
            expression::LENGTH => Expression::Unary(UnaryOperator::Length, self.operand()?),
            expression::AND => Expression::Binary(BinaryOperator::And, self.pair()?),
            expression::OR => Expression::Binary(BinaryOperator::Or, self.pair()?),
            expression::BINARY => Expression::Binary(self.operator()?, self.pair()?),
            expression::CALL => Expression::Call(Box::new(self.call()?)),
            expression::PARENTHESIZED => Expression::Parenthesized(self.operand()?),
            _ => return Err(NotAProgram::new("unknown expression type")),
        })
    }

    fn string(&mut self) -> Result<SharedBytes, NotAProgram> {
        let count = self.u32()? as usize;
        let (text, rest) = self.rest.split_at_checked(count).ok_or(TRUNCATED)?;
        self.rest = rest;
        Ok(SharedBytes::from(text))
    }

    fn pair(&mut self) -> Result<Box<[Expression; 2]>, NotAProgram> {
        Ok(Box::new([self.expression()?, self.expression()?]))
    }

    fn operand(&mut self) -> Result<Box<Expression>, NotAProgram> {
        self.expression().map(Box::new)
    }

    fn operator(&mut self) -> Result<BinaryOperator, NotAProgram> {
        let number = self.byte()?;
        let found = OPERATORS.iter().find(|(_, known)| *known == number);
        found
            .map(|(operator, _)| *operator)
            .ok_or(NotAProgram::new("unknown operator"))
    }

    fn table_field(&mut self) -> Result<TableField, NotAProgram> {
        let key = match self.byte()? {
            part::POSITIONAL_FIELD => None,
            part::KEYED_FIELD => Some(self.expression()?),
            _ => return Err(NotAProgram::new("unknown table entry type")),
        };
        self.expression().map(|value| TableField { key, value })
    }
}
