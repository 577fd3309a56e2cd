//! Splits Lua 5.1 source into tokens.

use super::error::LoadError;
use crate::lua::number;

/// A token and the line on which it begins.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Lexeme {
    pub(super) token: Token,
    pub(super) line: u32,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token {
    Name(String),
    String(Vec<u8>),
    Number(f64),
    /// A keyword or a symbol.
    Reserved(&'static str),
    Eof,
}

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil",
    "not", "or", "repeat", "return", "then", "true", "until", "while",
];

/// Longer ones first, so that `..` is not read as two dots.
const SYMBOLS: [&str; 26] = [
    "...", "..", "==", "~=", "<=", ">=", "+", "-", "*", "/", "%", "^", "#", "<", ">", "=", "(", ")", "{",
    "}", "[", "]", ";", ":", ",", ".",
];

/// Returns the tokens of a script, ending with [`Token::Eof`].
///
/// # Errors
/// [`LoadError::Syntax`] with its line.
pub(super) fn tokenize(text: &[u8]) -> Result<Vec<Lexeme>, LoadError> {
    let mut lexer = Lexer { rest: text, line: 1 };
    if text.starts_with(b"#") {
        return Err(LoadError::unsupported("a line that starts with '#'", 1));
    }
    let mut tokens = Vec::new();
    loop {
        lexer.skip_whitespace()?;
        let line = lexer.line;
        let token = lexer.token()?;
        let is_eof = token == Token::Eof;
        tokens.push(Lexeme { token, line });
        if is_eof {
            return Ok(tokens);
        }
    }
}

struct Lexer<'a> {
    rest: &'a [u8],
    line: u32,
}

impl<'a> Lexer<'a> {
    fn peek(&self, ahead: usize) -> Option<u8> {
        self.rest.get(ahead).copied()
    }

    fn advance(&mut self, bytes: usize) {
        let (passed, rest) = self.rest.split_at(bytes.min(self.rest.len()));
        let lines = passed.iter().filter(|byte| **byte == b'\n').count();
        self.line = self.line.saturating_add(u32::try_from(lines).unwrap_or(u32::MAX));
        self.rest = rest;
    }

    /// Consumes the next byte if it is one of `bytes`.
    fn accept(&mut self, bytes: &[u8]) -> bool {
        let found = self.peek(0).is_some_and(|byte| bytes.contains(&byte));
        self.advance(found.into());
        found
    }

    /// Consumes the leading bytes that satisfy `is_part`.
    fn take_while(&mut self, is_part: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = self.rest;
        let end = rest.iter().position(|byte| !is_part(*byte)).unwrap_or(rest.len());
        self.advance(end);
        rest.get(..end).unwrap_or_default()
    }

    fn syntax(&self, what: impl Into<String>) -> LoadError {
        LoadError::Syntax {
            what: what.into(),
            line: self.line,
        }
    }

    fn skip_whitespace(&mut self) -> Result<(), LoadError> {
        loop {
            self.take_while(number::is_space);
            if !self.rest.starts_with(b"--") {
                return Ok(());
            }
            self.advance(2);
            if let Some(level) = self.long_bracket() {
                self.long_string(level)?;
            } else {
                self.take_while(|byte| byte != b'\n');
            }
        }
    }

    /// If an opening long bracket is next, returns its level: the number of `=` in it.
    fn long_bracket(&self) -> Option<usize> {
        let after = self.rest.strip_prefix(b"[")?;
        let level = after.iter().take_while(|byte| **byte == b'=').count();
        (after.get(level) == Some(&b'[')).then_some(level)
    }

    fn long_string(&mut self, level: usize) -> Result<Vec<u8>, LoadError> {
        let first_line = self.line;
        self.advance(level.saturating_add(2));
        self.accept(b"\r");
        self.accept(b"\n");
        let closing = [b"]", b"=".repeat(level).as_slice(), b"]"].concat();
        let end = self
            .rest
            .windows(closing.len())
            .position(|window| window == closing);
        let Some(end) = end else {
            return Err(LoadError::Syntax {
                what: "unfinished long string or comment".to_owned(),
                line: first_line,
            });
        };
        let text = self.rest.get(..end).unwrap_or_default().to_vec();
        self.advance(end.saturating_add(closing.len()));
        Ok(text)
    }

    fn token(&mut self) -> Result<Token, LoadError> {
        let Some(first) = self.peek(0) else {
            return Ok(Token::Eof);
        };
        if first.is_ascii_alphabetic() || first == b'_' {
            return Ok(self.name());
        }
        let is_number = first.is_ascii_digit()
            || (first == b'.' && self.peek(1).is_some_and(|byte| byte.is_ascii_digit()));
        if is_number {
            return self.number();
        }
        if matches!(first, b'"' | b'\'') {
            return self.short_string(first);
        }
        if let Some(level) = self.long_bracket() {
            return Ok(Token::String(self.long_string(level)?));
        }
        let symbol = SYMBOLS
            .iter()
            .find(|symbol| self.rest.starts_with(symbol.as_bytes()));
        let Some(symbol) = symbol else {
            return Err(self.syntax(format!("unexpected symbol near '{}'", first.escape_ascii())));
        };
        self.advance(symbol.len());
        Ok(Token::Reserved(symbol))
    }

    fn name(&mut self) -> Token {
        let name = self.take_while(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let keyword = KEYWORDS.iter().find(|keyword| keyword.as_bytes() == name);
        keyword.map_or_else(
            || Token::Name(String::from_utf8_lossy(name).into_owned()),
            |keyword| Token::Reserved(keyword),
        )
    }

    /// Like Lua, consumes digits and dots, a signed exponent and any letters after them, and then parses all of it.
    fn number(&mut self) -> Result<Token, LoadError> {
        let start = self.rest;
        self.take_while(|byte| byte.is_ascii_digit() || byte == b'.');
        if self.accept(b"eE") {
            self.accept(b"+-");
        }
        self.take_while(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let len = start.len().saturating_sub(self.rest.len());
        let text = start.get(..len).unwrap_or_default();
        let malformed = || self.syntax(format!("malformed number near '{}'", text.escape_ascii()));
        number::parse(text).map(Token::Number).ok_or_else(malformed)
    }

    fn short_string(&mut self, quote: u8) -> Result<Token, LoadError> {
        self.advance(1);
        let mut text = Vec::new();
        loop {
            text.extend_from_slice(
                self.take_while(|byte| byte != quote && !matches!(byte, b'\\' | b'\n' | b'\r')),
            );
            if self.accept(&[quote]) {
                return Ok(Token::String(text));
            }
            if !self.accept(b"\\") {
                return Err(self.syntax("unfinished string"));
            }
            text.push(self.escape_sequence()?);
        }
    }

    /// Decodes what follows a backslash. An unknown escape yields the character itself.
    fn escape_sequence(&mut self) -> Result<u8, LoadError> {
        let Some(first) = self.peek(0) else {
            return Err(self.syntax("unfinished string"));
        };
        if first.is_ascii_digit() {
            let digits = self.rest.iter().take(3).take_while(|byte| byte.is_ascii_digit());
            let digits: String = digits.map(|digit| char::from(*digit)).collect();
            self.advance(digits.len());
            return digits
                .parse()
                .map_err(|_| self.syntax("escape sequence too large"));
        }
        self.advance(1);
        if first == b'\r' {
            self.accept(b"\n");
        }
        Ok(match first {
            b'a' => 0x07,
            b'b' => 0x08,
            b'f' => 0x0C,
            b'n' | b'\r' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0B,
            other => other,
        })
    }
}
