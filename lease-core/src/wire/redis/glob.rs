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
        match (at.is_empty(), rest.split_first()) {
            (true, None) => return true,
            (false, Some((byte, after))) => {
                let (element, tail) = first(at);
                if element.is(*byte) {
                    (at, rest) = (tail, after);
                    continue;
                }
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

/// A pattern element that matches one byte.
enum Element<'a> {
    Any,
    Byte(u8),
    Class { members: &'a [u8], inside: Inside },
}

/// Whether a class is negated.
#[derive(PartialEq, Eq)]
enum Inside {
    Members,
    Others,
}

/// Splits off the first element of a pattern that is not empty and does not start with `*`.
fn first(pattern: &[u8]) -> (Element<'_>, &[u8]) {
    match pattern {
        [b'?', tail @ ..] => (Element::Any, tail),
        [b'\\', byte, tail @ ..] => (Element::Byte(*byte), tail),
        [b'[', b'^', class @ ..] => class_of(class, Inside::Others),
        [b'[', class @ ..] => class_of(class, Inside::Members),
        [byte, tail @ ..] => (Element::Byte(*byte), tail),
        [] => (Element::Any, &[]),
    }
}

/// As in Redis, a class that is not closed extends to the end of the pattern.
fn class_of(class: &[u8], inside: Inside) -> (Element<'_>, &[u8]) {
    let mut end = 0_usize;
    loop {
        match class.get(end..).unwrap_or_default() {
            [] => {
                return (
                    Element::Class {
                        members: class,
                        inside,
                    },
                    &[],
                );
            }
            [b'\\', _, _, ..] => end = end.saturating_add(2),
            [b']', tail @ ..] => {
                let members = class.get(..end).unwrap_or_default();
                return (Element::Class { members, inside }, tail);
            }
            _ => end = end.saturating_add(1),
        }
    }
}

impl Element<'_> {
    fn is(&self, byte: u8) -> bool {
        match self {
            Self::Any => true,
            Self::Byte(wanted) => byte == *wanted,
            Self::Class { members, inside } => {
                let among = is_among(members, byte);
                among == (*inside == Inside::Members)
            }
        }
    }
}

fn is_among(mut members: &[u8], byte: u8) -> bool {
    loop {
        members = match members {
            [] => return false,
            [b'\\', member, rest @ ..] => {
                if *member == byte {
                    return true;
                }
                rest
            }
            [low, b'-', high, rest @ ..] => {
                let (low, high) = if low > high { (high, low) } else { (low, high) };
                if (*low..=*high).contains(&byte) {
                    return true;
                }
                rest
            }
            [member, rest @ ..] => {
                if *member == byte {
                    return true;
                }
                rest
            }
        };
    }
}
