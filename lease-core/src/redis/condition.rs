//! Conditions on what is stored: `NX`, `XX`, `IFEQ` and the like.
//!
//! As in Redis a digest is looked at only where there is a string to compare it with. So no key that is not there is refused
//! for a digest that is none.

use super::arguments::Context;
use super::ask::{Call, Change, ChangeReply};
use super::verb::wrong_arity;
use crate::machine::{Expected, KeyCommand, SetCondition};
use crate::wire::{ErrorReply, ErrorWord};

/// Characters of a digest as `DIGEST` writes it.
const DIGEST_DIGITS: usize = 16;

/// A condition as a command gives it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Condition<'a> {
    Absent,
    Present,
    Equal(&'a [u8]),
    NotEqual(&'a [u8]),
    DigestEqual(&'a [u8]),
    DigestNotEqual(&'a [u8]),
}

/// What a condition comes to.
#[derive(Debug)]
pub(super) struct Resolved {
    /// `None` if it never holds.
    pub(super) condition: Option<SetCondition>,
    /// What is wrong with it, if there is a value to compare it with.
    pub(super) refused_if_held: Option<ErrorReply>,
}

impl From<SetCondition> for Resolved {
    fn from(condition: SetCondition) -> Self {
        Self {
            condition: Some(condition),
            refused_if_held: None,
        }
    }
}

impl<'a> Condition<'a> {
    /// `IFEQ value`, `IFNE value`, `IFDEQ digest` or `IFDNE digest`; `None` for another word.
    pub(super) fn read(option: &[u8], argument: &'a [u8]) -> Option<Self> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"IFEQ") {
            Some(Self::Equal(argument))
        } else if is(b"IFNE") {
            Some(Self::NotEqual(argument))
        } else if is(b"IFDEQ") {
            Some(Self::DigestEqual(argument))
        } else if is(b"IFDNE") {
            Some(Self::DigestNotEqual(argument))
        } else {
            None
        }
    }

    pub(super) fn resolve(self, context: &Context) -> Result<Resolved, ErrorReply> {
        Ok(match self {
            Self::Absent => SetCondition::IfAbsent.into(),
            Self::Present => SetCondition::IfPresent.into(),
            Self::Equal(value) => SetCondition::IfEqual(context.value(value)?).into(),
            Self::NotEqual(value) => SetCondition::IfNotEqual(context.value(value)?).into(),
            Self::DigestEqual(text) => match read_digest(text) {
                Ok(Some(digest)) => SetCondition::IfDigestEqual(digest).into(),
                Ok(None) => Resolved {
                    condition: None,
                    refused_if_held: None,
                },
                Err(refused) => Resolved {
                    condition: None,
                    refused_if_held: Some(refused),
                },
            },
            Self::DigestNotEqual(text) => match read_digest(text) {
                Ok(Some(digest)) => SetCondition::IfDigestNotEqual(digest).into(),
                Ok(None) => SetCondition::OfString(Expected::Anything).into(),
                Err(refused) => Resolved {
                    condition: Some(SetCondition::OfString(Expected::Nothing)),
                    refused_if_held: Some(refused),
                },
            },
        })
    }
}

/// The digest that a text of the right length names; `None` if that is none of any value.
fn read_digest(text: &[u8]) -> Result<Option<u64>, ErrorReply> {
    if text.len() != DIGEST_DIGITS {
        let text = "must be exactly 16 hexadecimal characters";
        return Err(ErrorReply::new(ErrorWord::Err, text));
    }
    let digits = std::str::from_utf8(text)
        .ok()
        .filter(|text| text.bytes().all(|byte| byte.is_ascii_hexdigit()));
    Ok(digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()))
}

/// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`
///
/// As in Redis a key that is not there is answered before the condition is looked at.
pub(super) fn delete_if(Call { args, context, .. }: Call<'_>) -> Result<Change, ErrorReply> {
    let (key, resolved) = match args {
        [key] => (*key, SetCondition::Always.into()),
        [key, option, argument] => {
            let resolved = match Condition::read(option, argument) {
                Some(condition) => condition.resolve(context)?,
                None => Resolved {
                    condition: None,
                    refused_if_held: Some(ErrorReply::new(
                        ErrorWord::Err,
                        "Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE",
                    )),
                },
            };
            (*key, resolved)
        }
        _ => return Err(wrong_arity("delex")),
    };
    let key = context.key(key)?;
    let command = match resolved {
        Resolved {
            condition: Some(condition),
            refused_if_held: None,
        } => KeyCommand::DeleteIf { key, condition },
        Resolved { .. } => KeyCommand::Look { keys: vec![key] },
    };
    Ok(Change::new(command, ChangeReply::Delex).refused_if_held(resolved.refused_if_held))
}
