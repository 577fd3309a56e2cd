//! Compiles Lua source into a [`Program`], or reports the invalid or unsupported construct and its line.
//!
//! This is a recursive descent parser for Lua 5.1, with limited depth. It rejects every construct outside the supported
//! subset, so a script that compiles means the same as in Redis.

mod error;
mod expression;
mod lexer;
mod scope;
mod statement;

pub use error::LoadError;

use self::lexer::{Lexeme, Token, tokenize};
use self::scope::Scopes;
use super::program::{Block, Function, Program};
use crate::limits::{PROGRAM_BYTES_MAX, SCRIPT_DEPTH_MAX, SCRIPT_FUNCTIONS_MAX, SCRIPT_TEXT_BYTES_MAX};

impl Program {
    /// Compiles a script.
    ///
    /// # Errors
    /// [`LoadError`] with the invalid or unsupported construct and its line.
    pub fn parse(text: &[u8]) -> Result<Self, LoadError> {
        if text.len() > SCRIPT_TEXT_BYTES_MAX {
            return Err(LoadError::TooLarge {
                what: "bytes of text",
                found: text.len(),
                max: SCRIPT_TEXT_BYTES_MAX,
            });
        }
        let mut parser = Parser {
            tokens: tokenize(text)?,
            position: 0,
            scopes: Scopes::default(),
            functions: Vec::new(),
            depth: 0,
        };
        let main = parser.reserve_function()?;
        let body = parser.block()?;
        if parser.peek() != &Token::Eof {
            return Err(parser.unexpected("'<eof>' expected"));
        }
        parser.finish_function(main, 0, body);
        let program = Self {
            functions: parser.functions,
        };
        let found = program.to_bytes().len();
        if found > PROGRAM_BYTES_MAX {
            return Err(LoadError::TooLarge {
                what: "bytes of program",
                found,
                max: PROGRAM_BYTES_MAX,
            });
        }
        Ok(program)
    }
}

struct Parser {
    tokens: Vec<Lexeme>,
    position: usize,
    scopes: Scopes,
    functions: Vec<Function>,
    /// The current nesting of blocks and expressions.
    depth: usize,
}

impl Parser {
    fn peek(&self) -> &Token {
        self.peek_ahead(0)
    }

    fn peek_ahead(&self, tokens: usize) -> &Token {
        let lexeme = self.tokens.get(self.position.saturating_add(tokens));
        lexeme.map_or(&Token::Eof, |lexeme| &lexeme.token)
    }

    fn line(&self) -> u32 {
        let lexeme = self.tokens.get(self.position).or(self.tokens.last());
        lexeme.map_or(1, |lexeme| lexeme.line)
    }

    /// Returns the line of the previous token.
    fn previous_line(&self) -> u32 {
        let lexeme = self.position.checked_sub(1).and_then(|at| self.tokens.get(at));
        lexeme.map_or(1, |lexeme| lexeme.line)
    }

    fn is(&self, word: &'static str) -> bool {
        self.peek() == &Token::Reserved(word)
    }

    fn advance(&mut self, tokens: usize) {
        self.position = self.position.saturating_add(tokens);
    }

    /// Consumes the next token if it is this keyword or symbol.
    fn accept(&mut self, word: &'static str) -> bool {
        let found = self.is(word);
        self.advance(found.into());
        found
    }

    fn expect(&mut self, word: &'static str) -> Result<(), LoadError> {
        if self.accept(word) {
            Ok(())
        } else {
            Err(self.unexpected(&format!("'{word}' expected")))
        }
    }

    /// Parses the items that follow `first` in a comma-separated list.
    fn list<T>(
        &mut self,
        first: T,
        item: fn(&mut Self) -> Result<T, LoadError>,
    ) -> Result<Vec<T>, LoadError> {
        let mut items = vec![first];
        while self.accept(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn name(&mut self) -> Result<String, LoadError> {
        if let Token::Name(name) = self.peek() {
            let name = name.clone();
            self.advance(1);
            return Ok(name);
        }
        if self.is("...") {
            return Err(self.unsupported("'...'"));
        }
        Err(self.unexpected("<name> expected"))
    }

    /// Returns a syntax error in Lua's format, which quotes the next token.
    fn unexpected(&self, what: &str) -> LoadError {
        let near = match self.peek() {
            Token::Name(name) => name.clone(),
            Token::String(text) => text.escape_ascii().to_string(),
            Token::Number(number) => super::number::to_string(*number),
            Token::Reserved(word) => (*word).to_owned(),
            Token::Eof => "<eof>".to_owned(),
        };
        let near: String = near.chars().take(NEAR_CHARS_MAX).collect();
        LoadError::Syntax {
            what: format!("{what} near '{near}'"),
            line: self.line(),
        }
    }

    fn unsupported(&self, construct: impl Into<String>) -> LoadError {
        LoadError::unsupported(construct, self.line())
    }

    /// Parses a recursive construct, within the depth limit.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, LoadError>) -> Result<T, LoadError> {
        if self.depth >= SCRIPT_DEPTH_MAX {
            return Err(self.too_deep());
        }
        self.depth = self.depth.saturating_add(1);
        let result = read(self);
        self.depth = self.depth.saturating_sub(1);
        result
    }

    fn too_deep(&self) -> LoadError {
        self.unsupported(format!("more than {SCRIPT_DEPTH_MAX} levels of nesting"))
    }

    /// Assigns a number to a function before its body is parsed.
    fn reserve_function(&mut self) -> Result<u8, LoadError> {
        let number = self.functions.len();
        if number >= SCRIPT_FUNCTIONS_MAX {
            return Err(self.unsupported(format!("more than {SCRIPT_FUNCTIONS_MAX} functions")));
        }
        self.functions.push(Function::default());
        u8::try_from(number).map_err(|_| self.too_deep())
    }

    /// Stores the current function.
    fn finish_function(&mut self, number: u8, parameters: u8, body: Block) {
        if let Some(function) = self.functions.get_mut(usize::from(number)) {
            (function.parameters, function.slots) = (parameters, self.scopes.function.slots);
            function.body = body;
        }
    }
}

/// Maximum number of characters of a token that an error quotes.
const NEAR_CHARS_MAX: usize = 40;
