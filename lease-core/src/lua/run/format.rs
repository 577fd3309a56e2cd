//! `string.format`, with the conversions `d`, `i`, `x`, `f`, `g` and `s` of C's `printf`.

use super::library::Arguments;
use super::value::Value;
use super::{Eval, Host, Interpreter, raise};
use crate::lua::number;

/// Steps of one conversion, in addition to one for each byte that a number becomes.
const CONVERSION_STEPS: usize = 10;
/// Lua copies a string of this length as it is, unless a precision is given.
const LONG_STRING_BYTES: usize = 100;

/// `%[flags][width][.precision]letter`
struct Conversion<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    letter: u8,
}

impl<H: Host> Interpreter<'_, H> {
    pub(super) fn format(&mut self, call: &Arguments) -> Eval<Value> {
        let template = call.string(0)?;
        self.budget.charge_allocation(template.len())?;
        let (mut rest, mut out, mut at) = (template.as_slice(), Vec::new(), 0_usize);
        loop {
            rest = match rest {
                [] => return Ok(Value::string(out)),
                [b'%', b'%', rest @ ..] => {
                    out.push(b'%');
                    rest
                }
                [b'%', rest @ ..] => {
                    at = at.saturating_add(1);
                    if at >= call.values.len() {
                        return call.bad_argument(at, "no value");
                    }
                    let (conversion, rest) = Conversion::parse(rest);
                    out.extend(self.convert(&conversion, call, at)?);
                    rest
                }
                [byte, rest @ ..] => {
                    out.push(*byte);
                    rest
                }
            };
        }
    }

    fn convert(&mut self, conversion: &Conversion<'_>, call: &Arguments, at: usize) -> Eval<Vec<u8>> {
        self.budget.charge_steps(CONVERSION_STEPS)?;
        let converted = match conversion.letter {
            b's' => conversion.string(call.string(at)?.as_slice()),
            b'd' | b'i' | b'x' | b'f' | b'g' => {
                self.budget
                    .charge_scan(call.values.get(at).map_or(0, Value::len))?;
                let converted = conversion.number(call.number(at)?);
                self.budget.charge_steps(converted.len())?;
                converted
            }
            other => {
                let other = other.escape_ascii();
                return raise(format_args!("unsupported option '%{other}' to 'format'"));
            }
        };
        self.budget.charge_allocation(converted.len())?;
        Ok(converted)
    }
}

impl<'a> Conversion<'a> {
    /// Parses what follows a `%`, and returns the rest. Anything unsupported is taken as the letter.
    fn parse(text: &'a [u8]) -> (Self, &'a [u8]) {
        let (flags, text) = text.split_at(
            text.iter()
                .take(5)
                .take_while(|byte| b"-+ 0".contains(byte))
                .count(),
        );
        let (width, text) = two_digits(text);
        let (precision, text) = match text.strip_prefix(b".").map(two_digits) {
            Some((precision, text)) => (Some(precision), text),
            None => (None, text),
        };
        let (&letter, rest) = text.split_first().unwrap_or((&0, &[]));
        (
            Self {
                flags,
                width,
                precision,
                letter,
            },
            rest,
        )
    }

    fn string(&self, text: &[u8]) -> Vec<u8> {
        if self.precision.is_none() && text.len() >= LONG_STRING_BYTES {
            return text.to_vec();
        }
        self.padded(crate::wire::redis::shown(
            text,
            self.precision.unwrap_or(usize::MAX),
        ))
    }

    fn number(&self, value: f64) -> Vec<u8> {
        let (whole, decimals) = (number::integer(value), self.precision.unwrap_or(6));
        let is_whole = !matches!(self.letter, b'f' | b'g');
        let shown = match self.letter {
            b'f' if value.is_finite() => format!("{value:.decimals$}"),
            b'f' | b'g' => number::general(value, decimals.max(1)),
            _ if whole == 0 && self.precision == Some(0) => String::new(),
            b'x' => format!("{whole:x}"),
            _ => whole.to_string(),
        };
        let (sign, digits) = match shown.strip_prefix('-') {
            Some(digits) => ("-", digits),
            None if self.letter != b'x' && self.flags.contains(&b'+') => ("+", shown.as_str()),
            None if self.letter != b'x' && self.flags.contains(&b' ') => (" ", shown.as_str()),
            None => ("", shown.as_str()),
        };
        let fills = self.flags.contains(&b'0') && !self.flags.contains(&b'-');
        let least = match self.precision {
            Some(precision) if is_whole => precision,
            _ if fills && (is_whole || value.is_finite()) => self.width.saturating_sub(sign.len()),
            _ => 0,
        };
        self.padded(format!("{sign}{digits:0>least$}").as_bytes())
    }

    fn padded(&self, text: &[u8]) -> Vec<u8> {
        let spaces = b" ".repeat(self.width.saturating_sub(text.len()));
        if self.flags.contains(&b'-') {
            [text, &spaces].concat()
        } else {
            [&spaces, text].concat()
        }
    }
}

/// Reads up to two digits, which is all that Lua allows, and returns the rest.
fn two_digits(text: &[u8]) -> (usize, &[u8]) {
    let (digits, rest) = text.split_at(
        text.iter()
            .take(2)
            .take_while(|byte| byte.is_ascii_digit())
            .count(),
    );
    (String::from_utf8_lossy(digits).parse().unwrap_or(0), rest)
}
