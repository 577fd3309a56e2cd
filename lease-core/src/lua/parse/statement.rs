//! Parses statements.

use super::Parser;
use super::error::LoadError;
use super::lexer::Token;
use super::scope::{Binding, Callable};
use crate::lua::program::{Block, Branch, Callee, Expression, Lvalue, Statement, StatementKind};

impl Parser {
    /// Parses a block in a new scope.
    pub(super) fn block(&mut self) -> Result<Block, LoadError> {
        let mark = self.scopes.mark();
        let block = self.nested(Self::statements);
        self.scopes.leave_block(mark);
        block
    }

    /// Parses statements up to the end of a block, and leaves their variables in scope.
    fn statements(&mut self) -> Result<Block, LoadError> {
        let (mut block, mut is_last) = (Block::new(), false);
        while !is_last && !self.is_block_end() {
            is_last = self.is("return") || self.is("break");
            let line = self.line();
            block.extend(self.statement()?.map(|kind| Statement { line, kind }));
            self.accept(";");
        }
        Ok(block)
    }

    fn is_block_end(&self) -> bool {
        matches!(
            self.peek(),
            Token::Eof | Token::Reserved("end" | "else" | "elseif" | "until")
        )
    }

    /// Returns `None` for the declaration of a function or an alias, which does nothing at run time.
    fn statement(&mut self) -> Result<Option<StatementKind>, LoadError> {
        let parse: fn(&mut Self) -> Result<StatementKind, LoadError> = match self.peek() {
            Token::Reserved("local") => return self.local(),
            Token::Reserved("if") => Self::if_statement,
            Token::Reserved("for") => Self::for_statement,
            Token::Reserved("while") => Self::while_statement,
            Token::Reserved("repeat") => Self::repeat_statement,
            Token::Reserved("do") => Self::do_statement,
            Token::Reserved("return") => Self::return_statement,
            Token::Reserved("break") if self.scopes.function.loops > 0 => |_| Ok(StatementKind::Break),
            Token::Reserved("break") => return Err(self.unexpected("no loop to break")),
            Token::Reserved("function") => return Err(self.unsupported("a global function")),
            _ => return self.assignment_or_call().map(Some),
        };
        self.advance(1);
        parse(self).map(Some)
    }

    fn do_statement(&mut self) -> Result<StatementKind, LoadError> {
        let block = self.block()?;
        self.expect("end")?;
        Ok(StatementKind::Do(block))
    }

    fn return_statement(&mut self) -> Result<StatementKind, LoadError> {
        if self.is_block_end() || self.is(";") {
            return Ok(StatementKind::Return(Vec::new()));
        }
        self.expressions().map(StatementKind::Return)
    }

    fn assignment_or_call(&mut self) -> Result<StatementKind, LoadError> {
        let first = match (self.target()?, self.is("=") || self.is(",")) {
            (target, true) => self.lvalue(target)?,
            (Expression::Call(call), false) => return Ok(StatementKind::Call(*call)),
            (_, false) => return Err(self.unexpected("syntax error")),
        };
        let targets = self.list(first, |parser| {
            parser.target().and_then(|target| parser.lvalue(target))
        })?;
        self.expect("=")?;
        Ok(StatementKind::Assign(targets, self.expressions()?))
    }

    /// Parses an expression that may be assigned to. Of all names, only local variables can be.
    fn target(&mut self) -> Result<Expression, LoadError> {
        if let (Token::Name(name), Token::Reserved("=" | ",")) = (self.peek(), self.peek_ahead(1))
            && !matches!(self.scopes.resolve(name), Some(Binding::Variable(_)))
        {
            return Err(self.unsupported(format!("assignment to '{name}', which is not a local variable")));
        }
        Ok(self.suffixed_expression()?.expression)
    }

    fn lvalue(&self, target: Expression) -> Result<Lvalue, LoadError> {
        match target {
            Expression::Variable(variable) => Ok(Lvalue::Variable(variable)),
            Expression::Index(operands) => Ok(Lvalue::Index(operands)),
            _ => Err(self.unexpected("syntax error")),
        }
    }

    fn local(&mut self) -> Result<Option<StatementKind>, LoadError> {
        self.expect("local")?;
        let function = |number| Binding::Function(Callable::Callee(Callee::Function { up: 0, number }));
        // `local function f` is in scope in its own body, and `local f = function` is not.
        if self.accept("function") {
            let (name, number) = (self.name()?, self.reserve_function()?);
            self.scopes.declare(name, function(number));
            return self.function_body(number).map(|()| None);
        }
        let first = self.name()?;
        let names = self.list(first, Self::name)?;
        let mut values = Vec::new();
        if self.accept("=") {
            if let [name] = names.as_slice() {
                if self.accept("function") {
                    let number = self.reserve_function()?;
                    self.function_body(number)?;
                    self.scopes.declare(name.clone(), function(number));
                    return Ok(None);
                }
                if let Some(builtin) = self.alias() {
                    self.scopes.declare(name.clone(), Binding::Function(builtin));
                    return Ok(None);
                }
            }
            values = self.expressions()?;
        }
        // The names come into scope after the values.
        let count = u8::try_from(names.len()).unwrap_or(u8::MAX);
        let first = self.declare_variables(names)?;
        Ok(Some(StatementKind::Local { first, count, values }))
    }

    /// Consumes the name of a built-in function, if that is all that follows `local name =`.
    fn alias(&mut self) -> Option<Callable> {
        if !matches!(self.peek(), Token::Name(name) if self.scopes.resolve(name).is_none()) {
            return None;
        }
        let (name, tokens) = self.global_name();
        let builtin = Callable::builtin(&name)?;
        let continues = match self.peek_ahead(tokens) {
            Token::String(_) => true,
            Token::Reserved(word) => !matches!(
                *word,
                ";" | "local" | "if" | "for" | "while" | "repeat" | "do" | "return" | "break" | "end"
            ),
            Token::Name(_) | Token::Number(_) | Token::Eof => false,
        };
        if continues {
            return None;
        }
        self.advance(tokens);
        Some(builtin)
    }

    fn function_body(&mut self, number: u8) -> Result<(), LoadError> {
        let mark = self.scopes.enter_function();
        self.expect("(")?;
        while !self.is(")") {
            let parameter = self.name()?;
            self.declare_variables([parameter])?;
            if !self.accept(",") {
                break;
            }
        }
        self.expect(")")?;
        let parameters = self.scopes.function.slots;
        let body = self.block()?;
        self.expect("end")?;
        self.finish_function(number, parameters, body);
        self.scopes.leave_function(mark);
        Ok(())
    }

    /// Declares variables in consecutive slots, and returns the first slot.
    fn declare_variables(&mut self, names: impl IntoIterator<Item = String>) -> Result<u8, LoadError> {
        let slots: Option<Vec<u8>> = names
            .into_iter()
            .map(|name| self.scopes.declare_variable(name))
            .collect();
        let first = slots.and_then(|slots| slots.first().copied());
        first.ok_or_else(|| self.unexpected("too many local variables"))
    }

    fn if_statement(&mut self) -> Result<StatementKind, LoadError> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.accept("elseif") {
            let condition = self.expression()?.expression;
            self.expect("then")?;
            let block = self.block()?;
            branches.push(Branch { condition, block });
        }
        let otherwise = if self.accept("else") {
            self.block()?
        } else {
            Block::new()
        };
        self.expect("end")?;
        Ok(StatementKind::If(branches, otherwise))
    }

    fn while_statement(&mut self) -> Result<StatementKind, LoadError> {
        let condition = self.expression()?.expression;
        self.expect("do")?;
        let mark = self.scopes.mark();
        let block = self.loop_body("end")?;
        self.scopes.leave_block(mark);
        Ok(StatementKind::While(Branch { condition, block }))
    }

    fn repeat_statement(&mut self) -> Result<StatementKind, LoadError> {
        let mark = self.scopes.mark();
        let block = self.loop_body("until")?;
        let condition = self.expression()?.expression;
        self.scopes.leave_block(mark);
        Ok(StatementKind::Repeat(Branch { condition, block }))
    }

    /// Parses the statements of a loop and its closing keyword. The caller ends the scope.
    fn loop_body(&mut self, closing: &'static str) -> Result<Block, LoadError> {
        let outer = self.scopes.function.loops;
        self.scopes.function.loops = outer.saturating_add(1);
        let block = self.nested(Self::statements)?;
        self.scopes.function.loops = outer;
        self.expect(closing).map(|()| block)
    }

    fn for_statement(&mut self) -> Result<StatementKind, LoadError> {
        let (first, mark) = (self.name()?, self.scopes.mark());
        let statement = if self.accept("=") {
            self.numeric_for(first)
        } else {
            self.generic_for(first)
        };
        self.scopes.leave_block(mark);
        statement
    }

    fn numeric_for(&mut self, name: String) -> Result<StatementKind, LoadError> {
        let start = self.expression()?.expression;
        self.expect(",")?;
        let limit = self.expression()?.expression;
        let step = if self.accept(",") {
            self.expression()?.expression
        } else {
            Expression::Number(1.0)
        };
        self.expect("do")?;
        let (slot, block) = (self.declare_variables([name])?, self.loop_body("end")?);
        Ok(StatementKind::NumericFor(slot, [start, limit, step], block))
    }

    fn generic_for(&mut self, first: String) -> Result<StatementKind, LoadError> {
        let mut names = self.list(first, Self::name)?;
        self.expect("in")?;
        let line = self.line();
        let unsupported = || LoadError::unsupported("a 'for' iterator other than ipairs or pairs", line);
        let binding = self.binding()?;
        self.reject_ambiguous_call()?;
        let Binding::Function(Callable::Iterator(iterator)) = binding else {
            return Err(unsupported());
        };
        if names.len() > 2 || !self.accept("(") || self.is(")") {
            return Err(unsupported());
        }
        let table = self.expression()?.expression;
        // Lua also accepts more arguments, or a longer expression that begins with this call.
        if self.is(",") {
            return Err(unsupported());
        }
        self.expect(")")?;
        if !self.accept("do") {
            return Err(unsupported());
        }
        // The value has a slot even if it has no name.
        names.resize(2, String::new());
        let (slot, block) = (self.declare_variables(names)?, self.loop_body("end")?);
        Ok(StatementKind::GenericFor(slot, iterator, table, block))
    }
}
