//! Splits an inline request into its arguments, with Redis's quotes.
//!
//! Source: `sdssplitargs` of Redis, by behaviour.

use bytes::Bytes;
use hex::FromHex as _;

use super::ProtocolError;
use super::request::{Request, Spans};

/// The request of one line without its end; `None` if the line holds no argument.
pub(super) fn split_inline(line: &[u8], arguments_max: usize) -> Result<Option<Request>, ProtocolError> {
    if line.contains(&0) {
        return Err(ProtocolError::ZeroByteInline);
    }
    // Unquoting only ever shortens, so this never grows.
    let mut arena = Vec::with_capacity(line.len());
    let mut spans = Spans::default();
    let mut rest = skip_spaces(line);
    while !rest.is_empty() {
        if spans.len() == arguments_max {
            return Err(ProtocolError::TooManyInlineArguments);
        }
        let start = arena.len();
        rest = skip_spaces(read_argument(rest, &mut arena)?);
        spans.push(start, arena.len().saturating_sub(start));
    }
    Ok((spans.len() > 0).then(|| Request::new(Bytes::from(arena), spans)))
}

/// Reads one argument from the start of `rest`, and gives what follows it.
fn read_argument<'a>(mut rest: &'a [u8], arena: &mut Vec<u8>) -> Result<&'a [u8], ProtocolError> {
    loop {
        rest = match rest {
            [] | [b' ' | b'\n' | b'\r' | b'\t', ..] => return Ok(rest),
            [quote @ (b'"' | b'\''), quoted @ ..] => return read_quoted(*quote, quoted, arena),
            [byte, after @ ..] => {
                arena.push(*byte);
                after
            }
        };
    }
}

/// Reads up to the closing `quote`, which must end the argument. Within single quotes, only the quote can be escaped.
fn read_quoted<'a>(quote: u8, mut rest: &'a [u8], arena: &mut Vec<u8>) -> Result<&'a [u8], ProtocolError> {
    loop {
        let (byte, after) = match (quote, rest) {
            (_, []) => return Err(ProtocolError::UnbalancedQuotes),
            (_, [byte, after @ ..]) if *byte == quote => {
                let ends_argument = after.first().is_none_or(|next| is_space(*next));
                return ends_argument
                    .then_some(after)
                    .ok_or(ProtocolError::UnbalancedQuotes);
            }
            (b'"', [b'\\', b'x', high, low, after @ ..])
                if let Ok([byte]) = <[u8; 1]>::from_hex([*high, *low]) =>
            {
                (byte, after)
            }
            (b'"', [b'\\', escaped, after @ ..]) => (unescape(*escaped), after),
            (b'\'', [b'\\', b'\'', after @ ..]) => (quote, after),
            (_, [byte, after @ ..]) => (*byte, after),
        };
        arena.push(byte);
        rest = after;
    }
}

const fn unescape(byte: u8) -> u8 {
    match byte {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    }
}

const fn is_space(byte: u8) -> bool {
    // C's isspace: unlike is_ascii_whitespace it knows the vertical tab.
    matches!(byte, b' ' | b'\t'..=b'\r')
}

fn skip_spaces(text: &[u8]) -> &[u8] {
    let spaces = text.iter().take_while(|byte| is_space(**byte)).count();
    text.get(spaces..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &[u8]) -> Result<Vec<Vec<u8>>, ProtocolError> {
        let request = split_inline(line, 16)?;
        Ok(request
            .map(|request| request.args().map(<[u8]>::to_vec).collect())
            .unwrap_or_default())
    }

    #[test]
    fn words_quotes_and_escapes_are_split_as_redis_does() {
        let table: &[(&[u8], &[&[u8]])] = &[
            (b"", &[]),
            (b" \t\x0b\x0c ", &[]),
            (b"PING", &[b"PING"]),
            (b"  SET  a\tb  ", &[b"SET", b"a", b"b"]),
            (b"\"\"", &[b""]),
            (b"''  x", &[b"", b"x"]),
            (b"a\"b c\"", &[b"ab c"]),
            (br#""a\x41\xfF\n\r\t\b\a\"\\\q""#, &[b"aA\xff\n\r\t\x08\x07\"\\q"]),
            (br#""\x4""#, &[b"x4"]),
            (br#""\xzz""#, &[b"xzz"]),
            (br"'a\'b\n\x41'", &[b"a'b\\n\\x41"]),
            (br"a\x41", &[b"a\\x41"]),
            (b"a\x0bb c", &[b"a\x0bb", b"c"]),
            (b"\"a\"\x0bb", &[b"a", b"b"]),
        ];
        for (line, expected) in table {
            assert_eq!(split(line).unwrap(), *expected, "{}", line.escape_ascii());
        }
    }

    #[test]
    fn an_open_quote_or_one_that_is_glued_to_a_word_is_unbalanced() {
        for line in [
            r#"set """a""" b"#,
            r#"""#,
            "'",
            r#""a"b"#,
            "'a'b",
            r#""a\"#,
            r#""a\""#,
            r"'a\'",
        ] {
            assert_eq!(
                split(line.as_bytes()),
                Err(ProtocolError::UnbalancedQuotes),
                "{line}"
            );
        }
    }

    #[test]
    fn zero_bytes_and_too_many_words_are_refused() {
        assert_eq!(split(b"a\0b"), Err(ProtocolError::ZeroByteInline));
        assert_eq!(split(&b"a ".repeat(16)).unwrap().len(), 16);
        assert_eq!(
            split(&b"a ".repeat(17)),
            Err(ProtocolError::TooManyInlineArguments)
        );
    }
}
