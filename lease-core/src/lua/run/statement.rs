//! Executes statements.

use super::value::{TableId, Value};
use super::{Eval, Host, Interpreter, raise};
use crate::lua::number;
use crate::lua::program::{
    Block, Branch, Expression, Lvalue, Statement, StatementKind, TableIterator, Variable,
};

/// How a block ended.
pub(super) enum Flow {
    Next,
    Break,
    Return(Vec<Value>),
}

/// An lvalue whose table and key are evaluated.
enum Target {
    Variable(Variable),
    Index(Value, Value),
}

impl<H: Host> Interpreter<'_, H> {
    pub(super) fn block(&mut self, block: &Block) -> Eval<Flow> {
        self.nested(|interpreter| {
            for Statement { line, kind } in block {
                interpreter.budget.charge_steps(1)?;
                interpreter.line = *line;
                match interpreter.statement(kind)? {
                    Flow::Next => {}
                    ended => return Ok(ended),
                }
            }
            Ok(Flow::Next)
        })
    }

    fn statement(&mut self, kind: &StatementKind) -> Eval<Flow> {
        match kind {
            StatementKind::Local { first, count, values } => {
                let values = self
                    .evaluate_list(values)?
                    .into_iter()
                    .chain(std::iter::repeat(Value::Nil));
                self.set_locals(*first, values.take(usize::from(*count)));
                Ok(Flow::Next)
            }
            StatementKind::Assign(targets, values) => self.assign(targets, values).map(|()| Flow::Next),
            StatementKind::Call(call) => self.call(call).map(|_| Flow::Next),
            StatementKind::Do(block) => self.block(block),
            StatementKind::If(branches, otherwise) => self.if_statement(branches, otherwise),
            StatementKind::While(branch) => self.while_loop(branch),
            StatementKind::Repeat(branch) => self.repeat_loop(branch),
            StatementKind::NumericFor(slot, range, block) => self.numeric_for(*slot, range, block),
            StatementKind::GenericFor(slot, iterator, table, block) => {
                match (iterator, self.evaluate(table)?) {
                    (TableIterator::Ipairs, Value::Table(table)) => self.ipairs(*slot, table, block),
                    (TableIterator::Pairs, Value::Table(table)) => self.pairs(*slot, table, block),
                    (_, other) => {
                        let (function, found) = (iterator.name(), other.type_name());
                        raise(format_args!(
                            "bad argument #1 to '{function}' (table expected, got {found})"
                        ))
                    }
                }
            }
            StatementKind::Return(values) => self.evaluate_list(values).map(Flow::Return),
            StatementKind::Break => Ok(Flow::Break),
        }
    }

    /// Stores values in consecutive slots of the current frame.
    fn set_locals(&mut self, first: u8, values: impl IntoIterator<Item = Value>) {
        for (slot, value) in (first..=u8::MAX).zip(values) {
            self.set_variable(Variable { up: 0, slot }, value);
        }
    }

    /// As in Lua, all targets and values are evaluated first, and then assigned from right to left.
    fn assign(&mut self, lvalues: &[Lvalue], values: &[Expression]) -> Eval<()> {
        let mut targets = Vec::new();
        for lvalue in lvalues {
            targets.push(match lvalue {
                Lvalue::Variable(variable) => Target::Variable(*variable),
                Lvalue::Index(operands) => {
                    let [table, key] = operands.as_ref();
                    Target::Index(self.evaluate(table)?, self.evaluate(key)?)
                }
            });
        }
        let mut values = self.evaluate_list(values)?;
        values.resize_with(targets.len(), || Value::Nil);
        for (target, value) in targets.into_iter().zip(values).rev() {
            match target {
                Target::Variable(variable) => self.set_variable(variable, value),
                Target::Index(Value::Table(table), key) => {
                    self.budget.charge_scan(key.len())?;
                    self.tables[table].set(&key, value, &mut self.budget)?;
                }
                Target::Index(other, _) => return other.type_error("index"),
            }
        }
        Ok(())
    }

    fn if_statement(&mut self, branches: &[Branch], otherwise: &Block) -> Eval<Flow> {
        for Branch { condition, block } in branches {
            if self.evaluate(condition)?.is_true() {
                return self.block(block);
            }
        }
        self.block(otherwise)
    }

    /// Runs one iteration. If that ends the loop, returns how the loop statement ends.
    fn loop_body(&mut self, block: &Block) -> Eval<Option<Flow>> {
        Ok(match self.block(block)? {
            Flow::Next => None,
            Flow::Break => Some(Flow::Next),
            returned @ Flow::Return(_) => Some(returned),
        })
    }

    fn while_loop(&mut self, Branch { condition, block }: &Branch) -> Eval<Flow> {
        while self.evaluate(condition)?.is_true() {
            if let Some(flow) = self.loop_body(block)? {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    fn repeat_loop(&mut self, Branch { condition, block }: &Branch) -> Eval<Flow> {
        loop {
            if let Some(flow) = self.loop_body(block)? {
                return Ok(flow);
            }
            if self.evaluate(condition)?.is_true() {
                return Ok(Flow::Next);
            }
        }
    }

    fn numeric_for(&mut self, slot: u8, [start, limit, step]: &[Expression; 3], block: &Block) -> Eval<Flow> {
        // All three are evaluated before any is checked.
        let (start, limit, step) = (self.evaluate(start)?, self.evaluate(limit)?, self.evaluate(step)?);
        let number = |value: Value, what: &str| match value.to_number() {
            Some(number) => Ok(number),
            None => raise(format_args!("'for' {what} must be a number")),
        };
        let mut counter = number(start, "initial value")?;
        let (limit, step) = (number(limit, "limit")?, number(step, "step")?);
        let is_in_range = |counter: f64| {
            if step > 0.0 {
                counter <= limit
            } else {
                limit <= counter
            }
        };
        while is_in_range(counter) {
            self.budget.charge_steps(1)?;
            self.set_locals(slot, [Value::Number(counter)]);
            if let Some(flow) = self.loop_body(block)? {
                return Ok(flow);
            }
            counter += step;
        }
        Ok(Flow::Next)
    }

    /// As in Lua, the loop may change or clear fields. Fields that it adds are not visited.
    fn pairs(&mut self, slot: u8, table: TableId, block: &Block) -> Eval<Flow> {
        let keys = self.tables[table].keys();
        self.budget.charge_steps(keys.len())?;
        for key in keys {
            self.budget.charge_scan(key.len())?;
            let value = self.tables[table].get(&key);
            if value.is_nil() {
                continue;
            }
            self.set_locals(slot, [key, value]);
            if let Some(flow) = self.loop_body(block)? {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    fn ipairs(&mut self, slot: u8, table: TableId, block: &Block) -> Eval<Flow> {
        for index in 1.. {
            let value = self.tables[table].at(index);
            if value.is_nil() {
                break;
            }
            self.budget.charge_steps(1)?;
            self.set_locals(slot, [Value::Number(number::from_count(index)), value]);
            if let Some(flow) = self.loop_body(block)? {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }
}
