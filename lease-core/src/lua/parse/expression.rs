//! Parses expressions.

use super::Parser;
use super::error::LoadError;
use super::lexer::Token;
use super::scope::{Binding, Callable};
use crate::limits::SCRIPT_DEPTH_MAX;
use crate::lua::program::{BinaryOperator, Callee, Expression, FunctionCall, TableField, UnaryOperator};
use crate::lua::verb::Verb;
use crate::types::SharedBytes;
use crate::wire::redis::Spec;

/// An expression and its height. A chain such as `a + b + c` grows without recursion in the parser, so the height has its
/// own limit.
pub(super) struct Tree {
    pub(super) expression: Expression,
    height: usize,
}

/// What precedes a call or an index.
enum Prefix {
    Value(Tree),
    Function(Callable),
}

/// Unary operators bind tighter than every supported binary operator.
const UNARY_PRIORITY: u8 = 8;

impl Tree {
    const fn new(expression: Expression, height: usize) -> Self {
        Self { expression, height }
    }

    fn string(bytes: &[u8]) -> Self {
        Self::new(Expression::String(SharedBytes::from(bytes)), 1)
    }
}

impl Parser {
    pub(super) fn expression(&mut self) -> Result<Tree, LoadError> {
        self.subexpression(0)
    }

    pub(super) fn expressions(&mut self) -> Result<Vec<Expression>, LoadError> {
        Ok(self.trees()?.into_iter().map(|tree| tree.expression).collect())
    }

    fn trees(&mut self) -> Result<Vec<Tree>, LoadError> {
        let first = self.expression()?;
        self.list(first, Self::expression)
    }

    /// Parses operands joined by binary operators whose priority exceeds `limit`.
    fn subexpression(&mut self, limit: u8) -> Result<Tree, LoadError> {
        let mut left = self.nested(Self::operand)?;
        while let Some((operator, left_priority, right_priority)) = self.binary_operator()?
            && left_priority > limit
        {
            self.advance(1);
            let right = self.nested(|parser| parser.subexpression(right_priority))?;
            let height = self.parent_height(left.height.max(right.height))?;
            let operands = Box::new([left.expression, right.expression]);
            left = Tree::new(Expression::Binary(operator, operands), height);
        }
        Ok(left)
    }

    /// If a binary operator is next, returns it with its left and right priorities.
    fn binary_operator(&self) -> Result<Option<(BinaryOperator, u8, u8)>, LoadError> {
        let Token::Reserved(word) = self.peek() else {
            return Ok(None);
        };
        Ok(Some(match *word {
            "or" => (BinaryOperator::Or, 1, 1),
            "and" => (BinaryOperator::And, 2, 2),
            "<" => (BinaryOperator::Less, 3, 3),
            "<=" => (BinaryOperator::LessOrEqual, 3, 3),
            ">" => (BinaryOperator::Greater, 3, 3),
            ">=" => (BinaryOperator::GreaterOrEqual, 3, 3),
            "==" => (BinaryOperator::Equal, 3, 3),
            "~=" => (BinaryOperator::NotEqual, 3, 3),
            ".." => (BinaryOperator::Concatenate, 5, 4),
            "+" => (BinaryOperator::Add, 6, 6),
            "-" => (BinaryOperator::Subtract, 6, 6),
            "*" => (BinaryOperator::Multiply, 7, 7),
            "/" => (BinaryOperator::Divide, 7, 7),
            "%" => (BinaryOperator::Modulo, 7, 7),
            "^" => return Err(self.unsupported("the operator '^'")),
            _ => return Ok(None),
        }))
    }

    fn operand(&mut self) -> Result<Tree, LoadError> {
        let literal = match self.peek() {
            Token::Number(number) => Expression::Number(*number),
            Token::String(text) => Expression::String(SharedBytes::from(text.as_slice())),
            Token::Reserved("nil") => Expression::Nil,
            Token::Reserved("true") => Expression::True,
            Token::Reserved("false") => Expression::False,
            Token::Reserved("not") => return self.unary(UnaryOperator::Not),
            Token::Reserved("-") => return self.unary(UnaryOperator::Negate),
            Token::Reserved("#") => return self.unary(UnaryOperator::Length),
            Token::Reserved("{") => return self.nested(Self::constructor),
            Token::Reserved("function") => return Err(self.unsupported("a function as a value")),
            Token::Reserved("...") => return Err(self.unsupported("'...'")),
            Token::Name(_) | Token::Reserved(_) | Token::Eof => return self.suffixed_expression(),
        };
        self.advance(1);
        Ok(Tree::new(literal, 1))
    }

    fn unary(&mut self, operator: UnaryOperator) -> Result<Tree, LoadError> {
        self.advance(1);
        let operand = self.nested(|parser| parser.subexpression(UNARY_PRIORITY))?;
        let expression = Expression::Unary(operator, Box::new(operand.expression));
        Ok(Tree::new(expression, self.parent_height(operand.height)?))
    }

    /// Parses a prefix and the calls and indexes that follow it.
    pub(super) fn suffixed_expression(&mut self) -> Result<Tree, LoadError> {
        let mut prefix = self.prefix()?;
        loop {
            self.reject_ambiguous_call()?;
            let is_call = match self.peek() {
                Token::Reserved("(" | "{") | Token::String(_) => true,
                Token::Reserved(":") => return Err(self.unsupported("a method call")),
                _ => false,
            };
            prefix = Prefix::Value(match prefix {
                Prefix::Function(function) if is_call => self.call(function)?,
                Prefix::Function(function) => {
                    let construct = format!("{} as a value", function.name());
                    return Err(LoadError::unsupported(construct, self.previous_line()));
                }
                Prefix::Value(_) if is_call => return Err(self.unsupported("an indirect function call")),
                Prefix::Value(table) if self.is(".") || self.is("[") => self.index(table)?,
                Prefix::Value(tree) => return Ok(tree),
            });
        }
    }

    /// A parenthesis on a new line could begin a call or a statement, so Lua rejects it.
    pub(super) fn reject_ambiguous_call(&self) -> Result<(), LoadError> {
        if self.is("(") && self.line() != self.previous_line() {
            return Err(self.unexpected("ambiguous syntax (function call x new statement)"));
        }
        Ok(())
    }

    fn prefix(&mut self) -> Result<Prefix, LoadError> {
        if self.accept("(") {
            let inner = self.expression()?;
            self.expect(")")?;
            let height = self.parent_height(inner.height)?;
            return Ok(Prefix::Value(match inner.expression {
                Expression::Call(_) => {
                    Tree::new(Expression::Parenthesized(Box::new(inner.expression)), height)
                }
                _ => inner,
            }));
        }
        let Token::Name(name) = self.peek() else {
            return Err(self.unexpected("unexpected symbol"));
        };
        let global = match name.as_str() {
            "KEYS" => Some(Expression::Keys),
            "ARGV" => Some(Expression::Argv),
            _ => None,
        };
        if let Some(global) = global.filter(|_| self.scopes.resolve(name).is_none()) {
            self.advance(1);
            return Ok(Prefix::Value(Tree::new(global, 1)));
        }
        Ok(match self.binding()? {
            Binding::Variable(variable) => Prefix::Value(Tree::new(Expression::Variable(variable), 1)),
            Binding::Function(function) => Prefix::Function(function),
        })
    }

    /// Consumes and resolves a local name, or the name of a built-in function such as `redis.call`.
    pub(super) fn binding(&mut self) -> Result<Binding, LoadError> {
        if let Token::Name(name) = self.peek()
            && let Some(binding) = self.scopes.resolve(name)
        {
            self.advance(1);
            return Ok(binding);
        }
        let (name, tokens) = self.global_name();
        let builtin = Callable::builtin(&name).ok_or_else(|| match tokens {
            1 => self.unsupported(format!("the global '{name}'")),
            _ => self.unsupported(name),
        })?;
        self.advance(tokens);
        Ok(Binding::Function(builtin))
    }

    /// Returns the global name that is next, qualified by its library, and its number of tokens.
    pub(super) fn global_name(&self) -> (String, usize) {
        let Token::Name(first) = self.peek() else {
            return (String::new(), 0);
        };
        let is_library = matches!(
            first.as_str(),
            "redis" | "string" | "table" | "math" | "cjson" | "bit" | "os"
        );
        match (self.peek_ahead(1), self.peek_ahead(2)) {
            (Token::Reserved("."), Token::Name(second)) if is_library => (format!("{first}.{second}"), 3),
            _ => (first.clone(), 1),
        }
    }

    fn index(&mut self, table: Tree) -> Result<Tree, LoadError> {
        let key = if self.accept(".") {
            Tree::string(self.name()?.as_bytes())
        } else {
            self.bracketed_key()?
        };
        let height = self.parent_height(table.height.max(key.height))?;
        let operands = Box::new([table.expression, key.expression]);
        Ok(Tree::new(Expression::Index(operands), height))
    }

    fn bracketed_key(&mut self) -> Result<Tree, LoadError> {
        self.expect("[")?;
        let key = self.expression()?;
        self.expect("]").map(|()| key)
    }

    fn call(&mut self, function: Callable) -> Result<Tree, LoadError> {
        let line = self.line();
        let trees = self.nested(Self::arguments)?;
        let height = self.parent_height(trees.iter().map(|tree| tree.height).max().unwrap_or(0))?;
        let mut arguments: Vec<Expression> = trees.into_iter().map(|tree| tree.expression).collect();
        let callee = match function {
            Callable::Callee(Callee::Command(mode, _)) => {
                Callee::Command(mode, take_verb(function.name(), &mut arguments, line)?)
            }
            Callable::Callee(callee) => callee,
            Callable::Iterator(_) => {
                let construct = format!("{} outside of a 'for'", function.name());
                return Err(LoadError::unsupported(construct, line));
            }
        };
        let call = FunctionCall {
            line,
            callee,
            arguments,
        };
        Ok(Tree::new(Expression::Call(Box::new(call)), height))
    }

    fn arguments(&mut self) -> Result<Vec<Tree>, LoadError> {
        if !self.accept("(") {
            // A string or a table constructor needs no parentheses.
            return Ok(vec![self.operand()?]);
        }
        let arguments = if self.is(")") { Vec::new() } else { self.trees()? };
        self.expect(")").map(|()| arguments)
    }

    fn constructor(&mut self) -> Result<Tree, LoadError> {
        self.expect("{")?;
        let (mut fields, mut height) = (Vec::new(), 1);
        while !self.is("}") {
            let key = match (self.peek(), self.peek_ahead(1)) {
                (Token::Name(_), Token::Reserved("=")) => Some(Tree::string(self.name()?.as_bytes())),
                (Token::Reserved("["), _) => Some(self.bracketed_key()?),
                _ => None,
            };
            if key.is_some() {
                self.expect("=")?;
            }
            let value = self.expression()?;
            let tallest = value.height.max(key.as_ref().map_or(0, |key| key.height));
            height = self.parent_height(tallest)?.max(height);
            let (key, value) = (key.map(|key| key.expression), value.expression);
            fields.push(TableField { key, value });
            if !self.accept(",") && !self.accept(";") {
                break;
            }
        }
        self.expect("}")?;
        Ok(Tree::new(Expression::Table(fields), height))
    }

    /// Returns the height of a node from that of its tallest child, within the limit.
    fn parent_height(&self, tallest: usize) -> Result<usize, LoadError> {
        if tallest >= SCRIPT_DEPTH_MAX {
            return Err(self.too_deep());
        }
        Ok(tallest.saturating_add(1))
    }
}

/// Takes the first argument if it is the literal name of a [`Verb`]. Other names are looked up when the script runs.
fn take_verb(how: &str, arguments: &mut Vec<Expression>, line: u32) -> Result<Option<Verb>, LoadError> {
    let Some(Expression::String(name)) = arguments.first() else {
        return Ok(None);
    };
    let verb = Verb::named(name.as_slice());
    let is = |known: &[u8]| name.as_slice().eq_ignore_ascii_case(known);
    if verb.is_some() {
        arguments.remove(0);
    } else if Spec::named(name.as_slice()).is_none() && !is(b"time") && !is(b"keys") {
        let shown: String = name.to_string().chars().take(super::NEAR_CHARS_MAX).collect();
        return Err(LoadError::unsupported(format!("{how} of '{shown}'"), line));
    }
    Ok(verb)
}
