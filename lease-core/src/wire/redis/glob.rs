//! Patterns of `KEYS`, `SCAN` and `PSUBSCRIBE`.

use crate::limits::{PATTERN_BYTES_MAX, PATTERN_TEXT_BYTES_MAX};
use crate::wire::{ErrorReply, ErrorWord};

/// Validates a client-supplied pattern.
///
/// # Errors
/// The error reply for a pattern longer than [`PATTERN_BYTES_MAX`].
pub fn read_pattern(text: &[u8]) -> Result<&[u8], ErrorReply> {
    if text.len() > PATTERN_BYTES_MAX {
        let len = text.len();
        return Err(ErrorReply::new(
            ErrorWord::Limit,
            format_args!("pattern is too long: {len} bytes, the limit is {PATTERN_BYTES_MAX}"),
        ));
    }
    Ok(text)
}

/// Returns whether `text` matches the glob `pattern`: `*` matches any bytes, `?` one byte, `[a-z]` and `[^a]` one byte
/// of a class, and `\` escapes the next byte.
///
/// Matching takes at most `pattern.len() * text.len()` steps, because only the last `*` is backtracked. A text longer
/// than [`PATTERN_TEXT_BYTES_MAX`] never matches a pattern with a `*` before its end, which keeps matching linear for
/// long texts.
#[must_use]
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    if text.len() > PATTERN_TEXT_BYTES_MAX && searched_bytes(pattern) > 0 {
        return false;
    }
    let (mut at, mut rest) = (pattern, text);
    // The pattern after the last `*`, and the text at which it was last tried.
    let mut backtrack: Option<(&[u8], &[u8])> = None;
    loop {
        if let [b'*', tail @ ..] = at {
            if tail.is_empty() {
                return true;
            }
            at = tail;
            backtrack = Some((tail, rest));
            continue;
        }
        match rest {
            [] if at.is_empty() => return true,
            [byte, after @ ..] if let Some(tail) = match_first(at, *byte) => {
                (at, rest) = (tail, after);
                continue;
            }
            _ => {}
        }
        match backtrack {
            Some((tail, tried)) if !tried.is_empty() => {
                let later = tried.get(1..).unwrap_or_default();
                backtrack = Some((tail, later));
                (at, rest) = (tail, later);
            }
            _ => return false,
        }
    }
}

/// Returns how many pattern bytes [`matches()`] may try per byte of text: those after the first `*`. This is zero for a
/// prefix pattern.
#[must_use]
pub fn searched_bytes(pattern: &[u8]) -> usize {
    pattern.split(|byte| *byte == b'*').skip(1).map(<[u8]>::len).sum()
}

/// Matches `byte` against the first element of a pattern that does not start with `*`, and returns the other elements.
fn match_first(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', tail @ ..] => Some(tail),
        [b'[', class @ ..] => {
            let negated = class.strip_prefix(b"^");
            let (members, tail) = split_class(negated.unwrap_or(class));
            (is_among(members, byte) == negated.is_none()).then_some(tail)
        }
        [b'\\', wanted, tail @ ..] | [wanted, tail @ ..] => (byte == *wanted).then_some(tail),
    }
}

/// Splits at the `]` that closes a class. As in Redis, a class that is not closed extends to the end of the pattern.
fn split_class(class: &[u8]) -> (&[u8], &[u8]) {
    let mut end = 0_usize;
    loop {
        match class.get(end..).unwrap_or_default() {
            [] => return (class, &[]),
            [b'\\', _, _, ..] => end = end.saturating_add(2),
            [b']', tail @ ..] => return (class.get(..end).unwrap_or_default(), tail),
            _ => end = end.saturating_add(1),
        }
    }
}

fn is_among(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (from, to, rest) = match members {
            [] => return false,
            [b'\\', member, rest @ ..] => (member, member, rest),
            [from, b'-', to, rest @ ..] => (from, to, rest),
            [member, rest @ ..] => (member, member, rest),
        };
        if (from.min(to)..=from.max(to)).contains(&&byte) {
            return true;
        }
        members = rest;
    }
}
